package ingest

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Partitions is an input that merges all partitions of a topic of Kafka. Package kafka has one.
type Partitions interface {
	// Open begins behind what the topic has of the source. The reader decodes the pieces.
	Open(ctx context.Context, known manifest.Merged, pieces *format.Fetched, reader *format.Reader) error

	// Next returns the next record, which has no offset, producer or transaction, or io.EOF. After an ErrBadRecord
	// it can be called again.
	Next(ctx context.Context) (*format.Record, error)

	// Source is the source without the record that Next has returned last, and with all before it. It
	// reports whether that is worth a commit without messages.
	Source(stored manifest.Merged) (_ manifest.Merged, isNews bool)
}

// ErrSourceMoved is the manifest.ErrConflict of Merge if another import has added records of the same source.
var ErrSourceMoved = fmt.Errorf("%w: another import reads the same source", manifest.ErrConflict)

// merging is the input of Merge.
type merging struct {
	in     Partitions
	stored manifest.Merged
	next   manifest.Merged // of the commit under way
}

// Merge adds the records of all partitions as Run adds those of an input, and with the same errors. Each commit has
// the next offset of every partition. After ErrSourceMoved, call it again with a new input.
func Merge(ctx context.Context, t *manifest.Topic, in Partitions, s Settings) (Result, error) {
	s.Format.Name = format.KafkaLog
	if err := s.Validate(); err != nil {
		return Result{}, fmt.Errorf("settings of ingest: %w", err)
	}
	name, search := s.Source, new(search)
	defer search.close()
	s.Source = "" // its records are not counted as lines
	r, err := newRun(ctx, t, s, format.Messages, search)
	if err != nil {
		return Result{}, err
	}
	known, ok, err := r.base.MergedSource(ctx, name)
	if err != nil {
		return r.result, err
	} else if !ok {
		return r.result, &format.Error{Place: fmt.Sprintf("source %q", known.Name),
			Err: errors.New("the topic has another input under this name, which is not partition 0 up to a stable offset; merge the partitions into a new topic")}
	}
	r.merging = &merging{in: in, stored: known}
	pieces := new(format.Fetched)
	if r.reader, err = opener(ctx, pieces, r.settings)(r.base); err != nil {
		return r.result, err
	}
	defer r.reader.Close()
	if err = in.Open(ctx, known, pieces, r.reader); err == nil {
		err = r.conclude(ctx, r.readMerged(ctx))
	}
	return r.result, err
}

func (r *run) readMerged(ctx context.Context) error {
	for {
		rec, err := r.merging.in.Next(ctx)
		if err == io.EOF {
			break
		}
		if r.records++; rec != nil {
			rec.Line = r.records
		}
		if err == nil {
			err = r.take(ctx, rec)
		}
		if err != nil {
			if err := r.reject(ctx, rec, err); err != nil {
				return err
			}
		}
	}
	if err := r.commit(ctx); err != nil {
		return err
	}
	for try := 1; ; try++ {
		if _, isNews := r.merging.in.Source(r.merging.stored); !isNews {
			return nil
		}
		if err := r.note(ctx); err != nil {
			return err
		}
		m, err := r.topic.Commit(ctx, r.change(r.topic.NewCommitID(), r.edit(r.here())))
		if m == nil || !isOvertaken(err) || try == maxTries {
			return err
		}
		if err := r.rebase(ctx, m); err != nil {
			return err
		}
	}
}

// edit returns the source for the next commit, or nil if the run has another kind of input.
func (g *merging) edit() *manifest.Merged {
	if g == nil {
		return nil
	}
	g.next, _ = g.in.Source(g.stored)
	g.next.Turn = g.stored.Turn + 1
	return new(g.next)
}

// settle goes on after that commit.
func (g *merging) settle() {
	if g != nil {
		g.stored = g.next
	}
}

// checkMerged returns an error if the records of the run cannot be added behind a version, because of a
// source with merged partitions.
func (r *run) checkMerged(ctx context.Context, m *manifest.Manifest) error {
	if r.view != nil && m.IsMerged(r.settings.Source) {
		return &format.Error{Place: fmt.Sprintf("source %q", r.settings.Source),
			Err: errors.New("it has merged partitions, and the input is one partition; import the live topic with --merge-partitions")}
	}
	if r.merging == nil {
		return nil
	}
	known, ok, err := m.MergedSource(ctx, r.merging.stored.Name)
	if err == nil && (!ok || known.Turn != r.merging.stored.Turn) {
		return ErrSourceMoved
	}
	return err
}
