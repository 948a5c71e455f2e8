package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// topic is a topic with generated messages, the same in each run.
type topic struct {
	*manifest.Topic
	store objstore.Store
}

// messages are generated messages: rows first, first+1 and so on.
type messages struct {
	first, rows int
	keyOf       func(row int) int
	valueBytes  int
	valueOf     func(row int) []byte // nil: random bytes
	segmentRows int                  // of each segment; 0: as many as fill it
}

// atRandom chooses one of a number of keys for each row.
func atRandom(keys int) func(int) int {
	return func(row int) int { return draw(row, 1, max(1, keys)) }
}

// eachThenAtRandom writes each key once, and then some of the first ones again.
func eachThenAtRandom(keys, again int) func(int) int {
	return func(row int) int {
		if row < keys {
			return row
		}
		return draw(row, 3, again)
	}
}

// draw returns the number below n that a sequence of random numbers has for a row
// (SplitMix64).
func draw(row int, sequence uint64, n int) int {
	z := uint64(row)*0x9e3779b97f4a7c15 + sequence<<56
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return int((z ^ z>>31) % uint64(n))
}

// newTopic creates a topic with settings of the form name=value.
func newTopic(ctx context.Context, store objstore.Store, assignments ...string) (*topic, error) {
	settings := manifest.DefaultSettings()
	for _, a := range assignments {
		var err error
		if settings, err = settings.With(a); err != nil {
			return nil, err
		}
	}
	t, err := manifest.Create(ctx, store, manifest.NewTopic{Name: "bench", Secret: [segments.SecretBytes]byte{1}, Settings: settings}, manifest.Env{})
	return &topic{t, store}, err
}

// through opens the topic through another store, which leads to the same objects.
func (t *topic) through(ctx context.Context, store objstore.Store) (*topic, error) {
	opened, err := manifest.Open(ctx, store, t.Name(), manifest.Env{})
	return &topic{opened, store}, err
}

// fill appends messages. It writes segments without an ingest, which would take longer.
func (t *topic) fill(ctx context.Context, all messages) error {
	m, err := t.Latest(ctx)
	if err != nil {
		return err
	}
	each := all.segmentRows
	if each == 0 {
		message := all.at(0)
		each = int(max(1, m.Settings.SegmentBytes/message.Bytes()))
	}
	job := t.NewJobID(m)
	e := manifest.Append{After: m.Last}
	e.Segments = make([]manifest.Segment, (all.rows+each-1)/each)
	after := m.Last
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(runtime.GOMAXPROCS(0))
	for n := range e.Segments {
		part := all
		part.first, part.rows = all.first+n*each, min(each, all.rows-n*each)
		r := segments.Range{After: after, Through: segments.At(0, int64(part.first+part.rows-1))}
		after = r.Through
		g.Go(func() (err error) {
			e.Segments[n], err = t.put(gctx, m, job, n, r, part)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return fmt.Errorf("fill: %w", err)
	}
	last := all.first + all.rows - 1
	e.Ledgers = []segments.Ledger{{First: int64(all.first), Last: int64(last), MaxPublish: all.at(last).PublishTime}}
	_, err = t.Commit(ctx, manifest.Change{Job: job, Edit: e})
	return err
}

// put writes one segment.
func (t *topic) put(ctx context.Context, m *manifest.Manifest, job manifest.JobID, n int, r segments.Range, part messages) (manifest.Segment, error) {
	settings := t.SegmentWriter(m.Settings, "bench")
	settings.IsOriginal = true
	w := segments.NewWriter(settings, t.Hasher())
	for row := part.first; row < part.first+part.rows; row++ {
		message := part.at(row)
		if err := w.Append(&message); err != nil {
			return manifest.Segment{}, err
		}
	}
	sealed, err := w.Seal(r)
	if err != nil {
		return manifest.Segment{}, err
	}
	object, index := manifest.SegmentKeys(job, manifest.ObjectName("", n), r.After)
	s := manifest.Segment{Range: r, Object: object, Index: index, Info: sealed.Info, RowBytes: w.Bytes()}
	if err := t.Put(ctx, s.Object, sealed.Data); err != nil {
		return manifest.Segment{}, err
	}
	return s, t.Put(ctx, s.Index, sealed.Index)
}

// noise are random bytes, of which all values are parts.
var noise = func() []byte {
	b := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b) // never fails
	return b
}()

func keyText(key int) []byte { return fmt.Appendf(nil, "key-%09d", key) }

// at returns the message of a row.
func (m messages) at(row int) segments.Message {
	off := draw(row, 2, len(noise)-m.valueBytes)
	value := noise[off : off+m.valueBytes : off+m.valueBytes]
	if m.valueOf != nil {
		value = m.valueOf(row)
	}
	return segments.Message{
		Position:    segments.At(0, int64(row)),
		BatchSize:   1,
		Key:         keyText(m.keyOf(row)),
		PublishTime: segments.MillisOf(time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)) + segments.Millis(row),
		Value:       value,
	}
}

func (t *topic) compact(ctx context.Context) error { return compact(ctx, t.Topic) }
