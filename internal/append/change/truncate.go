package change

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Truncate deletes the keys that have a value, or will have one if an open transaction is aborted. It keeps the order of their rows.
func (d *draft) Truncate(ctx context.Context, rec *appender.Record, only appender.KeyList, remove func(key []byte, index, count int32) error) error {
	headers := view
	headers.HeadersOnly = true
	reader, err := readerlib.Open(ctx, d.run.Topic(), headers)
	if err != nil {
		return err
	}
	// The keys and their order must not depend on how much is compacted, so the join folds as a compaction does. It has no values to merge.
	rule := fold.Rule(0)
	if d.rule.Keeps() {
		rule = d.rule
	}
	join := reconcile.NewJoin(d.run.Topic().Hasher(), rule, d.maxMemory)
	defer join.Close()
	for m, err := range reader.Messages(ctx) {
		if err == nil && (fold.HasValue(&m) || d.isLastingDelete(reader.Snapshot(), &m)) {
			err = join.AddStored(&m)
		}
		if err != nil {
			return err
		}
	}
	if only != nil {
		if err := addWantedKeys(join, only(ctx)); err != nil {
			return err
		}
	}
	count := int32(0)
	var refusal error // of the earliest row, so that it does not depend on the order of the topic's digests
	var refusedRow uint64
	err = join.Each(ctx, func(held, listed *reconcile.State) error {
		if !fold.HasValue(&held.Message) {
			return nil
		}
		if only != nil && listed.Key == nil {
			d.noteDeleted(held.Key, false) // rec.Truncates does not know that it is spared
			return nil
		}
		if refusal != nil && held.Winner >= refusedRow {
			return nil
		}
		isDeleted, err := rec.Truncates(held.Key)
		switch {
		case err != nil:
			refusal, refusedRow = &appender.RefusedKeyError{Err: err}, held.Winner
			return nil
		case !isDeleted:
			return nil
		case count == math.MaxInt32:
			return &appender.RefusedKeyError{Err: errors.New("it deletes more keys than one entry can hold")}
		}
		count++
		return join.Emit(reconcile.Place{Number: held.Winner}, segments.Message{Key: held.Key})
	})
	if err := cmp.Or(err, refusal); err != nil {
		return err
	}
	d.noteTruncate(rec)
	if count > 0 {
		d.nulls.truncates = append(d.nulls.truncates, rec.Truncates)
	}
	differences, err := join.Differences(ctx)
	for index := int32(0); err == nil && index < count; index++ {
		var next reconcile.Difference
		if err = differences(&next); err == nil {
			d.noteTruncated(next.Key)
			err = remove(next.Key, index, count)
		}
	}
	return err
}

func addWantedKeys(join *reconcile.Join, keys iter.Seq2[[]byte, error]) error {
	for key, err := range keys {
		if err == nil {
			err = join.AddWanted(&segments.Message{Key: key, Kind: segments.KindTombstone}, 1, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
