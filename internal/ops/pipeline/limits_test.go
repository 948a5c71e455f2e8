package pipeline

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/syncfile"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// repeated returns n copies of a format, in which %[1]d counts from 1 and %[2]d from 0.
func repeated(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i+1, i)
	}
	return b.String()
}

func TestAFileBeyondALimitIsRefused(t *testing.T) {
	tier.Slow(t)
	const (
		first    = "x-0: &a0 {key: id}\n"
		source   = "sources: [{from: a}]\n"
		expanded = "more than 250000 keys and values, or more than 8 MiB"
	)
	long := strings.Repeat("x", 100<<10)
	for name, c := range map[string]struct{ text, want string }{
		"the largest file":      {source + strings.Repeat("#", syncfile.MaxFileBytes-len(source)), ""},
		"one byte more":         {source + strings.Repeat("#", syncfile.MaxFileBytes-len(source)+1), "larger than 1 MiB"},
		"merges of merges":      {first + repeated(12, "x-%[1]d: &a%[1]d {<<: [*a%[2]d, *a%[2]d, *a%[2]d, *a%[2]d]}\n") + "sources: [{from: a, <<: *a12}]", expanded},
		"merges of nothing":     {"x-0: &a0 {}\n" + repeated(30, "x-%[1]d: &a%[1]d {<<: [*a%[2]d, *a%[2]d]}\n") + "sources: [{from: a, <<: *a30}]", expanded},
		"lists of lists":        {"x-0: &a0 [x]\n" + repeated(40, "x-%[1]d: &a%[1]d [*a%[2]d, *a%[2]d]\n") + "sources: [{from: a, key: *a40}]", "takes one value"},
		"a list in itself":      {"sources: &a [*a]", "must be a YAML mapping"},
		"a mapping in itself":   {"sources: [&a {from: a, <<: [*a, *a]}]", "contains itself"},
		"the deepest merges":    {first + repeated(31, "x-%[1]d: &a%[1]d {<<: *a%[2]d}\n") + "sources: [{from: a, <<: *a31}]", ""},
		"one merge more":        {first + repeated(32, "x-%[1]d: &a%[1]d {<<: *a%[2]d}\n") + "sources: [{from: a, <<: *a32}]", "more than 32 deep"},
		"deep brackets":         {"x-0: " + strings.Repeat("[", 20_000), "invalid YAML"},
		"a long alias":          {"x-0: &a " + long + "\nsources: [{from: a, exclude: [" + strings.Repeat("x, ", 9) + "x], columns: [" + strings.Repeat("*a, ", 99) + "*a]}]", expanded},
		"a long default":        {"defaults: {source: " + long + "}\nsources:\n" + repeated(100, "- {from: a%[1]d-%[2]d}\n"), expanded},
		"a long list":           {"sources: [{from: a, key: [" + strings.Repeat("k, ", syncfile.MaxListValues) + "k]}]", "more than 5000 values"},
		"many mistakes":         {repeated(20_000, "k%[1]d: %[2]d\n"), "more than 100 mistakes"},
		"a thousand sources":    {first + "defaults: {retention: 1d}\nsources:\n" + repeated(1000, "- {<<: *a0, from: a%[1]d, to: t%[2]d, set: {fold: partial}}\n"), ""},
		"more sources than may": {"sources:\n" + repeated(syncfile.MaxSources+1, "- {from: a%[1]d-%[2]d}\n"), "more than 10000 sources"},
	} {
		_, err := parse(c.text)
		if c.want == "" && err != nil || c.want != "" && !(errors.Is(err, ErrFile) && strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %.300v, want %q", name, err, c.want)
		}
	}
}

func TestTheFirstMergeWinsAndOwnKeysWinOverAll(t *testing.T) {
	f, err := parse("x-a: &a {key: a, topic: a}\nx-b: &b {key: b, topic: b, source: b}\nsources: [{topic: own, <<: [*a, *b], from: in}]")
	if err != nil {
		t.Fatal(err)
	}
	if s := f.sources[0]; s.topic != "own" || s.way != "source b\nkey a\nfrom in\n" {
		t.Errorf("got the topic %q and the options %q", s.topic, s.way)
	}
}
