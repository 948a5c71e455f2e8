package manifest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Source is an input of which a topic has added records.
type Source struct {
	Name string `json:"name"`

	// Lines is the number of its first lines that were added. Of a log it is the next offset.
	Lines int64 `json:"lines"`

	// The first and the last of these lines. An input that differs there is another one.
	First Fingerprint `json:"first,omitzero"`
	Last  Fingerprint `json:"last,omitzero"`

	// Origin is the topic of Pulsar whose ledgers these are, if it is known. Of lines it has their checksum.
	Origin string `json:"origin,omitempty"`

	// Changed is the ctime of a file whose state this is, in nanoseconds; 0: unknown.
	Changed uint64 `json:"changed,string,omitempty"`

	// GoneSince is when a file whose state this is was first found to be gone, or zero.
	GoneSince time.Time `json:"gone_since,omitzero"`

	// Erasures says how many Lines the source had at the erasures of its topic. It is optional: without it, all lines count as older.
	Erasures string `json:"erasures,omitempty"`

	Log *Log `json:"log,omitempty"` // nil if its lines are not offsets
}

// Fingerprint has a short digest of a line of a source.
type Fingerprint struct {
	Line   int64  `json:"line"`
	Digest uint64 `json:"digest,string"`
}

// Log is what a topic knows of a source that is a partition of Kafka.
type Log struct {
	ID        string               `json:"id,omitempty"`        // of the topic in Kafka; empty: unknown
	Partition string               `json:"partition,omitempty"` // as in "orders-0"; empty: unknown
	Epoch     segments.Null[int32] `json:"epoch"`               // leader epoch in which Lines was the next offset
	Ledger    int64                `json:"ledger"`              // the last one that was opened for it; its entries are offsets

	// Partitions is how many the topic of Kafka had at the last import, or 0 if that is unknown.
	Partitions int `json:"partitions,omitempty"`

	// ReadAt is when the next offset was last the end of the log, or zero if that is unknown.
	ReadAt time.Time `json:"read_at,omitzero"`

	// Missing are the offsets that no input had when their turn came, in order.
	Missing []Offsets `json:"missing,omitempty"`

	// Open are the transactions without an end so far, one for a producer, in order.
	Open []OpenLog `json:"open,omitempty"`
}

// Offsets are those from First on, below End.
type Offsets struct {
	First int64 `json:"first"`
	End   int64 `json:"end"`
}

func (o Offsets) String() string { return fmt.Sprintf("%d to %d", o.First, o.End-1) }

// OpenLog is an open transaction of a log.
type OpenLog struct {
	Producer uint64 `json:"producer,string"`
	Epoch    int32  `json:"epoch"` // of the producer
	First    int64  `json:"first"` // offset of its first message
}

// maxMissing is how many gaps a source remembers. Those that are next to each other become one when
// there are more.
const maxMissing = 100

// Lacks adds offsets behind all others that are missing.
func (l *Log) Lacks(o Offsets) {
	l.Missing = append(slices.Clone(l.Missing), o)
	if n := len(l.Missing); n > maxMissing {
		l.Missing[1].First = l.Missing[0].First
		l.Missing = l.Missing[1:]
	}
}

// Begin is the offset at which the next input should begin: the next one, or that of the first message
// of an open transaction. Then the input shows how all open transactions have ended.
func (s Source) Begin() int64 {
	begin := s.Lines
	if s.Log != nil {
		for _, o := range s.Log.Open {
			begin = min(begin, o.First)
		}
	}
	return begin
}

// These begin the Origin of a source whose checksum is not made of the digests that fingerprints have.
const (
	MemberSumMark = "members " // of the members of its rows, without their JSON
	ValueSumMark  = "values "  // of another hash of their JSON
	TimedSumMark  = "timed "   // of their members and their event times
)

func (s Source) hasNewerSum() bool {
	return strings.HasPrefix(s.Origin, MemberSumMark) || strings.HasPrefix(s.Origin, ValueSumMark)
}

// sourceSums is named once a source has had such a checksum. An import that ignored it could take a changed file for the counted one.
var sourceSums = feature{name: "source_sums", need: byWriters}

func (s Source) hasTimedSum() bool { return strings.HasPrefix(s.Origin, TimedSumMark) }

// timedSums is the same for TimedSumMark.
var timedSums = feature{name: "timed_sums", need: byWriters}

// An alias reserves its name, and stands for another source. Its Origin has aliasMark and what it stands for.
const aliasMark = "alias:"

// ErrReserved says that two imports have given one input different names at the same time. The one that gets it must begin
// again. It is an ErrConflict.
var ErrReserved = fmt.Errorf("%w: another import has just begun the same input under another name", ErrConflict)

// Alias returns a source that reserves a name for a target. An append conflicts with ErrReserved if it would replace
// an alias with anything else, or anything else with an alias.
func Alias(name, target string) Source { return Source{Name: name, Origin: aliasMark + target} }

// Target returns what an alias stands for, or "" if s is no alias.
func (s Source) Target() string {
	if target, isAlias := strings.CutPrefix(s.Origin, aliasMark); isAlias {
		return target
	}
	return ""
}

// replaces reports whether s is a later state of a source. Its count never goes back.
func (s Source) replaces(known Source) bool {
	if known.Lines != s.Lines || known.Log == nil {
		return known.Lines <= s.Lines
	}
	hasGrown := s.Log != nil && s.Log.Partitions > known.Log.Partitions && s.readAt().Equal(known.readAt())
	return hasGrown || known.readAt().Before(s.readAt())
}

func (s Source) readAt() time.Time {
	if s.Log == nil {
		return time.Time{}
	}
	return s.Log.ReadAt
}

func (s Source) key() key      { return nameKey(s.Name) }
func (s Source) sum() Totals   { return Totals{Items: 1} }
func (s Source) check() error  { return nil }
func (s Source) names() string { return "" }
