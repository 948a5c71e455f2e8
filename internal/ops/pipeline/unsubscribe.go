package pipeline

import (
	"cmp"
	"context"
	"errors"

	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Unsubscribe is drivers.Unsubscribe, after which the slot or subscription is no problem any more. name is that which the options give
// it, or "". One that the store lists and its server lacks is only forgotten.
func Unsubscribe(ctx context.Context, store objstore.Store, topic, name string, o source.Options) (removed []string, _ error) {
	removed, err := drivers.Unsubscribe(ctx, topic, o, source.Env{Store: store})
	isGone := errors.Is(err, source.ErrMissing)
	if err != nil && !isGone {
		return removed, err
	}
	wasListed, releaseErr := lag.Release(ctx, store, append([]string{name}, removed...))
	switch {
	case isGone && wasListed:
		return []string{}, releaseErr
	case errors.Is(releaseErr, objstore.ErrDenied): // removing it has never needed to write the store
		return removed, err
	}
	return removed, cmp.Or(err, releaseErr)
}
