package output

import "testing"

func TestFitWrapsOnlyWhatIsTooWide(t *testing.T) {
	for message, want := range map[string]string{
		"short\n  also  short":                "short\n  also  short",
		"  one two three four five":           "  one two three four\n  five",
		"then run `compact repair t` at once": "then run\n  `compact repair t`\n  at once",
		"Delete the rows? Type yes: ":         "Delete the rows?\n  Type yes: ",
	} {
		if got := Fit(message, 22); got != want {
			t.Errorf("%q: got %q, want %q", message, got, want)
		}
		if got := Fit(message, 0); got != message {
			t.Errorf("%q without a terminal: got %q", message, got)
		}
	}
}
