package pipeline_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// changingTable writes the files of one table whose columns change, and strays of another table among them.
type changingTable struct {
	*rand.Rand
	w                     *world
	isJSON, isPartitioned bool

	columns      []string
	names, files int // so far
	strays       []string
}

func (c *changingTable) newName() string {
	c.names++
	return fmt.Sprint("c", c.names)
}

// write adds a file with one row, and returns its key in the bucket.
func (c *changingTable) write(op string, columns []string) string {
	c.files++
	key := fmt.Sprintf("t/%03d", c.files)
	if c.isPartitioned {
		key = fmt.Sprintf("t/day=%03d/part", c.files)
	}
	names, values := []string{"Op", "id", "updated_at"}, []string{op, "k", fmt.Sprint("t", c.files)}
	for _, name := range columns {
		names, values = append(names, name), append(values, "v")
	}
	if !c.isJSON {
		c.w.putText(key+".csv", strings.Join(names, ",")+"\n"+strings.Join(values, ",")+"\n")
		return key + ".csv"
	}
	var members []string
	for i := range names {
		members = append(members, fmt.Sprintf("%q:%q", names[i], values[i]))
	}
	c.w.putText(key+".ndjson", "{"+strings.Join(members, ",")+"}\n")
	return key + ".ndjson"
}

// writeOwn changes at most one column, and writes a file of the table. One with only a delete, or a sparse one, can come before it.
func (c *changingTable) writeOwn() {
	at := c.IntN(len(c.columns))
	switch c.IntN(7) {
	case 0:
		c.columns = append(c.columns, c.newName())
	case 1:
		if len(c.columns) > 2 {
			c.columns = slices.Delete(c.columns, at, at+1)
		}
	case 2:
		c.columns[at] = c.newName()
	case 3:
		c.columns[at] = strings.ToUpper(c.columns[at])
	case 4:
		c.write("D", nil)
	case 5:
		if c.isJSON {
			c.write("U", c.columns[at:at+1])
		}
	}
	c.write("U", c.columns)
}

// The oracle: a topic has the doubt exactly if a stray was imported since the last resync, or was still there during it.
func TestOnlyFilesOfAnotherTableRaiseItsDoubt(t *testing.T) {
	tier.Slow(t)
	for seed := range tier.Rounds(t, 4, 12, 150) {
		w := newWorld(t, "sources: [{from: s3://in/t/, key: id, delete-when: Op=D, file-order: name}]")
		c := &changingTable{Rand: rand.New(rand.NewPCG(uint64(seed), 65)), w: w, isJSON: seed%2 == 0, isPartitioned: seed%3 == 0}
		c.columns = []string{c.newName(), c.newName()}
		c.writeOwn()
		isSuspect := false
		for step := range 10 {
			for range c.IntN(3) {
				c.writeOwn()
			}
			if c.IntN(4) == 0 {
				c.strays, isSuspect = append(c.strays, c.write("U", []string{"email", "phone"})), true
			}
			for range c.IntN(2) {
				c.writeOwn()
			}
			check := func(after string) {
				if got := w.Latest("t").HasDoubt(manifest.DoubtOtherColumns); got != isSuspect {
					t.Fatalf("seed %d, after the %s of step %d with the strays %v: the doubts are %v", seed, after, step, c.strays, w.Latest("t").Doubts)
				}
			}
			w.Sync("")
			check("sync")
			if c.IntN(2) == 0 {
				continue
			}
			if c.IntN(3) > 0 {
				for _, key := range c.strays {
					w.Must(w.In.Delete(w.Context(), key))
				}
				c.strays = nil
			}
			w.SyncWith(pipeline.Env{Resync: "t", Missing: resync.Delete}, "")
			isSuspect = len(c.strays) > 0
			check("resync")
		}
	}
}

// The oracle: a file is named if both its kind of name and its columns differ, and it may replace a row.
func TestAFileOfASimilarTableIsNamed(t *testing.T) {
	const usual, more, fewer = "id,customer,city,amount", "id,customer,city,amount,reason", "id,customer,city"
	for _, name := range []string{"orders-2.csv", "refunds-2.csv", "credits-2.csv"} {
		for _, header := range []string{usual, more, fewer} {
			for _, c := range []struct{ sharesKey, isFirstRemoved bool }{{}, {true, false}, {true, true}} {
				w := newWorld(t, "sources: [{from: s3://in/t/, key: id, file-order: name}]")
				w.putText("t/orders-1.csv", usual+"\n1,c,x,5\n")
				w.Sync("")
				if c.isFirstRemoved {
					w.Must(w.In.Delete(w.Context(), "t/orders-1.csv"))
				}
				key := map[bool]string{true: "1", false: "2"}[c.sharesKey]
				w.putText("t/"+name, header+"\n"+key+strings.Repeat(",7", strings.Count(header, ","))+"\n")
				w.Sync("")
				differs := header == more || header == fewer && !c.isFirstRemoved // the topic does not tell which columns a file had
				want := name != "orders-2.csv" && differs && c.sharesKey
				_, warning, _ := strings.Cut(w.Logged.String(), "differ in their kind of name")
				if strings.Contains(warning, name) != want {
					t.Errorf("after %s with %s and %+v, the log is:\n%s", name, header, c, &w.Logged)
				}
			}
		}
	}
}
