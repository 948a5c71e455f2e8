package program

import "testing"

func TestHelpWrapsProseAndColumnsButNotCommands(t *testing.T) {
	h := helpPage{width: 40}
	h.prose(`Example:
  compact ingest orders orders.csv --key id --create

One paragraph
that is longer than a line of this terminal.
  ok  the second column wraps
      below its own beginning
  a-very-long-label  has its text below`)
	want := `Example:
  compact ingest orders orders.csv --key id --create

One paragraph that is longer than a line
of this terminal.
  ok  the second column wraps below its
      own beginning
  a-very-long-label
      has its text below
`
	if got := h.String(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestAnErrorNamesItsRequestOnce(t *testing.T) {
	got := tidy("list topics: list topics/: store unreachable: list topics/: a: a: connection refused")
	if want := "list topics: store unreachable: a: a: connection refused"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
