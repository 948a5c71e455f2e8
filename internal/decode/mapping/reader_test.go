package mapping_test

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
)

// batching makes chunks of a few dozen rows.
var batching = rows.Batching{Setting: 2 << 10, MostBytes: 1 << 20}

// input is a Reader with what it has reported.
type input struct {
	*mapping.Reader
	warnings, doubts []string
}

// openInput reads a text in small chunks. It is JSON lines if it begins with a brace, and otherwise CSV.
func openInput(t testing.TB, text string, rules mapping.Rules, chunksAhead int) *input {
	t.Helper()
	source := rows.Text{In: strings.NewReader(text), MaxBytes: 1 << 20, ChunkBytes: 512, Batching: batching}
	var file rows.File
	if strings.HasPrefix(text, "{") {
		file = rows.OpenJSON(source, false)
	} else {
		var err error
		file, err = rows.OpenCSV(source, rows.CSV{IsForTable: true, Warn: func(string) {}})
		if err != nil {
			t.Fatal(err)
		}
		rules.HasCells = true
	}
	in := new(input)
	warn := func(text string) { in.warnings = append(in.warnings, text) }
	doubt := func(text string) { in.doubts = append(in.doubts, text) }
	in.Reader = mapping.NewReader(file, rules, chunksAhead, warn, doubt)
	t.Cleanup(in.Close)
	return in
}

// next returns nil at the end of the input.
func (in *input) next(t testing.TB) *mapping.Result {
	t.Helper()
	r, err := in.Next()
	if err != nil && err != io.EOF {
		t.Fatal(err)
	}
	return r
}

func TestAReaderReturnsAllRowsInOrderAndGoesOnAfterABadOne(t *testing.T) {
	var text strings.Builder
	var want []string
	for line := 1; line <= 300; line++ {
		if line%70 == 0 {
			text.WriteString("{\"n\":1}\n")
			want = append(want, fmt.Sprintf("%d: %s", line, badRecord))
		} else {
			fmt.Fprintf(&text, "{\"region\":\"eu\",\"id\":%d}\n", line)
			want = append(want, fmt.Sprintf(`%d: {"id":%[1]d,"region":"eu"}`, line))
		}
	}
	for _, chunksAhead := range []int{0, 3} {
		in := openInput(t, text.String(), options{key: "region,id"}.rules(t), chunksAhead)
		var got []string
		for r := in.next(t); r != nil; r = in.next(t) {
			got = append(got, fmt.Sprintf("%d: %s", r.Line, show(r, r.Key)))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%d chunks ahead: got %q", chunksAhead, got)
		}
	}
}

func TestAConditionThatSeemsMisspelledIsReportedAtTheEndOfTheInput(t *testing.T) {
	for _, c := range []struct {
		text             string
		warnings, doubts int
	}{
		{"id,op\n1,U\n2,D\n", 0, 0},
		{"id,op\n1,U\n", 0, 0},
		{"id,operation\n1,D\n2,D\n", 1, 0},
		{"id,op\n1,d\n2,U\n", 0, 1},
		{"id,op\n1,d\n2,D\n", 0, 0}, // the input has both, so they differ on purpose
	} {
		in := openInput(t, c.text, options{key: "id", deleteWhen: []string{"op=D"}}.rules(t), 0)
		for in.next(t) != nil {
		}
		if len(in.warnings) != c.warnings || len(in.doubts) != c.doubts {
			t.Errorf("%q: got the warnings %q and the doubts %q", c.text, in.warnings, in.doubts)
		}
	}
}

func TestAnEventTimeThatEndsAFileHalfWrittenIsNoticed(t *testing.T) {
	for end, want := range map[string]bool{"17725": true, "17999": true, "1772582401": false, "17725\n": false} {
		in := openInput(t, "id,at\n1,1772582400\n2,"+end, options{key: "id", eventTime: "at"}.rules(t), 0)
		in.next(t)
		if r := in.next(t); r.IsTimeCut != want {
			t.Errorf("%q: got %t, %v", end, r.IsTimeCut, r.Err)
		}
	}
}
