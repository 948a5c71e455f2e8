package appender

import (
	"context"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A delete of a change stream can lack its time, which only the topic has. The keys of such deletes are looked up for
// a whole segment, which takes few requests. wholerows.go does the same for updates that lack columns.

// lookupKeys is how many keys are looked up at once.
const lookupKeys = 4096

// lookUp calls do with the message that counts for each of some keys, if there is one.
func (a *Appender) lookUp(ctx context.Context, keys []string, do func(key string, m *segments.Message)) error {
	reader, err := readerlib.Open(ctx, a.topic, readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted})
	if err != nil {
		return err
	}
	for some := range slices.Chunk(keys, lookupKeys) {
		wanted := make([][]byte, len(some))
		for i, key := range some {
			wanted[i] = []byte(key)
		}
		found, err := reader.Winners(ctx, wanted)
		if err != nil {
			return err
		}
		for i := range found {
			if found[i].Valid {
				do(some[i], &found[i].V)
			}
		}
	}
	return nil
}

// timeDeletes returns the parts of an upload with an event time for each delete of a change stream that would lose without
// one. It gets that of its row: a later one, as that of its record, would also beat the next insert.
func (a *Appender) timeDeletes(ctx context.Context, u *upload) ([]part, error) {
	sealed := u.segment.parts
	hasDeletes := slices.ContainsFunc(sealed, func(p part) bool { return p.Info.Counts.Tombstones > 0 })
	hasChanges := slices.ContainsFunc(u.segment.origins, func(o origin) bool { return o.isChange })
	if !fold.Of(a.settings).ByEvent() || !hasDeletes || !hasChanges {
		return sealed, nil
	}
	untimed, times := make(map[segments.Position]bool), make(map[string]segments.Instant)
	timed := make(map[string]bool) // keys whose last message is a delete with a time: the null after it says no more
	origins := originsOfRows{left: u.segment.origins}
	for m, err := range messagesOf(ctx, sealed, segments.Headers) {
		from := origins.next()
		switch deletes := m.Kind == segments.KindTombstone; {
		case err != nil:
			return nil, err
		case deletes && m.EventTime.Valid:
			timed[string(m.Key)] = true
		case deletes && from.isChange && !timed[string(m.Key)]:
			untimed[m.Position], times[string(m.Key)] = true, fold.Untimed
		default:
			delete(timed, string(m.Key))
		}
	}
	if len(untimed) == 0 {
		return sealed, nil
	}
	if err := a.lookUp(ctx, slices.Sorted(maps.Keys(times)), func(key string, m *segments.Message) { times[key] = fold.Rank(m) }); err != nil {
		return nil, err
	}
	again := segment{after: u.covers.After, writer: a.newWriter()}
	for i := range sealed {
		for m, err := range messagesOf(ctx, sealed[i:i+1], segments.All) {
			if err != nil {
				return nil, err
			}
			if latest, ok := times[string(m.Key)]; untimed[m.Position] {
				fold.SetRank(&m, latest)
			} else if ok && m.Key != nil {
				times[string(m.Key)] = fold.Later(latest, fold.Rank(&m))
			}
			if err := again.writer.Append(&m); err != nil {
				return nil, err
			}
		}
		if err := a.sealPart(&again, sealed[i].covers.Through); err != nil {
			return nil, err
		}
	}
	return again.parts, nil
}
