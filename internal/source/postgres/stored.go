package postgres

import (
	"context"
	"io"
	"iter"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// storedRow is a row that the topic has.
type storedRow struct {
	// id is what a row of the topic and a row of the table are matched by. It is the digest of the key. Without a key it is the first
	// half of the digest of the values, and for a stored row then half of that of its key.
	id reconcile.Identity

	values   segments.Digest // zero if they were not read
	key      []byte
	isMarked bool
}

// storedRows yields the rows of a topic in the order of their identities. Its messages have digests in place of their values.
type storedRows struct {
	side  *reconcile.Side
	keys  *reconcile.Keys
	state reconcile.State
	row   storedRow
}

// storedView has the messages of the import's own transaction, too.
func storedView(withValues bool) readerlib.Options {
	return readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted, HeadersOnly: !withValues}
}

func (r *importer) newSorter() *spill.Sorter { return reconcile.NewSorter(r.to.Env.MaxMemory) }

// readStored commits what was added so far, and reads the topic. The caller closes the result.
func (r *importer) readStored(ctx context.Context, withValues bool) (*storedRows, error) {
	return r.readStoredBeside(ctx, withValues, func(context.Context) error { return nil })
}

// readStoredBeside is readStored while another function runs, which must add nothing.
func (r *importer) readStoredBeside(ctx context.Context, withValues bool, other func(context.Context) error) (*storedRows, error) {
	if err := r.run.CommitSoFar(ctx); err != nil {
		return nil, err
	}
	s := &storedRows{side: reconcile.NewSide(r.to.Env.MaxMemory)}
	g, both := errgroup.WithContext(ctx)
	g.Go(func() error { return other(both) })
	g.Go(func() (err error) {
		if err = r.sortStored(both, s.side, withValues); err == nil {
			s.keys, err = s.side.Keys(both, fold.Rule(0)) // the last message is what the database had, also if the fold shows another
		}
		return err
	})
	if err := g.Wait(); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (r *importer) sortStored(ctx context.Context, side *reconcile.Side, withValues bool) error {
	topic := r.run.Topic()
	var number uint64
	var values segments.Digest
	digester := r.newDigester(r.layout)
	for m, err := range r.storedMessages(ctx, withValues) {
		if err != nil {
			return err
		}
		if m.Key == nil {
			continue
		}
		id := reconcile.IdentityOf(topic.Hasher().Digest(m.Key))
		if inKey, ok := DigestInKey(m.Key); ok && r.definition.Key == nil {
			id[0] = reconcile.IdentityOf(inKey)[0]
		}
		digested := segments.Message{Kind: m.Kind, Key: m.Key, Exactness: m.Exactness}
		if withValues && fold.HasValue(&m) {
			values = digester.ofStored(m.Value)
			digested.Value = values[:]
		}
		number++
		if err := side.Add(id, number, &digested, nil); err != nil {
			return err
		}
	}
	return nil
}

// storedMessages yields the view of the topic, or the rows of r.candidates.
func (r *importer) storedMessages(ctx context.Context, withValues bool) iter.Seq2[segments.Message, error] {
	if r.candidates == nil {
		return source.Read(ctx, r.run.Topic(), storedView(withValues))
	}
	return r.candidates.stored(ctx, r.run.Topic())
}

// next returns the next row, which is valid until the next call, or nil after the last one.
func (s *storedRows) next() (*storedRow, error) {
	for {
		err := s.keys.Next(&s.state)
		if err == io.EOF {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		if fold.HasValue(&s.state.Message) {
			s.row = storedRow{id: s.state.Identity, key: s.state.Key, isMarked: s.state.Exactness != segments.Exact}
			copy(s.row.values[:], s.state.Value)
			return &s.row, nil
		}
	}
}

func (s *storedRows) close() { s.side.Close() }
