package jobs

import (
	"context"
	"errors"
	"os"
	"slices"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/store/storeaddr"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/open"
)

const unknownVersioning = "it is not known whether the bucket keeps deleted objects; see docs/reference/erase.md"

// warnOfVersioning tells which buckets keep the bytes that an erasure has deleted: that of the store, and those of the tables of the
// topic, its history, its dead letters and its rejects. It asks each bucket once.
func (j *Runner) warnOfVersioning(ctx context.Context, t *manifest.Topic, r *erase.Result) {
	if j.isFirstQuestion(j.Address) {
		if bare, err := j.bareStore(ctx, t); err == nil {
			j.warnIfVersioned(ctx, bare)
		}
	}
	if j.Address == "" {
		return // as in bareStore, such a runner opens no bucket by itself
	}
	err := j.warnOfTables(ctx, t)
	sideTopics := slices.Concat(r.DeadLetters, r.Rejects)
	if r.History != nil {
		sideTopics = append(sideTopics, *r.History)
	}
	for _, side := range sideTopics {
		topic, sideErr := t.Sibling(ctx, side.Topic)
		if sideErr == nil {
			sideErr = j.warnOfTables(ctx, topic)
		}
		err = errors.Join(err, sideErr)
	}
	if err != nil {
		j.log().Warn(unknownVersioning, "topic", t.Name(), "err", err)
	}
}

// warnOfTables leaves out a table in a catalog, because only the catalog may have its credentials.
func (j *Runner) warnOfTables(ctx context.Context, t *manifest.Topic) error {
	places, err := t.Places(ctx)
	if err != nil {
		return err
	}
	for _, p := range places {
		isTable := p.Kind == manifest.PlaceDelta || p.Kind == manifest.PlaceIceberg
		if !isTable || p.Catalog != "" || !storeaddr.IsInBucket(p.Address) || !j.isFirstQuestion(p.Address) {
			continue
		}
		bare, err := open.Open(ctx, p.Address, os.Getenv)
		if err != nil {
			j.log().Warn(unknownVersioning, "topic", t.Name(), "err", err)
			continue
		}
		j.warnIfVersioned(ctx, bare, "table", p.Address)
	}
	return nil
}

// isFirstQuestion reports whether this is the first call for the bucket of an address. An empty address stands for the store.
func (j *Runner) isFirstQuestion(address string) bool {
	bucket, _ := storeaddr.Parse(address)
	bucket.Path, bucket.Region, bucket.PathStyle = "", "", ""
	_, wasAsked := j.askedBuckets.LoadOrStore(bucket, true)
	return !wasAsked
}

// warnIfVersioned adds the attributes to its warning.
func (j *Runner) warnIfVersioned(ctx context.Context, bare objstore.Store, attributes ...any) {
	bucket, isBucket := bare.(objstore.Versioned)
	if !isBucket {
		return
	}
	log := j.log().With(attributes...)
	switch keeps, err := bucket.KeepsDeleted(ctx); {
	case err != nil:
		log.Warn(unknownVersioning, "err", err)
	case keeps:
		log.Warn("the bucket has versioning or soft delete, so it keeps the bytes of deleted objects; docs/reference/erase.md shows how to delete them")
	}
}
