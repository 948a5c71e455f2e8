package jobs

import (
	"context"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// MessagesOf returns how many messages the log of a version has, or its compacted view if a trim has left that with more.
func MessagesOf(m *manifest.Manifest) int64 {
	log := m.OriginalTotals().Counts
	return max(log.Messages+log.Tombstones, m.CompactedTotals().Live)
}

// Stored is the size of a topic without its tables. For a large topic it is an estimate.
type Stored struct {
	Bytes  int64
	Latest int64 // compacted messages that the latest state has
}

// StoredBy returns the size of a version.
func StoredBy(ctx context.Context, m *manifest.Manifest) (Stored, error) {
	latest, shared, err := compactedState(ctx, m)
	return Stored{Bytes: bytesOf(m.OriginalTotals()) + bytesOf(m.CompactedTotals()) - shared, Latest: latest}, err
}

func bytesOf(t manifest.Totals) int64 { return t.Bytes + t.IndexBytes + t.DeletionBytes }

// compactedState returns how many messages of the latest state are in compacted segments, and the bytes
// that these share with originals, because a compaction has not copied them. It looks at the newest segments,
// and estimates the others.
func compactedState(ctx context.Context, m *manifest.Manifest) (messages, sharedBytes int64, err error) {
	const most = 100
	var seen, live, tombstones, bytes, shared int64
	for s, err := range m.CompactedBackward(ctx) {
		if err != nil {
			return 0, 0, err
		}
		live, tombstones = live+s.LiveRows(), tombstones+s.LiveTombstones
		size := s.Info.Bytes + s.Info.Index.Bytes
		if bytes += size; s.Moved && !s.Range.After.Before(m.RetainedAfter) {
			shared += size
		}
		if s.LiveIndex != nil {
			bytes += s.LiveIndex.Info.Bytes
		}
		if seen++; seen == most {
			break
		}
	}
	all := m.CompactedTotals()
	part := func(of, n, in int64) int64 { return int64(float64(of)*float64(n)/float64(max(1, in)) + 0.5) }
	if m.IsEventTable() {
		return all.Live, part(all.Bytes+all.IndexBytes, shared, bytes), nil
	}
	return max(0, all.Live-part(all.Live, tombstones, live)-all.Counts.Keyless), part(all.Bytes+all.IndexBytes, shared, bytes), nil
}
