package jobs

import (
	"context"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

func TestAnErasureCompactsToAPointBeforeItPurgesTheTable(t *testing.T) {
	w := testtopic.New(t)
	w.Add("0:0 ann=1", "0:1 bob=1")
	w.Apply(manifest.Append{After: w.Head().Last, ConsistentAt: "0/1"})
	_, err := compactor.Run(t.Context(), w.Topic, compactor.Job{})
	w.Must(err)
	_, err = publish.Run(t.Context(), w.Topic, objstore.Below(w.Store, manifest.TableFolder(manifest.PlaceDelta, testtopic.Name)), publish.Options{})
	w.Must(err)
	w.Add("0:2 cy=1 txn=1,1")
	w.Add("0:3 di=1 txn=1,1", "0:4 commit txn=1,1")
	w.Apply(manifest.Append{After: w.Head().Last, ConsistentAt: "0/2"})

	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	_, _ = compactor.Run(ctx, w.Topic, compactor.Job{Policy: compactor.Policy{FoldBytes: 1}, Observe: func(e compactor.Event) {
		if e.Kind == compactor.Committed {
			kill()
		}
	}})
	if _, isConsistent := w.Head().HorizonPoint(); isConsistent {
		t.Fatalf("the compaction has stopped at the point %s", w.Head().Horizon)
	}

	r, err := erase.Keys(t.Context(), w.Topic, [][]byte{[]byte("ann")}, erase.Settings{})
	w.Must(err)
	if r.State != erase.Erased || r.Table == nil || r.Table.Rows != 3 || r.Table.SourcePosition != "0/2" {
		t.Errorf("the erasure is %s, held by %v, with the table %+v", r.State, r.Held, r.Table)
	}
}

func TestAnErasureDuringTheFirstSnapshotMakesNoTable(t *testing.T) {
	w := testtopic.New(t)
	w.Add("0:0 ann=1", "0:1 bob=1")
	w.Apply(manifest.Append{After: w.Head().Last, Postgres: &manifest.Postgres{Turn: 1}})
	r, err := erase.Keys(t.Context(), w.Topic, [][]byte{[]byte("ann")}, erase.Settings{})
	if err != nil || r.State != erase.Erased || r.Table != nil {
		t.Errorf("the erasure is %s, with the table %+v: %v", r.State, r.Table, err)
	}
}
