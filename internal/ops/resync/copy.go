package resync

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// Copy is what a first import of a source would make of a topic, without the records that were erased. That of an event table has
// these too, since an omitted record leaves a message without a key, which would be a row.
type Copy struct {
	Topic *manifest.Topic // a scratch topic, which is not compacted; nil if the copy is incomplete

	// Incomplete says why the topic may have rows that are right, and that the source cannot confirm. It is usually empty.
	Incomplete string

	Rejected   int64 // records
	ErasedKeys int64 // of which the source still has records, and that have not come back

	scratch *scratch
}

// Close frees the temporary file.
func (c *Copy) Close() {
	if c.scratch != nil {
		c.scratch.close()
	}
}

// NewCopy reads a source again for a version of its topic, which it does not change. With takesAny, it reads an incomplete one, too.
// The caller closes the result.
func NewCopy(ctx context.Context, env source.Env, match *source.Match, t *manifest.Topic, v manifest.Version, takesAny bool) (c Copy, err error) {
	defer func() {
		if err != nil {
			c.Close()
		}
	}()
	reader, err := readerlib.Open(ctx, t, readerlib.Options{View: readerlib.Compacted, Version: readerlib.Numbered(v)})
	if err != nil {
		return c, err
	}
	base := reader.Snapshot()
	binding, err := match.Rebind(ctx, base)
	if err != nil {
		return c, err
	}
	env.Stop, env.Doubted, env.Log = nil, nil, nil // the imports of the topic have told all that
	env.IsAudit = true
	r := &run{Options: Options{DryRun: true}, env: env, match: match, topic: t, hasCaughtUp: true}
	s, err := r.newScratch(ctx, reader, &binding)
	if err != nil {
		return c, err
	}
	r.scratch = s
	c.scratch, s.env.Omit = s, nil
	if base.ErasedIn > 0 && !base.IsEventTable() {
		s.env.Omit = s.sieve.omits
	}
	p := &plan{run: r, base: base, wanted: new(manifest.Manifest), binding: &binding, gaps: s.sieve.gaps, isOfAudit: true}
	if why := p.incomplete(); why != "" && !takesAny {
		c.Incomplete = why
		return c, nil
	}
	p.wanted, err = s.fill(ctx)
	switch {
	case errors.Is(err, source.ErrEmpty):
		c.Incomplete = "the source has no files"
		return c, nil
	case err != nil:
		return c, err
	case p.wanted.Database() != nil && p.wanted.Database().IsCopying:
		return c, fmt.Errorf("%w: the table was altered while it was read", manifest.ErrConflict)
	case match.Options.Format.Name == format.PulsarOffload:
		err = p.findLostLedgers(ctx)
	}
	if why := p.incomplete(); why != "" && !takesAny {
		c.Incomplete = why
		return c, err
	}
	if s.sieve.isUnsure() || s.sieve.lostRows() > 0 {
		c.Incomplete = "keys were erased, and the source does not tell which of their records it has sent since"
		return c, err
	}
	c.Topic, c.Rejected, c.ErasedKeys = s.topic, s.rejected, s.sieve.erasedKeys()
	return c, err
}
