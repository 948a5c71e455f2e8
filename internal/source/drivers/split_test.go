package drivers

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// changeDialect is a way to write the changes of rows into files.
type changeDialect struct {
	ending, header string
	options        []string
	line           func(key, value, time int, deletes bool) string
}

var changeDialects = []changeDialect{
	{".csv", "op,id,v,at|", []string{"key=id", "event-time=at", "delete-when=op=D"}, func(key, value, time int, deletes bool) string {
		if deletes {
			return fmt.Sprintf("D,%d,,|", key)
		}
		return fmt.Sprintf("U,%d,%d,%d|", key, value, 1767225600+time)
	}},
	{".ndjson", "", []string{"format=debezium", "key=id"}, func(key, value, time int, deletes bool) string {
		if deletes {
			return fmt.Sprintf(`{"op":"d","before":{"id":%d},"after":null,"source":{}}|`, key)
		}
		return fmt.Sprintf(`{"op":"u","after":{"id":%d,"v":%d},"source":{"ts_ms":%d}}|`, key, value, 1767225600000+time)
	}},
}

// messages lists all messages in order, without their positions.
func (w *world) messages() (all []string) {
	for m, err := range source.Read(w.Context(), w.topic, readerlib.Options{}) {
		w.ok(err)
		all = append(all, fmt.Sprintf("%s=%s", m.Key, m.Value))
	}
	return all
}

func TestAnySplitIntoFilesAndImportsGivesTheSameTopic(t *testing.T) {
	tier.Slow(t)
	tier.FirstChecks(t, 20)
	rapid.Check(t, func(r *rapid.T) {
		dialect, rule := changeDialects[rapid.IntRange(0, len(changeDialects)-1).Draw(r, "dialect")], rapid.SampledFrom(rules).Draw(r, "rule")
		options := append([]string{"source=s"}, dialect.options...)
		lines := rapid.SliceOfN(rapid.Custom(func(r *rapid.T) string {
			small := rapid.IntRange(0, 2)
			return dialect.line(small.Draw(r, "key"), small.Draw(r, "value"), small.Draw(r, "time"), small.Draw(r, "kind") == 0)
		}), 1, 10).Draw(r, "lines")

		whole := newWorld(t, rule)
		whole.write("in/all"+dialect.ending, dialect.header+strings.Join(lines, ""))
		whole.add("in", options...)

		split, files, text := newWorld(t, rule), 0, dialect.header
		write := func() { split.write(fmt.Sprintf("in/%03d%s", files, dialect.ending), text) }
		for _, line := range lines {
			text += line
			write()
			for _, step := range rapid.SliceOfN(rapid.SampledFrom([]string{"file", "import", "compact"}), 0, 3).Draw(r, "steps") {
				switch step {
				case "file": // it stays empty if another one follows
					files, text = files+1, dialect.header
					write()
				case "import":
					split.add("in", options...)
				case "compact":
					split.compact()
				}
			}
		}
		split.add("in", options...)
		if got, want := split.messages(), whole.messages(); !slices.Equal(got, want) {
			r.Fatalf("messages:\n got %q\nwant %q", got, want)
		}
		if got, want := split.state(), whole.state(); got != want {
			r.Fatalf("state:\n got %s\nwant %s", got, want)
		}
	})
}
