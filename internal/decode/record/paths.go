package record

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// Records reach a segment on one of two paths: many at once as a ColumnBatch, or one by one. The second is the definition, and takes
// whatever the first refuses.

// Reason says why records are read one by one. The zero value says nothing: an earlier one still holds.
type Reason string

// The reasons, as users see them.
const (
	// Of a topic or a job.
	RowLayout   Reason = "the topic has layout=rows"
	EachChecked Reason = "the job looks at each message"
	SegmentEnds Reason = "a segment ends among the rows"
	NewShape    Reason = "the first events of a table, a key or a set of columns are checked one by one"
	EventNulls  Reason = "an event table looks up the key of each null"

	// Of an input.
	NoBatches    Reason = "these records cannot be read in batches"
	FromPipe     Reason = "the input is a pipe"
	FirstRows    Reason = "the first 16 kB of each file are read one by one, and so is an unended last line"
	ComparedRows Reason = "the lines of a file that has changed are compared with those that were imported before"
	BeforeImages Reason = "the rows of AWS DMS may change their keys, or have deletes that delete-when does not cover"
	NoKey        Reason = "the table has no key"
	NotUTF8      Reason = "the text of the database is not in UTF-8"
	FewRows      Reason = "too few rows follow each other to be worth a batch"
	FirstCopied  Reason = "the first rows of a snapshot are read one by one"
	PartlyStored Reason = "an earlier import has stopped among these changes"
	CommitMarker Reason = "the marker that ends an import of several commits is no row"
	CheckedRows  Reason = "each row of the snapshot is compared with the topic, or with its erasures"

	// Of some rows.
	OddRow        Reason = "a row is bad, incomplete or has a warning"
	NoColumns     Reason = "the values are no objects, or their members do not fit into the same columns"
	LargeRows     Reason = "the rows are too large"
	OddKey        Reason = "a key is missing, null, binary, nested, or a number of more than 18 digits"
	OddMarker     Reason = "a column of delete-when needs a closer look"
	OddTime       Reason = "an event time is bad, or tells something new about its unit"
	InsideOfList  Reason = "an option names a member inside of a list"
	NewFinding    Reason = "the rows show something new about decimal marks or dropped columns"
	DroppedKey    Reason = "a key may be the value of a dropped column"
	OddEvent      Reason = "there is a heartbeat, a TRUNCATE, a change of a key, or the beginning or end of a snapshot"
	UnsentColumns Reason = "an event lacks columns that the database has not sent"
	KeyChange     Reason = "an update changes a key, or a table is truncated"
	OtherKey      Reason = "the changes were made under another key than the table has"
	Reinserted    Reason = "a key is inserted again, and the stream lacks its delete"
	WithSchema    Reason = "the events carry their schemas"
	OlderSchema   Reason = "the records have an older schema, and get the fields of the newest one"

	// Of a broker.
	OddMessage Reason = "a message is bad, empty, large or untimed, has a warning, or is an event that needs earlier rows"
	ShortRun   Reason = "too few messages of one schema follow each other before an unusual one, or before the end"

	// Of a single partition of Kafka, and of Pulsar.
	FirstOffsets  Reason = "the first new record of a partition is read alone, and so are those that the topic has"
	InTransaction Reason = "the records of a single partition belong to transactions"
	OffsetGap     Reason = "the offsets of a single partition have gaps"
	OtherIDs      Reason = "an entry of Pulsar needs more ids than it has, or the topic has passed some of them"
)

// Paths counts the records of each path. The zero value is ready to use. It is safe for concurrent use, and a nil one counts nothing.
type Paths struct {
	mu      sync.Mutex
	batched int64
	single  map[Reason]int64
}

// AddBatch counts the records of a batch.
func (p *Paths) AddBatch(records int) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.batched += int64(records)
}

// AddSingle counts records that were read one by one.
func (p *Paths) AddSingle(records int64, why Reason) {
	if p == nil || records == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.single == nil {
		p.single = make(map[Reason]int64)
	}
	p.single[why] += records
}

// PathCounts are the totals of Paths.
type PathCounts struct {
	InBatches int64  `json:"in_batches"`
	OneByOne  int64  `json:"one_by_one"`
	Reason    string `json:"reason,omitempty"` // of most records that were read one by one
}

// Counts returns the totals so far.
func (p *Paths) Counts() PathCounts {
	p.mu.Lock()
	defer p.mu.Unlock()
	counts, most := PathCounts{InBatches: p.batched}, int64(0)
	for _, why := range slices.Sorted(maps.Keys(p.single)) {
		counts.OneByOne += p.single[why]
		if p.single[why] > most {
			counts.Reason, most = string(why), p.single[why]
		}
	}
	return counts
}

// Add adds the totals of another import.
func (c *PathCounts) Add(other PathCounts) {
	if other.OneByOne > c.OneByOne {
		c.Reason = other.Reason
	}
	c.InBatches += other.InBatches
	c.OneByOne += other.OneByOne
}

// PathCounter counts the records of one input, on one goroutine. Call Flush at its end.
type PathCounter struct {
	*Paths
	why     Reason
	pending int64
}

// Because gives the reason for the next single records, unless it is empty.
func (r *PathCounter) Because(why Reason) {
	if why != "" && why != r.why {
		r.Flush()
		r.why = why
	}
}

// AddOne counts a single record.
func (r *PathCounter) AddOne() { r.pending++ }

// Flush adds the single records so far to the totals.
func (r *PathCounter) Flush() {
	r.AddSingle(r.pending, cmp.Or(r.why, NoBatches))
	r.pending = 0
}
