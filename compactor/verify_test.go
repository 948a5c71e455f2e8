package compactor

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// TestVerifyFindsWrongDeletions replaces the deletion vector of a moved file by others that
// are whole.
func TestVerifyFindsWrongDeletions(t *testing.T) {
	values := "1:0 a=1\n1:1 b=" + long + long + "\n1:2 a=2"                                                                      // row 0 is deleted
	transactions := "1:0 a=1\n1:1 b=" + long + long + "\n1:2 c=1 txn=1,1\n1:3 a=2\n1:4 d=1\n1:5 e=1\n1:6 f=1\n1:7 abort txn=1,1" // rows 0, 2 and 7
	for _, c := range []struct {
		text    string
		deleted []uint32
		want    string
	}{
		{values, []uint32{2}, "row 0 is shown, and row 2"},
		{transactions, []uint32{0, 2, 4}, "row 7 is a marker or aborted, and is shown"},
		{transactions, []uint32{0, 7, 4}, "row 2 is a marker or aborted, and is shown"},
		{transactions, []uint32{2, 7, 4}, "the key of row 3 is shown 2 times"},
		{transactions, []uint32{0, 2, 7, 5}, "was never deleted, and is not shown"},
		{transactions, []uint32{0, 2, 7, 99}, "row 99 is deleted, of 8 rows"},
	} {
		w := newWorld(t, "segment_bytes=2KiB", "batch_bytes=1KiB")
		w.add(c.text)
		w.run()
		w.verify()
		m := w.Head()
		s, o := testtopic.Tier(m.Compacted).All()[0], objects{topic: w.Topic.Topic, job: manifest.JobID(w.NewID())}
		now, body, err := o.deletions(s, roaring.BitmapOf(c.deleted...), Policy{})
		w.Must(err)
		w.Must(w.Put(t.Context(), now.Object, body))
		w.Apply(manifest.Compact{From: m.Horizon, To: m.Horizon, Deletions: []manifest.DeletionUpdate{{Object: s.Object, Was: s.Deletions, Now: now}}})
		proof, err := Verify(t.Context(), w.Topic.Topic, w.Head())
		w.Must(err)
		if !slices.ContainsFunc(proof.Findings, func(f Finding) bool { return strings.Contains(f.Wrong, c.want) }) {
			t.Errorf("rows %v are deleted: %+v, want %q", c.deleted, proof.Findings, c.want)
		}
	}
}

// brokenWorld has originals and compacted segments, moved ones and written ones, with
// deletion vectors.
func brokenWorld(t *testing.T) *world {
	w := wideWorld(t, "retention=0s", "max_dead_share=0.9")
	w.Now = w.Now.Add(time.Second)
	w.run()
	for range 2 { // after the second trim, the base of replays has no files of its own
		_, err := Trim(t.Context(), w.Topic.Topic, w.job())
		w.Must(err)
	}
	return w
}

// TestVerifyFindsDamage damages each object of a topic. Verify names the segment. Repair
// makes key indexes again with the same bytes, and changes nothing else.
func TestVerifyFindsDamage(t *testing.T) {
	w := brokenWorld(t)
	m := w.Head()
	before := w.stored()
	for _, object := range objectsOf(m) {
		_, name, _ := strings.Cut(strings.TrimSuffix(object, ".arrow"), "/")
		for _, damage := range []func([]byte) []byte{lost, cutOff, flipped} {
			restore := w.replace(object, damage)
			proof, err := Verify(t.Context(), w.Topic.Topic, m)
			w.Must(err)
			if len(proof.Findings) == 0 || !strings.Contains(proof.Findings[0].Wrong, name) {
				t.Errorf("%s is damaged: findings %+v", object, proof.Findings)
			}
			damaged := w.stored()
			repaired, err := Repair(t.Context(), w.Topic.Topic, m)
			w.Must(err)
			if strings.HasPrefix(object, "x/") {
				if len(repaired) != 1 || repaired[0].Object != object || !maps.Equal(w.stored(), before) {
					t.Errorf("%s is damaged: repaired %+v, or other bytes", object, repaired)
				}
			} else if len(repaired) > 0 || !maps.Equal(w.stored(), damaged) {
				t.Errorf("%s is damaged: repaired %+v", object, repaired)
			}
			restore()
		}
	}
	w.verify()
}

// A repair whose store calls fail is completed by the next one.
func TestARepairThatFailedIsCompletedByTheNext(t *testing.T) {
	w := newWorld(t)
	w.add("1:0 a=1\n1:1 b=1")
	m := w.Head()
	for _, f := range []fault.Fault{fault.Before, fault.After, fault.Short} {
		for at, failed := int64(0), true; failed; at++ {
			w.replace(testtopic.Tier(m.Originals).All()[0].Index, flipped)
			topic, store := w.hooked(func(n int64, _ fault.Op) fault.Fault {
				if n == at {
					return f
				}
				return fault.None
			})
			_, err := Repair(t.Context(), topic, m)
			if failed = store.Injected() > 0; !failed {
				w.Must(err)
			}
			_, err = Repair(t.Context(), w.Topic.Topic, m)
			w.Must(err)
			w.verify()
		}
	}
}

// The bytes of a moved file are read once, whether its original is still there or not.
func TestVerifyReadsAMovedFileOnce(t *testing.T) {
	w := newWorld(t, "segment_bytes=1KiB", "batch_bytes=1KiB", "retention=0s")
	w.add("1:0 a="+long+"\n1:1 b=1", "2:0 c=1", "2:1 d=1")
	w.run()
	for _, files := range []int{4, 3} { // the trim also takes the original of 2:0, which was not moved
		proof, err := Verify(t.Context(), w.Topic.Topic, w.Head())
		w.Must(err)
		if int(proof.Segments) != files || len(proof.Findings) > 0 || proof.Keys != 4 {
			t.Errorf("%+v, want %d segments and 4 keys", proof, files)
		}
		_, err = Trim(context.Background(), w.Topic.Topic, w.job())
		w.Must(err)
	}
}
