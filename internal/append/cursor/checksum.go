package cursor

import (
	"context"
	"encoding/json/v2"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// checksum is what a source knows of its lines. It is stored as JSON in Source.Origin. Release 0.2.0 keeps
// that member until it counts more lines itself, so a checksum is never out of date.
type checksum struct {
	Sum     uint64   `json:"sum,string"`
	Unended *unended `json:"unended,omitempty"` // the last line, if it may grow
	HasBad  bool     `json:"has_bad,omitzero"`  // some lines are bad records
	pieces

	kind record.SumKind
	// Before is the sum without the last line. With record.SumOfTexts it is left out, since the fingerprint of that line tells as much.
	Before uint64 `json:"before,string,omitzero"`
}

// defaultKind returns the kind of checksum with which a new source of a topic begins. It depends on no setting, nor on whether the rows
// come as batches. records can be nil.
func defaultKind(m *manifest.Manifest, records *format.Reader) record.SumKind {
	if m.ColumnChecksums != "" && records != nil {
		return records.CheapestSum()
	}
	return record.SumOfTexts
}

// firstSummer returns how a source begins its checksum. A resync must make the same checksum of the same file, so it follows the one that
// the source has in resyncOf, which can be nil.
func firstSummer(ctx context.Context, m, resyncOf *manifest.Manifest, name string, records *format.Reader) (summer, error) {
	if resyncOf != nil {
		source, _, err := resyncOf.Source(ctx, name)
		if err != nil {
			return summer{}, err
		}
		if known := checksumOf(&source); known != nil {
			return known.summer(), nil
		}
	}
	return summer{kind: defaultKind(m, records)}, nil
}

// summer returns what computes the checksum from the first line on.
func (c *checksum) summer() summer { return summer{kind: c.kind, pieces: c.pieces} }

// sumMarks has what stands before the JSON of each kind.
var sumMarks = [record.SumKinds]string{
	record.SumOfMembers: manifest.MemberSumMark, record.SumOfValues: manifest.ValueSumMark, record.SumOfTimedMembers: manifest.TimedSumMark,
}

// checksumOf returns the checksum of a source, or nil.
func checksumOf(s *manifest.Source) (c *checksum) {
	for kind, mark := range sumMarks {
		text, isMarked := strings.CutPrefix(s.Origin, mark)
		if isMarked && json.Unmarshal([]byte(text), &c) == nil && c != nil {
			c.kind = record.SumKind(kind)
			return c
		}
	}
	return nil
}

// newChecksum returns the checksum of some lines, which have had the sum before without the last.
func newChecksum(kind record.SumKind, sum, before uint64) checksum {
	if kind == record.SumOfTexts {
		before = 0
	}
	return checksum{Sum: sum, Before: before, kind: kind}
}

// text returns the checksum as a source stores it.
func (c checksum) text() string {
	text, _ := json.Marshal(c) // which has only numbers
	return sumMarks[c.kind] + string(text)
}

// runningSums has the checksum through each record since the last commit, and through the two before. Another run can commit through
// any of them.
type runningSums []sumRun

// sumRun has the sums through some lines, which increase. There is at least one.
type sumRun struct {
	lines []int64
	sums  []uint64
}

// add adds a record with a digest, and returns the sum through it.
func (s *runningSums) add(by *summer, rec *appender.Record, digest uint64) uint64 {
	const runLines = 1024
	sum := by.with(s.last().Digest, rec, digest)
	if n := len(*s); n == 0 || len((*s)[n-1].lines) == cap((*s)[n-1].lines) {
		*s = append(*s, sumRun{make([]int64, 0, runLines), make([]uint64, 0, runLines)})
	}
	run := &(*s)[len(*s)-1]
	run.lines, run.sums = append(run.lines, rec.Line), append(run.sums, sum)
	return sum
}

// addBatch is add for the records of a batch, whose messages have no other headers than their digests cover. It keeps b.Lines, and
// takes b.Digests over.
func (s *runningSums) addBatch(by *summer, b *record.ColumnBatch) {
	sum, sums := s.last().Digest, b.Digests
	for i, line := range b.Lines {
		sum = by.withLine(sum, line, sums[i])
		sums[i] = sum
	}
	*s, b.Digests = append(*s, sumRun{slices.Clip(b.Lines), sums}), nil
}

func mixLine(kind record.SumKind, before uint64, line int64, digest uint64) uint64 {
	if kind != record.SumOfTexts { // no row waits for the one before
		return before + record.Mix(uint64(line), digest)
	}
	return record.Mix(record.Mix(before, uint64(line)), digest)
}

// sumWith returns the sum through a record at a line, from the sum before it.
func sumWith(kind record.SumKind, before uint64, line int64, rec *appender.Record, digest uint64) uint64 {
	sum := mixLine(kind, before, line, digest)
	if rec.Mark.Valid || rec.Batch {
		sum = record.Mix(sum, rec.Mark.V)
	}
	for i := range rec.Messages {
		sum = mixHeaders(sum, &rec.Messages[i])
	}
	return sum
}

// through returns the last record up to a line, with the sum through it.
func (s runningSums) through(line int64) manifest.Fingerprint {
	for _, run := range slices.Backward(s) {
		if run.lines[0] > line {
			continue
		}
		i := len(run.lines) - 1
		if run.lines[i] > line {
			i = sort.Search(i, func(i int) bool { return run.lines[i] > line }) - 1
		}
		return manifest.Fingerprint{Line: run.lines[i], Digest: run.sums[i]}
	}
	return manifest.Fingerprint{}
}

func (s runningSums) last() manifest.Fingerprint { return s.through(math.MaxInt64) }

// forget drops the runs that no commit needs after one through a line. A commit is made through the last record, or
// the one before.
func (s *runningSums) forget(line int64) {
	if len(*s) > 2 {
		begun := sort.Search(len(*s), func(i int) bool { return (*s)[i].lines[0] > line })
		*s = slices.Delete(*s, 0, max(0, begun-2))
	}
}

// mixHeaders adds what the digest of a record leaves out of a message.
func mixHeaders(sum uint64, m *segments.Message) uint64 {
	if m.Producer.Valid || m.Sequence.Valid {
		sum = record.Mix(record.Mix(record.Mix(sum, xxhash.Sum64String(m.Producer.V)), uint64(m.Sequence.V)), uint64(m.Epoch.V))
	}
	if m.Txn.Valid {
		sum = record.Mix(record.Mix(sum, m.Txn.V.Most), m.Txn.V.Least)
	}
	if m.OrderingKey != nil {
		sum = record.MixBytes(sum, m.OrderingKey)
	}
	for _, p := range m.Properties {
		sum = record.MixBytes(record.Mix(sum, xxhash.Sum64String(p.Key)), p.Value)
	}
	return sum
}

// contents returns a digest of the key and the value of a message.
func contents(m *segments.Message) uint64 { return record.MixBytes(record.MixBytes(0, m.Key), m.Value) }
