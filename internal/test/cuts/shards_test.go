package cuts_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// shard is a task of DMS that writes to one folder of a source.
type shard struct {
	folder       string
	loadFolder   string // below folder
	changeFolder string // likewise, and in the notation of writesStep

	files []string
	rows  []string

	hasLoad    bool
	hasChanges bool // in its folder, and since its last load
	hadChanges bool // in its folder, at any time
}

// A new load replaces all rows of its topic. This test lets several shards write changes and loads in any order, while a person removes
// or archives change files. It checks after each cycle what docs/reference/files.md promises:
//
//   - A load never deletes the rows of another shard, unless the folders could be those of a single table.
//   - The only shard of a source is never refused.
func TestALoadDeletesNoRowsOfAnotherShard(t *testing.T) {
	t.Parallel()
	forSeeds(t, tier.Rounds(t, 2, 15, 45), func(t *testing.T, r *rand.Rand) {
		w := &world{pipelinetest.NewWorld(t, ""), r}
		w.reads("from: 's3://in/data/', " + dmsOptions)
		var shards []*shard
		for _, folder := range pick(r, []string{"eu/"}, []string{"eu/", "us/"}, []string{"us/", "eu/"}, []string{"s/1/", "s/2/", "s/3/"}) {
			shards = append(shards, &shard{folder: folder, loadFolder: pick(r, "", "", "p1/"), changeFolder: pick(r, "", "", "DATE/")})
		}
		if len(shards) == 1 && r.IntN(2) == 0 {
			shards[0].loadFolder, shards[0].changeFolder = "load/", "cdc/"
		}
		var story []string
		for id := range 12 {
			s := pick(r, shards...)
			write := func(name, row string) {
				step := fmt.Sprint(40-3*id, " ", name, " ", row)
				story = append(story, step)
				s.files, s.rows = append(s.files, w.writesStep(step)), append(s.rows, fmt.Sprint(id, "=1"))
			}
			switch event := r.IntN(10); {
			case event < 3:
				w.removes(s.files...)
				story = append(story, "clear "+s.folder)
				s.files, s.rows, s.hasLoad, s.hasChanges = nil, nil, true, false
				write(s.folder+s.loadFolder+"LOAD00000001.csv", fmt.Sprint(id, ",1"))
			case event < 4:
				write("archive/C", fmt.Sprint("I,", id, ",1")) // it was moved before a cycle saw it
				s.rows = s.rows[:len(s.rows)-1]                // so nothing shows its shard
			case event < 5:
				isChange := func(name string) bool { return !strings.Contains(name, "LOAD") }
				w.removes(slices.DeleteFunc(slices.Clone(s.files), func(name string) bool { return !isChange(name) })...)
				story = append(story, "tidy "+s.folder)
				s.files = slices.DeleteFunc(s.files, isChange)
			default:
				write(s.folder+s.changeFolder+"C", fmt.Sprint("I,", id, ",1"))
				s.hasChanges, s.hadChanges = true, true
			}

			err := w.cycle()
			isRefused := errors.Is(err, ingest.ErrDeletes) && len(shards) > 1
			if err != nil && !isRefused {
				t.Fatalf("%v after %q", err, story)
			}
			if !slices.ContainsFunc(story, func(step string) bool { return !strings.HasPrefix(step, "tidy") }) {
				continue // the topic does not exist yet
			}
			rows := w.outcome("n").rows
			for _, other := range shards {
				isLost := slices.ContainsFunc(other.rows, func(row string) bool { return !slices.Contains(rows, row) })
				switch {
				case other == s || !isLost:
				case !other.hasChanges: // it could be a partition
					return
				case !other.hasLoad && !s.hadChanges: // it could have the changes of the load
					return
				default:
					t.Fatalf("the table %v lacks rows of %s after %q", rows, other.folder, story)
				}
			}
			if isRefused {
				return
			}
		}
	})
}
