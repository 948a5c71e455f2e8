package logical

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A table without a key can have equal rows, which are called twins. A delete tells the whole old row, and removes any one of its twins.

// twins has the keys of the rows that the changes of an import delete, by their digests.
type twins map[segments.Digest][]string

// maxTwins bounds the memory of twins. Beyond it, a repair deletes the rows.
const maxTwins = 200_000

var errTooManyTwins = errors.New("too many rows are deleted")

// findTwins reads the keys of the topic if the spool deletes rows without a key. Otherwise it returns nil.
func (r *importer) findTwins(ctx context.Context) (twins, error) {
	if r.Definition.Key != nil {
		return nil, nil // changes from before it had one are repaired anyway
	}
	found := make(twins)
	err := r.eachChange(ctx, func(c *change) error {
		if len(c.Old) > 0 && len(c.layout.Key) == 0 {
			r.Value = c.layout.AppendValue(r.Value[:0], c.Old)
			found[r.DigestOf(c.layout, r.Value)] = nil
		}
		if len(found) > maxTwins {
			return errTooManyTwins
		}
		return nil
	})
	if len(found) == 0 || err != nil && err != errTooManyTwins {
		return nil, err
	}
	isDeleted := make(map[string]bool)
	for m, err := range source.Read(ctx, r.Run.Topic(), database.StoredView(false)) {
		if err != nil {
			return nil, err
		}
		digest, hasDigest := database.DigestInKey(m.Key)
		if keys, isWanted := found[digest]; hasDigest && isWanted {
			if _, isKnown := isDeleted[string(m.Key)]; !isKnown {
				found[digest] = append(keys, string(m.Key))
			}
			isDeleted[string(m.Key)] = m.Kind != segments.KindMessage
		}
		if len(isDeleted) > 2*maxTwins {
			return twins{}, r.CheckNotOvertaken(ctx)
		}
	}
	for digest, keys := range found {
		found[digest] = slices.DeleteFunc(keys, func(key string) bool { return isDeleted[key] })
	}
	return found, r.CheckNotOvertaken(ctx)
}

// addKeyless adds an insert, an update or a delete. An update is a delete and an insert.
func (r *importer) addKeyless(ctx context.Context, c *change, known twins) error {
	if r.Cursor.Copy.IsActive { // the copy may bring the row once more, or may not have brought it yet
		r.Cursor.Copy.Sweeps = true
	}
	if c.Kind != pgoutput.Insert {
		if err := r.deleteTwin(ctx, c, known); err != nil {
			return err
		}
	}
	if c.Kind == pgoutput.Delete {
		return nil
	}
	if len(c.layout.Unsent(c.New)) > 0 {
		r.sweepLater()
		return nil
	}
	r.Value = c.layout.AppendValue(r.Value[:0], c.New)
	digest := r.DigestOf(c.layout, r.Value)
	if c.Table == r.Definition.OID {
		r.Key = snapshot.AppendRowKey(r.Key[:0], digest, c.commit.LSN, uint64(c.number))
	} else {
		const noRowID = 0 // so the key differs from those of copied rows
		r.Key = snapshot.AppendRowKey(r.Key[:0], digest, c.commit.LSN, uint64(c.Table), noRowID, uint64(c.number))
	}
	if keys, isWanted := known[digest]; isWanted && len(keys) < maxTwins && r.WhyRowIsBad() == nil {
		known[digest] = append(keys, string(r.Key))
	}
	return r.AddRow(ctx, nil)
}

func (r *importer) deleteTwin(ctx context.Context, c *change, known twins) error {
	var digest segments.Digest
	if len(c.Old) > 0 {
		r.Value = c.layout.AppendValue(r.Value[:0], c.Old)
		digest = r.DigestOf(c.layout, r.Value)
	}
	keys := known[digest]
	if len(keys) == 0 {
		r.sweepLater()
		return nil
	}
	known[digest] = keys[:len(keys)-1]
	return r.Add(ctx, []byte(keys[len(keys)-1]), nil, nil)
}

// sweepLater leaves a change to the comparison of all rows with which a copy of such a table ends.
func (r *importer) sweepLater() {
	r.Cursor.Copy.IsActive, r.Cursor.Copy.Sweeps = true, true
}
