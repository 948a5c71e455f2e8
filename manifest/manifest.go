package manifest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// Version numbers the versions of a topic: 0, 1, 2 ... It is text in JSON.
type Version uint64

// All ids are ULIDs in text form. A CommitID belongs to one change of a topic, also if it is
// tried again. A JobID is the name of the folder of all that one run writes.
type (
	TopicID  string
	JobID    string
	CommitID string
)

// Manifest describes one version of a topic completely. It never changes: an Edit makes the
// next version from it.
type Manifest struct {
	Topic   TopicID  `json:"topic"`
	Name    string   `json:"name"`
	Version Version  `json:"version,string"`
	Commit  CommitID `json:"commit"`
	Parent  CommitID `json:"parent,omitempty"` // Commit of the version before
	Kind    string   `json:"kind"`             // of the edit that made it
	Job     JobID    `json:"job,omitempty"`

	// Time is when the version was committed, by the writer's clock. It is never before that
	// of the parent, so that versions can be found by time.
	Time time.Time `json:"time"`

	// Recent lists the commit ids of the last versions, with this one at the end. Writers find
	// out by it whether they have committed, even if their version was collected.
	Recent []CommitID `json:"recent"`

	Settings Settings `json:"settings"`

	// Last is the last entry of any kind. MaxRead is the entry before the first message of the
	// first open transaction, or Last if none is open. Horizon is the last entry that is
	// folded. RetainedAfter is the last entry whose original was trimmed, and FirstRetained the
	// first entry after it. They are None until there is such an entry.
	//
	//	RetainedAfter <= Horizon <= MaxRead <= Last
	Last          segments.Position `json:"last"`
	MaxRead       segments.Position `json:"max_read"`
	Horizon       segments.Position `json:"horizon"`
	RetainedAfter segments.Position `json:"retained_after"`
	FirstRetained segments.Position `json:"first_retained"`

	// RolledUp is the last entry of the originals that compactions do not look at any more. Those
	// after it may be rolled up with later ones when these are folded.
	RolledUp segments.Position `json:"rolled_up"`

	// CompactedAt is when the last compaction was committed, or zero.
	CompactedAt time.Time `json:"compacted_at,omitzero"`

	// Report is that of the compaction or the rebuild that made this version.
	Report *Report `json:"report,omitempty"`

	// Plans lists the last jobs whose saved plans were committed. It may lack some.
	Plans []JobID `json:"plans,omitempty"`

	// ValuesSince is the publish time since which no value has expired: the compacted view may lack
	// the last messages of keys that are older.
	ValuesSince segments.Millis `json:"values_since,omitempty"`

	// Expiry is optional; see ExpiredRows.
	Expiry Expiry `json:"expiry,omitzero"`

	// TombstoneExpiry is set by a compaction in which something has expired.
	TombstoneExpiry TombstoneExpiry `json:"tombstone_expiry,omitzero"`

	// EventOrdered says that a compaction may have ordered messages by event time. Then the
	// message of a key need not be its last.
	EventOrdered bool `json:"event_ordered,omitempty"`

	// EventNanos says that an append had event times that are finer than a millisecond.
	EventNanos bool `json:"event_nanos,omitempty"`

	// ColumnChecksums is zero in topics that were created with layout=rows, or by releases up to 0.4.0.
	ColumnChecksums ColumnChecksums `json:"column_checksums,omitempty"`

	// Folds lists the folds other than FoldLast that compactions may have used.
	Folds []Fold `json:"folds,omitempty"`

	// Folded is zero while the topic has only had the default fold and order.
	Folded Folded `json:"folded,omitzero"`

	// Unfolded says that rows were compacted under fold=all, and that no rebuild has folded them by key since.
	Unfolded bool `json:"unfolded,omitempty"`

	// Schema has the columns that were inferred for tables of the topic. They only widen.
	Schema string `json:"schema,omitempty"`

	Locators []Locator `json:"locators,omitempty"`

	// Quarantined lists the segments that could not be read. They hold the horizon.
	Quarantined []Quarantined `json:"quarantined,omitempty"`

	// Doubts are the reasons why the topic may differ from its source, oldest first.
	Doubts []Doubt `json:"doubts,omitempty"`

	Audits []Audit `json:"audits,omitempty"`

	// LatentGaps are flaws in the log that matter only to uses that the topic does not have yet.
	LatentGaps LatentGaps `json:"latent_gaps,omitempty"`

	// Jobs below MinJob may not commit any more. A collection has deleted what those below
	// Swept had left without a commit. Of the versions below ExpiredBefore only tagged and
	// pinned ones are kept.
	MinJob        JobID   `json:"min_job,omitempty"`
	Swept         JobID   `json:"swept,omitempty"`
	ExpiredBefore Version `json:"expired_before,string"`

	// ErasedIn is the last version that an Erase has made, or 0.
	ErasedIn Version `json:"erased_in,string,omitempty"`

	// EditedIn is the last version in which a person has changed the rows of a topic that a sync may fill, or 0 if all rows were compared with
	// the source since. It is optional: releases up to 0.5.0 neither set nor clear it.
	EditedIn Version `json:"edited_in,string,omitempty"`

	StreamTimes StreamTimes `json:"stream_times,omitzero"`

	// ResyncedAs lists the folds and orders under which resyncs have added differences.
	ResyncedAs []string `json:"resynced_as,omitempty"`

	// RebuiltIn is the last version that a Rebuild has made, or 0.
	RebuiltIn Version `json:"rebuilt_in,string,omitempty"`

	// LastLog is the name of the source that has added offsets last, or empty.
	LastLog string `json:"last_log,omitempty"`

	// Deprecated: see DeleteEvent.
	LastDelete DeleteEvent `json:"last_delete,omitzero"`

	// Merged are the sources that have all partitions of a topic of Kafka or Pulsar. The one that was committed last is at the end.
	Merged []Merged `json:"merged,omitempty"`

	// The cursor of the database table that fills the topic is one of these, or there is none. The method Database answers for both.
	Postgres       *Postgres `json:"postgres,omitempty"`
	DatabaseCursor *Database `json:"database,omitempty"`

	// Points are the entries from the horizon on at which tables may be published, in order (see points.go).
	Points []Point `json:"points,omitempty"`

	Backfill Backfill `json:"backfill,omitzero"`

	// History is set in a topic that has or had a history, and Origin in that history (see history.go).
	History History `json:"history,omitzero"`
	Origin  Origin  `json:"origin,omitzero"`

	// Notice is the number of the notice that tells runs of the topic, or 0 if there is nothing
	// to compact (see notice.go).
	Notice Version `json:"notice,string,omitempty"`

	// Upgraded says that release 0.1.0 has created the topic. Its keys of Debezium are spelled as in
	// their events, and its sources may have nothing but a count.
	Upgraded bool `json:"upgraded,omitempty"`

	// Deleted says that this is the last version of a deleted topic.
	Deleted bool `json:"deleted,omitempty"`

	// What grows with the topic are lists, of which the methods read only what is asked for.
	// Originals cover all from RetainedAfter, or an entry before it, to Last. Compacted segments
	// cover all to Horizon. Both are in order and without gaps. There are all ledgers that the
	// topic ever had.
	lists lists
	nodes *nodes
	want  func(Totals) bool // of segments; nil: all

	required required // as it was read, and what edits have required since; see usedFeatures
	unknown  unknown  // members of a newer program

	replayed *columnState // only in the result of Replayed

	firstParts []node // of a version of the first layout
}

// lists are the lists of a manifest.
type lists struct {
	Originals    list[Segment]  `json:"originals,omitzero"`
	Compacted    list[Segment]  `json:"compacted,omitzero"`
	Ledgers      list[ledger]   `json:"ledgers,omitzero"`
	Producers    list[Producer] `json:"producers,omitzero"`
	Sources      list[Source]   `json:"sources,omitzero"`
	Transactions list[interval] `json:"transactions,omitzero"`
	Aborts       list[abort]    `json:"aborts,omitzero"` // of the retained originals
	Erasures     list[Erasure]  `json:"erasures,omitzero"`

	SortedSources list[sortedSource] `json:"sortedsources,omitzero"`

	BaseTier list[Segment] `json:"base,omitzero"`
	BaseInfo *Base         `json:"base_info,omitempty"`
}

// Originals yields the originals that have a part of r, in order. They are shared: a caller
// must not change them.
func (m *Manifest) Originals(ctx context.Context, r segments.Range) iter.Seq2[*Segment, error] {
	return m.overlapping(ctx, m.lists.Originals, r)
}

// Compacted yields the compacted segments that have a part of r, in order. They are shared: a
// caller must not change them.
func (m *Manifest) Compacted(ctx context.Context, r segments.Range) iter.Seq2[*Segment, error] {
	return m.overlapping(ctx, m.lists.Compacted, r)
}

// OriginalsBackward yields all originals, the newest first, as Originals does.
//
//go:noinline // or each caller compiles the whole iterator again
func (m *Manifest) OriginalsBackward(ctx context.Context) iter.Seq2[*Segment, error] {
	return scanBackward(ctx, m.nodes, m.lists.Originals)
}

// CompactedBackward yields all compacted segments, the newest first, as Compacted does.
//
//go:noinline // or each caller compiles the whole iterator again
func (m *Manifest) CompactedBackward(ctx context.Context) iter.Seq2[*Segment, error] {
	return scanBackward(ctx, m.nodes, m.lists.Compacted)
}

// All is the range of all entries that a topic can have.
var All = segments.Range{After: segments.None, Through: segments.At(math.MaxInt64, math.MaxInt64)}

//go:noinline // or each caller compiles the whole iterator again
func (m *Manifest) overlapping(ctx context.Context, l list[Segment], r segments.Range) iter.Seq2[*Segment, error] {
	return func(yield func(*Segment, error) bool) {
		if r.IsEmpty() {
			return
		}
		for s, err := range scanList(ctx, m.nodes, l, positionKey(r.After), positionKey(r.Through), m.want) {
			if err != nil {
				yield(nil, fmt.Errorf("read version %d of topic %q: %w", m.Version, m.Name, err))
				return
			}
			if s.Range.Through.After(r.After) && !yield(s, nil) {
				return
			}
		}
	}
}

// LatestPublish returns the latest publish time that a message can have at now, by a producer
// whose clock is up to an hour ahead. A later one is a mistake, as by microseconds that were taken
// for milliseconds, and tells nothing about the age of the message. So such a message is never too
// young to be compacted or trimmed, or it would hold the topic until that day.
func (m *Manifest) LatestPublish(now time.Time) segments.Millis {
	if m.Time.After(now) {
		now = m.Time // this machine's own clock may be behind
	}
	return segments.MillisOf(now.Add(time.Hour))
}

// PublishedSince returns m without the segments whose messages are all older than a time. To find
// the others, it reads only the parts of the lists that have some. Only its methods Originals and
// Compacted are different.
func (m *Manifest) PublishedSince(t segments.Millis) *Manifest {
	some := *m
	some.want = func(sum Totals) bool { return sum.MaxPublish.Valid && sum.MaxPublish.V >= t }
	return &some
}

// Collect returns the segments of a sequence, or its error.
func Collect(list iter.Seq2[*Segment, error]) (all []*Segment, err error) {
	for s, err := range list {
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// OriginalTotals adds up the originals, and CompactedTotals the compacted segments. They read
// nothing.
func (m *Manifest) OriginalTotals() Totals { return sumOf(m.lists.Originals) }

// CompactedTotals adds up the compacted segments.
func (m *Manifest) CompactedTotals() Totals { return sumOf(m.lists.Compacted) }

// Ledgers yields the ledgers from number first on, in order, also those that were trimmed.
//
//go:noinline // or each caller compiles the whole iterator again
func (m *Manifest) Ledgers(ctx context.Context, first int64) iter.Seq2[segments.Ledger, error] {
	return func(yield func(segments.Ledger, error) bool) {
		for l, err := range scanList(ctx, m.nodes, m.lists.Ledgers, ledgerKey(max(first, 0)), endKey, nil) {
			if err != nil {
				yield(segments.Ledger{}, err)
				return
			}
			if l.Ledger >= first && !yield(segments.Ledger(*l), nil) {
				return
			}
		}
	}
}

// Producer returns what is known of a producer, or false if nothing is.
func (m *Manifest) Producer(ctx context.Context, name string) (Producer, bool, error) {
	return getItem(ctx, m.nodes, m.lists.Producers, nameKey(name))
}

// Producers is the number of known producers. Some may have expired.
func (m *Manifest) Producers() int64 { return sumOf(m.lists.Producers).Items }

// Transactions returns what the topic knows around a transaction: the interval that has it, or
// the last one before it, and the first one after it, as far as they are of its coordinator.
func (m *Manifest) Transactions(ctx context.Context, id segments.TxnID) (around []txnfilter.Interval, err error) {
	if hasNoItems(m.lists.Transactions) {
		return nil, nil
	}
	near, next, err := itemAt(ctx, m.nodes, m.lists.Transactions, txnKey(id), endKey)
	if err != nil {
		return nil, err
	}
	if near.First.Most == id.Most {
		around = append(around, txnfilter.Interval(near))
	}
	if next.before(txnEnd(segments.TxnID{Most: id.Most, Least: math.MaxUint64})) {
		after, _, err := getItem(ctx, m.nodes, m.lists.Transactions, next)
		return append(around, txnfilter.Interval(after)), err
	}
	return around, nil
}

// OpenThrough returns the open transactions of a coordinator, from first to that with sequence
// last. There may be one before first, too.
func (m *Manifest) OpenThrough(ctx context.Context, first segments.TxnID, last uint64) ([]txnfilter.Interval, error) {
	return m.open(ctx, txnKey(first), txnEnd(segments.TxnID{Most: first.Most, Least: last}))
}

// OpenTransactions returns all open transactions, in order of their first messages.
func (m *Manifest) OpenTransactions(ctx context.Context) ([]segments.TxnID, error) {
	open, err := m.open(ctx, key{}, endKey)
	slices.SortFunc(open, func(a, b txnfilter.Interval) int { return a.Open.At.Compare(b.Open.At) })
	ids := make([]segments.TxnID, len(open))
	for i, t := range open {
		ids[i] = t.First
	}
	return ids, err
}

func (m *Manifest) open(ctx context.Context, from, to key) (open []txnfilter.Interval, err error) {
	for v, err := range scanList(ctx, m.nodes, m.lists.Transactions, from, to, Totals.hasTxns) {
		if err != nil {
			return nil, err
		}
		open = append(open, txnfilter.Interval(*v))
	}
	return open, nil
}

// AbortedOf returns the aborted transactions that a retained original has messages of, and maybe
// others. If it has none of any transaction, nothing is read.
func (m *Manifest) AbortedOf(ctx context.Context, original *Segment) (txnfilter.IDs, error) {
	if original.Info.Counts.InTxn == 0 {
		return nil, nil
	}
	return m.Aborted(ctx, original.Range)
}

// Aborted returns the aborted transactions that have messages in a range of the retained
// originals, and maybe others.
func (m *Manifest) Aborted(ctx context.Context, r segments.Range) (txnfilter.IDs, error) {
	ids := make(txnfilter.IDs)
	begins := func(sum Totals) bool { return sum.TxnsAfter.V.Before(r.Through) }
	for a, err := range scanList(ctx, m.nodes, m.lists.Aborts, positionKey(r.After), endKey, begins) {
		if err != nil {
			return nil, fmt.Errorf("read transactions of version %d of topic %q: %w", m.Version, m.Name, err)
		}
		ids.Add(txnfilter.Abort(*a))
	}
	return ids, nil
}

// Columns returns the columns of the setting schema, and, if that allows others, those that were inferred
// from JSON until now. TableColumns adds the types that inputs have declared.
func (m *Manifest) Columns() (columns.Schema, error) {
	var s, inferred columns.Schema
	var err error
	if m.Settings.Schema != "" {
		s, err = columns.Parse(m.Settings.Schema)
	}
	if err == nil && m.Schema != "" {
		inferred, err = columns.ParseInferred(m.Schema)
	}
	if m.HasOffsets() {
		s = s.WithOffsets()
	}
	if !s.CanWiden() {
		return s.WithKey(), err
	}
	return s.Join(&inferred), err
}

// Totals adds up items of a list. What an item does not have counts as 0.
type Totals struct {
	Items         int64           `json:"items"` // segments without rows do not count
	Counts        segments.Counts `json:"counts,omitzero"`
	Live          int64           `json:"live,omitempty"` // rows that the compacted view still shows
	Bytes         int64           `json:"bytes,omitempty"`
	LiveBytes     int64           `json:"live_bytes,omitempty"` // about those of the live rows
	IndexBytes    int64           `json:"index_bytes,omitempty"`
	DeletionBytes int64           `json:"deletion_bytes,omitempty"`
	InColumns     int64           `json:"in_columns,omitempty"` // segments with layout=columns

	// The publish times of the rows, and when the oldest live tombstones were compacted first.
	MinPublish segments.Null[segments.Millis] `json:"min_publish,omitzero"`
	MaxPublish segments.Null[segments.Millis] `json:"max_publish,omitzero"`
	Tombstones time.Time                      `json:"tombstones,omitzero"`

	Used segments.Millis `json:"used,omitempty"` // when the last one with a name was used

	// TxnsAfter is the entry before the first message of open or aborted transactions.
	TxnsAfter segments.Null[segments.Position] `json:"txns_after,omitzero"`
}

func (t *Totals) add(u Totals) {
	t.Items += u.Items
	t.Counts.Add(u.Counts)
	t.Live += u.Live
	t.Bytes += u.Bytes
	t.LiveBytes += u.LiveBytes
	t.IndexBytes += u.IndexBytes
	t.DeletionBytes += u.DeletionBytes
	t.InColumns += u.InColumns
	if u.MinPublish.Valid && (!t.MinPublish.Valid || u.MinPublish.V < t.MinPublish.V) {
		t.MinPublish = u.MinPublish
	}
	if u.MaxPublish.Valid && (!t.MaxPublish.Valid || u.MaxPublish.V > t.MaxPublish.V) {
		t.MaxPublish = u.MaxPublish
	}
	if !u.Tombstones.IsZero() && (t.Tombstones.IsZero() || u.Tombstones.Before(t.Tombstones)) {
		t.Tombstones = u.Tombstones
	}
	t.Used = max(t.Used, u.Used)
	if u.hasTxns() && (!t.hasTxns() || u.TxnsAfter.V.Before(t.TxnsAfter.V)) {
		t.TxnsAfter = u.TxnsAfter
	}
}

func (t Totals) hasTxns() bool { return t.TxnsAfter.Valid }

// Segment is a segment of a version. Object and Index are keys below the topic's folder, so a
// manifest can't name objects of another topic. A range without rows is a Segment without
// objects.
type Segment struct {
	Range  segments.Range `json:"range"` // the entries that it covers, with and without rows
	Object string         `json:"object,omitempty"`
	Index  string         `json:"index,omitempty"`
	Info   segments.Info  `json:"info"`

	// RowBytes is the size of its rows before compression, which Settings.SegmentBytes limits.
	RowBytes int64 `json:"row_bytes,omitempty"`

	// The fields below are those of compacted segments. Moved says that the objects are those
	// of an original, which may be trimmed since. Then Deletions also has the rows that no
	// view of the compacted segment shows, such as markers. The retention of tombstones counts
	// from CompactedAt, when they were first compacted.
	Moved          bool            `json:"moved,omitempty"`
	Deletions      *DeletionVector `json:"deletions,omitempty"`
	LiveTombstones int64           `json:"live_tombstones,omitempty"`
	CompactedAt    time.Time       `json:"compacted_at,omitzero"`
	LiveIndex      *LiveIndex      `json:"live_index,omitempty"`
}

func (s Segment) key() key { return positionKey(s.Range.After) }

func (s Segment) sum() Totals {
	if s.Object == "" {
		return Totals{}
	}
	t := Totals{
		Items: 1, Counts: s.Info.Counts, Live: s.LiveRows(), Bytes: s.Info.Bytes, IndexBytes: s.Info.Index.Bytes,
		MinPublish: segments.Some(s.Info.MinPublish), MaxPublish: segments.Some(s.Info.MaxPublish),
	}
	t.LiveBytes = int64(float64(t.Bytes) * float64(t.Live) / float64(t.Counts.Rows()))
	if s.Deletions != nil {
		t.DeletionBytes = s.Deletions.Bytes
	}
	if s.LiveIndex != nil {
		t.IndexBytes += s.LiveIndex.Info.Bytes + s.LiveIndex.Info.FilterBytes
	}
	if s.Info.Layout == segments.LayoutColumns {
		t.InColumns = 1
		t.IndexBytes += s.Info.Index.FilterBytes // most of such an index; the stored sums of earlier releases lack it
	}
	if s.LiveTombstones > 0 {
		t.Tombstones = s.CompactedAt
	}
	return t
}

func (s Segment) names() string {
	names := s.Object
	if s.Deletions != nil {
		names += " " + s.Deletions.Object
	}
	if s.LiveIndex != nil {
		names += " " + s.LiveIndex.Object
	}
	return names
}

// LiveRows is the number of rows that the compacted view still shows.
func (s *Segment) LiveRows() int64 {
	if s.Deletions == nil {
		return s.Info.Counts.Rows()
	}
	return s.Info.Counts.Rows() - s.Deletions.Rows
}

// DeletionVector is a bitmap of row numbers (Roaring, portable format). A small one lies in the
// manifest, and any other is an object.
type DeletionVector struct {
	Rows   int64  `json:"rows"`
	Inline []byte `json:"inline,omitempty"`

	Object string `json:"object,omitempty"`
	Bytes  int64  `json:"bytes,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
}

// Equal reports whether two segments have the same deletion vector, or none.
func (d *DeletionVector) Equal(other *DeletionVector) bool {
	if d == nil || other == nil {
		return d == other
	}
	return d.Object == other.Object && bytes.Equal(d.Inline, other.Inline)
}

// ledger is a ledger as an item of a list.
type ledger segments.Ledger

func ledgerKey(number int64) key { return keyOf(uint64(number), 0) }

func (l ledger) key() key      { return ledgerKey(l.Ledger) }
func (l ledger) sum() Totals   { return Totals{Items: 1} }
func (l ledger) check() error  { return nil }
func (l ledger) names() string { return "" }

// interval is a txnfilter.Interval as an item of a list. None is ever forgotten, since a late
// message would open its transaction again.
type interval txnfilter.Interval

func txnKey(id segments.TxnID) key { return keyOf(id.Most, id.Least) }

// txnEnd is above the keys of all transactions through id.
func txnEnd(id segments.TxnID) key { return txnKey(id).next() }

// highestTransaction is the feature of a topic that has had the highest id, which release 0.2.0
// takes for the end of the list.
var highestTransaction = feature{name: "highest_transaction", need: byWriters}

func (v interval) key() key      { return txnKey(v.First) }
func (v interval) check() error  { return txnfilter.Interval(v).Check() }
func (v interval) names() string { return "" }

func (v interval) sum() Totals {
	if v.Open == nil {
		return Totals{Items: 1}
	}
	return Totals{Items: 1, TxnsAfter: segments.Some(v.Open.Before)}
}

// abort is a txnfilter.Abort as an item of a list. It is forgotten when its marker is trimmed.
type abort txnfilter.Abort

func (a abort) key() key      { return positionKey(a.At) }
func (a abort) sum() Totals   { return Totals{Items: 1, TxnsAfter: segments.Some(a.Before)} }
func (a abort) check() error  { return nil }
func (a abort) names() string { return "" }

// Producer is what is known of a producer.
type Producer struct {
	Name   string  `json:"name"`
	Epochs []Epoch `json:"epochs"` // in order
}

// Epoch is a producer in one epoch. All messages up to Sequence are duplicates.
type Epoch struct {
	Epoch    int32             `json:"epoch"`
	Sequence int64             `json:"sequence,string"`
	Position segments.Position `json:"position"` // of its last added row
	Added    segments.Millis   `json:"added"`    // when that was, by the clock of the ingest
}

// Added is when the producer added its last row.
func (p Producer) Added() (last segments.Millis) {
	for _, e := range p.Epochs {
		last = max(last, e.Added)
	}
	return last
}

func (p Producer) key() key      { return nameKey(p.Name) }
func (p Producer) sum() Totals   { return Totals{Items: 1, Used: p.Added()} }
func (p Producer) names() string { return "" }

func (p Producer) check() error {
	if len(p.Epochs) == 0 || !slices.IsSortedFunc(p.Epochs, func(a, b Epoch) int { return cmp.Compare(a.Epoch, b.Epoch) }) {
		return fmt.Errorf("the epochs of producer %q are out of order", p.Name)
	}
	return nil
}

// Report says what a compaction has done with the rows of its originals, and which rows of
// older compacted segments it has deleted.
type Report struct {
	Rows  RowAccount   `json:"rows"`
	Older OlderAccount `json:"older"`
}

// RowAccount counts the rows of originals.
//
//	In = Kept + Superseded + Deleted + Aborted + Markers + Expired + KeylessDropped.
type RowAccount struct {
	In             int64 `json:"in"`
	Kept           int64 `json:"kept"`
	Superseded     int64 `json:"superseded"`
	Deleted        int64 `json:"deleted"`
	Aborted        int64 `json:"aborted"`
	Markers        int64 `json:"markers"`
	Expired        int64 `json:"expired"`
	KeylessDropped int64 `json:"keyless_dropped"`
}

// OlderAccount counts deleted rows of older compacted segments.
type OlderAccount struct {
	Superseded int64 `json:"superseded"`
	Deleted    int64 `json:"deleted"`
	Expired    int64 `json:"expired"`
}
