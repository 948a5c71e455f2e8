package scan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Schema returns the schema of the batches. If no columns were chosen, the first call reads the rows to find them.
func (s *Scan) Schema(ctx context.Context) (*arrow.Schema, error) {
	selector, err := s.selector(ctx)
	if err != nil {
		return nil, s.failed(err)
	}
	return selector.Arrow(), nil
}

// Batches yields the rows as Arrow record batches, none of them empty. A field that a row lacks is null. A batch belongs to
// the caller, and needs no Release. An error ends the sequence.
func (s *Scan) Batches(ctx context.Context) iter.Seq2[arrow.RecordBatch, error] {
	return func(yield func(arrow.RecordBatch, error) bool) {
		err := s.resolve(ctx)
		if err == nil {
			err = s.eachBatch(ctx, s.choices, func(batch arrow.RecordBatch, _ readerlib.Projected) error {
				return stopUnless(yield(batch, nil))
			})
		}
		if err != nil {
			yield(nil, s.failed(err))
		}
	}
}

func (s *Scan) selector(ctx context.Context) (*columns.Selector, error) {
	if err := s.resolve(ctx); err != nil {
		return nil, err
	}
	return columns.NewSelector(s.table, s.choices)
}

// resolve settles the columns and their types, once.
func (s *Scan) resolve(ctx context.Context) error {
	if s.choices != nil {
		return nil
	}
	var choices []columns.Choice
	if s.fields != nil {
		choices = s.fields.choices(&s.table)
	}
	table, err := s.table.Infer(choices, func(p *segments.Projection, add func(*segments.Excerpt, []int) error) error {
		return s.read(ctx, s.bounds, p, func(part readerlib.Projected) error { return add(part.Excerpt, part.Rows) })
	})
	if err != nil {
		return err
	}
	s.table = table
	if s.fields == nil {
		s.table = table.WithKey()
		for _, name := range s.table.Names() {
			choices = append(choices, columns.Choice{Name: name})
		}
	} else if err := s.checkFields(ctx, s.fields); err != nil {
		return err
	}
	if s.fields != nil && s.fields.named(restColumn) != nil { // the selector does not tell then
		if err := s.separateSpellings(ctx, choices); err != nil {
			return err
		}
	}
	s.choices = choices
	_, err = columns.NewSelector(s.table, choices)
	return err
}

// batchCells bounds the memory of a batch with many columns, most of which may be null.
const batchCells = 1 << 20

// eachBatch calls do with each batch and the rows that it was made of.
func (s *Scan) eachBatch(ctx context.Context, choices []columns.Choice, do func(arrow.RecordBatch, readerlib.Projected) error) error {
	selector, err := columns.NewSelector(s.table, choices)
	if err != nil {
		return err
	}
	knowsSpellings := false
	build := func(part readerlib.Projected) (arrow.RecordBatch, error) {
		batch, err := selector.Batch(part.Excerpt, part.Rows)
		if knowsSpellings || !selector.HasOtherSpellings() {
			return batch, err
		}
		knowsSpellings = true
		if err := s.separateSpellings(ctx, choices); err != nil {
			return nil, err
		}
		// The new selector needs no column that the running read lacks.
		if selector, err = columns.NewSelector(s.table, choices); err != nil {
			return nil, err
		}
		return selector.Batch(part.Excerpt, part.Rows)
	}
	return s.read(ctx, s.bounds, selector.Projection(), func(part readerlib.Projected) error {
		for rows := range slices.Chunk(part.Rows, max(1, batchCells/selector.Arrow().NumFields())) {
			part.Rows = rows
			batch, err := build(part)
			if err == nil {
				err = do(batch, part)
			}
			if unfit, ok := errors.AsType[*columns.UnfitError](err); ok {
				return s.unfitAt(ctx, part, unfit)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// unfitAt names the message of a value that does not fit, whose headers the scan may not have read.
func (s *Scan) unfitAt(ctx context.Context, part readerlib.Projected, unfit *columns.UnfitError) error {
	message := fmt.Sprintf("a message from %s to %s", part.Block.First, part.Block.Last)
	in := readerlib.Bounds{After: part.After, Through: part.Through}
	err := s.read(ctx, in, &segments.Projection{Keys: true}, func(again readerlib.Projected) error {
		if again.Block != part.Block {
			return nil
		}
		message = fmt.Sprintf("message %s", again.Headers.Position(unfit.Row))
		if key := again.Headers.Key(unfit.Row); key != nil {
			message += fmt.Sprintf(" with key %.100q", key)
		}
		return errStop
	})
	return errors.Join(fmt.Errorf("%s: %w: %s", message, ErrUnfit, unfit.Reason), err)
}

// errStop ends a read early, without an error.
var errStop = errors.New("stop")

func stopUnless(goesOn bool) error {
	if goesOn {
		return nil
	}
	return errStop
}

// read calls do for each block. If gc deletes the version meanwhile, it replays the version from the log, and continues after
// the last block that it has read.
func (s *Scan) read(ctx context.Context, in readerlib.Bounds, p *segments.Projection, do func(readerlib.Projected) error) error {
	const maxReplays = 3 // in a row, without a block between them
	for replays := 0; ; replays++ {
		var failure error
		for part, err := range s.reader.Project(ctx, in, p) {
			failure = cmp.Or(err, ctx.Err())
			if failure != nil {
				break
			}
			switch err := do(part); {
			case err == errStop:
				return nil
			case err != nil:
				return err
			}
			in.After, replays = part.Through, 0
		}
		if !errors.Is(failure, ErrExpired) || replays == maxReplays {
			return failure
		}
		replayed, err := readerlib.Open(ctx, s.topic, readerlib.Options{View: s.view, Version: readerlib.Recalled(s.Version())})
		if err == nil {
			err = s.checkRetained(replayed, in.After)
		}
		if err != nil {
			return fmt.Errorf("%w; replay version %d: %w", failure, s.Version(), err)
		}
		s.reader = replayed
	}
}
