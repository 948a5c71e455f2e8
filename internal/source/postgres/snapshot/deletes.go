package snapshot

import (
	"bytes"
	"context"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
)

// Truncate deletes all rows. The cursor stays before the change until the last one is deleted, so a later import deletes the rest.
func (r *Copier) Truncate(ctx context.Context) error {
	return r.DeleteStored(ctx, func(keys [][]byte) ([][]byte, error) { return keys, nil })
}

// DeleteStored passes the keys of all rows of the topic to choose, in batches, and deletes those that it returns.
func (r *Copier) DeleteStored(ctx context.Context, choose func(keys [][]byte) ([][]byte, error)) error {
	const batchKeys = 4096
	stored, err := r.ReadStored(ctx, database.Stored{IsKeyless: r.Table.Key == nil})
	if err != nil {
		return err
	}
	defer stored.Close()
	for {
		var keys [][]byte
		for len(keys) < batchKeys {
			row, err := stored.Next()
			if err != nil {
				return err
			}
			if row == nil {
				break
			}
			keys = append(keys, bytes.Clone(row.Key))
		}
		if len(keys) == 0 {
			return nil
		}
		if keys, err = choose(keys); err != nil {
			return err
		}
		if err := r.deleteKeys(ctx, keys); err != nil {
			return err
		}
	}
}

func (r *Copier) deleteKeys(ctx context.Context, keys [][]byte) error {
	mayHaveLostPartition := len(r.FormerParts) > 0 || (r.HasForgottenParts && r.Table.IsPartitioned())
	for _, key := range keys {
		if err := r.NextStep(ctx, false); err != nil {
			return err
		}
		var err error
		if mayHaveLostPartition { // the row may return with it
			err = r.Add(ctx, key, nil, nil)
		} else {
			err = r.DeleteRow(ctx, key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
