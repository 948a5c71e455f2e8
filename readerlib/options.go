package readerlib

import (
	"context"
	"math"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Options say what a reader reads. The zero value reads all retained original messages
// of the newest version.
type Options struct {
	View      View
	Isolation Isolation
	Version   Version
	Start     Start

	// HeadersOnly makes Messages and Next leave out Value and Properties, whose bytes are
	// not read then.
	HeadersOnly bool

	// Interval is the longest time between two checks of Follow for a new version. 0 is
	// DefaultInterval.
	Interval time.Duration
}

// DefaultInterval is the longest time between two checks of a follower. On AWS, one that
// nothing comes for costs about $0.35 a month with it, and $1.30 with a second.
const DefaultInterval = 10 * time.Second

func (o Options) columns() segments.Columns {
	if o.HeadersOnly {
		return segments.Headers
	}
	return segments.All
}

// View is the list of messages that a reader reads.
type View int

const (
	// Raw is every retained original message.
	Raw View = iota
	// Compacted is what compaction left through the horizon, and every message after it.
	Compacted
	// Latest is the state of the topic as a table: the message that Get returns for each
	// key, and nothing else. Open reads the headers of all messages after the horizon, and
	// keeps some 100 bytes for each key that they have. With order=event_time or fold=first it also reads
	// the headers of the others. With fold=partial it looks up each key that has a message after the
	// horizon, so compact a topic first if it has many of them. A reader of this view does not see
	// that a key was deleted after it was read; Reader.Watch, Changes and Table do.
	Latest
	// ByKey lists no messages. It is for readers that only call Get, GetMany or Winners. These work in every view, but
	// in this one, Open does not replay a deleted version: each call replays only its own keys.
	ByKey
)

// Isolation says which messages of transactions are visible. Aborted ones never are.
type Isolation int

const (
	// ReadCommitted ends before the first message of the first open transaction.
	ReadCommitted Isolation = iota
	// ReadUncommitted shows open transactions, and all messages after them.
	ReadUncommitted
)

// Version says which version of a topic is read. The zero value is the newest.
type Version struct {
	by      versionBy
	number  manifest.Version
	time    time.Time
	tag     string
	through segments.Position
}

type versionBy int

const (
	byNewest versionBy = iota
	byNumber
	byTime
	byTag
	byRecall
	byPrefix
)

// Newest is the newest version when the reader is opened. Only such a reader can
// Refresh.
func Newest() Version { return Version{} }

// Numbered is version n.
func Numbered(n manifest.Version) Version { return Version{by: byNumber, number: n} }

// AsOf is the version that was the newest at time t. If a collection has deleted it, Open replays it from the log, without
// the keys that were erased since. That reads the headers of all messages through t, and with fold=partial their values.
// It sorts them in temporary files, keeps a few bits of each in memory, and never writes to the store. If the
// answer would not be exact, the error is ErrUnknownState.
func AsOf(t time.Time) Version { return Version{by: byTime, time: t} }

// Recalled is version n, which is replayed as by AsOf if it was deleted, or if a key was erased since. Other readers get
// the rows of a reader r with Recalled(r.Snapshot().Version).
func Recalled(n manifest.Version) Version { return Version{by: byRecall, number: n} }

// FoldedThrough is what the messages up to a reader's Place fold to under today's settings, if nothing expires. The topic
// need not ever have had this state; for one that it had, use AsOf. It costs what a replay by AsOf costs.
func FoldedThrough(place segments.Position) Version { return Version{by: byPrefix, through: place} }

// Tagged is the version that has a tag when the reader is opened.
func Tagged(tag string) Version { return Version{by: byTag, tag: tag} }

func (v Version) load(ctx context.Context, t *manifest.Topic) (*manifest.Manifest, error) {
	switch v.by {
	case byNumber:
		return t.At(ctx, v.number)
	case byRecall:
		return loadUnerased(ctx, t, v.number)
	case byTime:
		return t.AsOf(ctx, v.time)
	case byTag:
		n, err := t.Tagged(ctx, v.tag)
		if err != nil {
			return nil, err
		}
		return t.At(ctx, n)
	}
	return t.Latest(ctx)
}

// Start is where a reader begins. The zero value is Earliest.
type Start struct {
	from startFrom
	pos  segments.Position
	time segments.Millis
	n    int
}

type startFrom int

const (
	fromEarliest startFrom = iota
	fromEnd
	fromAfter
	fromTime
	fromLast
)

// Earliest begins with the first message of the view.
func Earliest() Start { return Start{} }

// End begins after all messages of the view. Messages after an open transaction are not
// in the view yet, so they are read when it has ended.
func End() Start { return Start{from: fromEnd} }

// Last begins with the nth message from the end of the view, or with the first one if there are
// fewer. It is found from the end, so it costs little.
func Last(n int) Start {
	if n <= 0 {
		return End()
	}
	return Start{from: fromLast, n: n}
}

// At begins with the message at p, or with the next one if there is none at p. An entry
// without batch index begins with the first message of its batch.
func At(p segments.Position) Start { return Start{from: fromAfter, pos: before(p)} }

// After begins with the first message after p. An entry without batch index lies before
// the messages of its batch. p may lie beyond the end, or before a trim; Reader.Resume refuses both.
func After(p segments.Position) Start {
	if p.Before(segments.None) {
		p = segments.None
	}
	return Start{from: fromAfter, pos: p}
}

// Since begins with the first message that was published at t or later, and continues
// with all messages after it, whatever their times. If there is none, Refresh finds it in
// a later version.
func Since(t time.Time) Start {
	ms := segments.MillisOf(t)
	if ms.Time().Before(t) {
		ms++ // publish times are whole milliseconds
	}
	return Start{from: fromTime, time: ms}
}

// before is the last possible position before p.
func before(p segments.Position) segments.Position {
	switch {
	case !p.After(segments.At(0, 0)):
		return segments.None
	case p.Batch >= 0:
		p.Batch--
		return p
	case p.Entry > 0:
		return segments.At(p.Ledger, p.Entry-1).EndOfEntry()
	}
	return segments.At(p.Ledger-1, math.MaxInt64).EndOfEntry()
}

// endOf is the last position of an entry, or None for None.
func endOf(entry segments.Position) segments.Position {
	if entry.IsNone() {
		return entry
	}
	return entry.EndOfEntry()
}
