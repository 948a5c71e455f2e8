package ingest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/change"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// appendGroup adds the first of some calls in one commit, and returns their errors. Of a call without
// an entry nothing was added: it is to be tried again.
func appendGroup(ctx context.Context, calls []*call) map[*call]error {
	if len(calls) == 1 {
		_, err := Append(ctx, calls[0].topic, slices.Values(calls[0].messages), Settings{})
		return allWith(calls, err)
	}
	batch, err := appender.NewBatch(ctx, calls[0].topic, change.NewStage(nil, 0))
	if err != nil {
		return allWith(calls, err)
	}
	if calls = fitting(calls, batch.Room()); len(calls) == 1 {
		return appendGroup(ctx, calls)
	}
	taken, refused, err := addCalls(ctx, batch, calls)
	if err != nil {
		return allWith(calls, err)
	}
	switch _, err := batch.Commit(ctx); {
	case errors.Is(err, ErrBadInput):
		return nil // another writer was faster, and has fenced a producer. The next try shows whose
	case err != nil:
		// The others may have been refused because of what was not added after all.
		return allWith(taken, fmt.Errorf("commit %d appends together: %w", len(taken), withAdvice(err, ErrDoubles)))
	}
	maps.Copy(refused, allWith(taken, nil))
	return refused
}

func allWith(calls []*call, err error) map[*call]error {
	errs := make(map[*call]error, len(calls))
	for _, c := range calls {
		errs[c] = err
	}
	return errs
}

// fitting returns the first calls that do not fill a segment, or else the first one. So a call is split
// over commits only where it would be alone.
func fitting(calls []*call, room int64) []*call {
	for i, c := range calls {
		if room -= c.bytes; room <= 0 {
			return calls[:max(1, i)]
		}
	}
	return calls
}

func (c *call) open(*manifest.Manifest) (*format.Reader, error) {
	return format.Of(slices.Values(c.messages)), nil
}

// addCalls adds each call to a batch, whole or not at all.
func addCalls(ctx context.Context, batch *appender.Batch, calls []*call) (taken []*call, refused map[*call]error, err error) {
	taken, refused = slices.Clone(calls), make(map[*call]error)
	for i := 0; i < len(taken); {
		before := batch.Last()
		stream := Settings{}.stream(format.Messages, nil, taken[i].open)
		_, err := batch.Add(ctx, stream, appender.Options{Unit: format.Messages, Remember: rememberByHand})
		stream.Close()
		if err == nil {
			i++
			continue
		}
		if !errors.Is(err, ErrBadInput) {
			return nil, nil, err
		}
		refused[taken[i]] = err
		taken = slices.Delete(taken, i, i+1)
		if batch.Last() != before {
			batch.Reset(ctx)
			i = 0
		}
	}
	return taken, refused, nil
}
