package fetch

// The tests of package readerlib compare fetches from random topics with a model. Those
// here show what a fetch costs, and how little it loses if something cannot be read.

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	testtier "github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type topic struct{ *testtopic.Topic }

func newTopic(t *testing.T, settings ...string) topic { return topic{testtopic.New(t, settings...)} }

func (t topic) compact() {
	t.Helper()
	_, err := compactor.Run(context.Background(), t.Topic.Topic, compactor.Job{Policy: compactor.Policy{InlineBytes: 1}})
	t.Must(err)
}

// fetcher fetches from the newest version through a store.
func (t topic) fetcher(s objstore.Store, settings Settings) *Fetcher {
	t.Helper()
	f, err := New(t.Through(s), t.Head(), settings)
	t.Must(err)
	return f
}

func pos(text string) segments.Position {
	p, err := segments.ParsePosition(text)
	if err != nil {
		panic(err)
	}
	return p
}

// fetch fetches a range given as in "1:0 4:2", and returns the result in one line.
func fetch(f *Fetcher, between string) string {
	first, last, _ := strings.Cut(between, " ")
	got, err := f.Fetch(context.Background(), pos(first), pos(last))
	return line(got, err)
}

func line(got Result, err error) string {
	var words []string
	for _, m := range got.Messages {
		words = append(words, fmt.Sprintf("%s=%.5s", m.Position, m.Value))
	}
	for _, e := range got.Absent {
		words = append(words, "absent "+e.String())
	}
	for _, f := range got.Failed {
		words = append(words, "failed "+f.String())
	}
	if got.NotAttemptedFrom.Valid {
		words = append(words, "not attempted from "+got.NotAttemptedFrom.V.String())
	}
	if err != nil {
		words = append(words, err.Error())
	}
	return strings.Join(words, ", ")
}

// long makes a message that has a block of its own with batch_bytes=1KiB.
var long = strings.Repeat(".", 1100)

func TestAFetchReadsOnlyWhatItNeeds(t *testing.T) {
	topic := newTopic(t, "batch_bytes=1KiB", "max_dead_share=1")
	topic.Add("1:0 a=0"+long, "1:1 b=1"+long, "1:2 a=2"+long)
	topic.compact()
	topic.Add("2:0 c=3"+long, "2:1 a=4"+long)
	topic.compact()
	topic.Apply(manifest.Trim{Through: pos("1:2")})
	topic.Add("3:0 d=5", "3:2 e=6")
	s := count.New(topic.Store)
	for _, c := range []struct {
		between, want string
		requests      int64
	}{
		{"3:0 3:0", "3:0=5", 2},                             // the head of the segment and a block
		{"2:0 2:1", "2:0=3...., 2:1=4....", 2},              // neighbouring blocks are read together
		{"1:0 1:2", "1:1=1...., absent 1:0, absent 1:2", 3}, // and the deletions
		{"3:1 3:1", "absent 3:1", 2},
		{"1:3 1:9", "", 0},
		{"4:0 4:1", "not attempted from 4:0", 0},
		{"4:0:2 " + fmt.Sprint(math.MaxInt64, ":", math.MaxInt64), "not attempted from 4:0:2", 0},
	} {
		f := topic.fetcher(s, Settings{})
		before := s.Snapshot()
		got := fetch(f, c.between)
		if n := s.Snapshot().Sub(before).Requests(); got != c.want || n != c.requests {
			t.Errorf("fetch %s: %s, with %d requests, want %s, with %d", c.between, got, n, c.want, c.requests)
		}
	}
	for _, between := range []string{"3:1 3:0", "4:0 3:9", "3:1:1 3:1:0"} {
		if got := fetch(topic.fetcher(s, Settings{}), between); !strings.Contains(got, readerlib.ErrBadRange.Error()) {
			t.Errorf("fetch %s: %s", between, got)
		}
	}
}

// The sizes of blocks are known before they are read, so that a small file cannot fill
// the memory.
func TestTheByteLimitCountsDecompressedBytes(t *testing.T) {
	topic := newTopic(t, "compression=zstd", "batch_bytes=32KiB")
	value := strings.Repeat("0123456789", 1000)
	topic.Add("3:0 a="+value, "3:1 b="+value, "3:2 c="+value)
	topic.Add("3:3 d=3")
	first := testtopic.Tier(topic.Head().Originals).All()[0]
	file, err := topic.OpenSegment(context.Background(), first)
	topic.Must(err)
	size := file.Blocks()[0].Decoded
	if first.Info.Bytes > size/5 {
		t.Fatalf("%d bytes are compressed to %d", size, first.Info.Bytes)
	}
	for _, c := range []struct {
		limit int64
		want  string
		reads int64
	}{
		{size, "3:0=01234, 3:1=01234, 3:2=01234, not attempted from 3:3", 3}, // 2 heads and a block
		{size - 1, "3:3=3, failed 3:0..3:2", 3},
	} {
		s := count.New(topic.Store)
		f := topic.fetcher(s, Settings{MaxBytes: c.limit, MaxReads: 1})
		before := s.Snapshot()
		got := fetch(f, "3:0 3:3")
		if n := s.Snapshot().Sub(before).Reads; got != c.want || n != c.reads {
			t.Errorf("limit %d: %s, with %d reads, want %s, with %d", c.limit, got, n, c.want, c.reads)
		}
	}
}

// threeSegments has a block for each message.
func threeSegments(t *testing.T) topic {
	topic := newTopic(t, "batch_bytes=1KiB")
	topic.Add("1:0 a=1"+long, "1:2 b=1"+long)
	topic.Add("2:0 a=2"+long, "2:2 b=2"+long, "3:1 c=2"+long, "3:2 d=2"+long)
	topic.Add("4:0 a=3" + long)
	return topic
}

// damaging is a store that changes one byte of an object, the first times that it is read.
type damaging struct {
	objstore.Store
	object string
	at     int64
	times  int
}

func (s *damaging) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	err := s.Store.ReadAt(ctx, key, p, off)
	if i := s.at - off; strings.HasSuffix(key, s.object) && i >= 0 && i < int64(len(p)) && s.times > 0 {
		s.times--
		p[i] ^= 0x10
	}
	return err
}

// Each byte of a segment is damaged in turn. Only the messages of that block fail, and
// none if the byte is right when it is read again.
func TestADamagedBlockHidesNoOther(t *testing.T) {
	testtier.Slow(t)
	topic := threeSegments(t)
	second := testtopic.Tier(topic.Head().Originals).All()[1]
	s := &damaging{Store: topic.Store, object: second.Object}
	f := topic.fetcher(s, Settings{MaxReads: 1})
	const complete = "1:0=1...., 1:2=1...., 2:0=2...., 2:2=2...., 3:1=2...., 3:2=2...., 4:0=3...., absent 1:1, absent 2:1, absent 3:0"
	want := map[string]bool{complete: true}
	for _, at := range []string{"2:0", "2:2", "3:1", "3:2"} {
		want[strings.Replace(complete, at+"=2...., ", "", 1)+", failed "+at] = true
	}
	seen := map[string]bool{}
	for ; s.at < second.Info.Bytes; s.at += 13 {
		s.times = 1
		if got := fetch(f, "1:0 4:0"); got != complete {
			t.Errorf("byte %d was damaged once: %s", s.at, got)
		}
		s.times = math.MaxInt
		got, err := f.Fetch(context.Background(), pos("1:0"), pos("4:0"))
		if seen[line(got, err)] = true; !want[line(got, err)] || len(got.Failed) > 0 && !errors.Is(got.Failed[0].Err, segments.ErrCorrupt) {
			t.Errorf("byte %d is damaged: %s", s.at, line(got, err))
		}
	}
	if len(seen) != len(want) {
		t.Errorf("only %v", seen)
	}

	// Neighbours that fail by the same read are reported together.
	lost := fault.New(topic.Store, func(op fault.Op) fault.Fault {
		if strings.HasSuffix(op.Key, second.Object) {
			return fault.Missing
		}
		return fault.None
	})
	if got := fetch(topic.fetcher(lost, Settings{}), "3:0 4:0"); got != "4:0=3...., absent 3:0, failed 3:1..3:2" {
		t.Errorf("without the segment: %s", got)
	}
}

// Each byte of an original is damaged in turn. What is missing comes from the compacted
// segment, and nothing twice, also if a batch is in several blocks.
func TestADamagedOriginalIsReplaced(t *testing.T) {
	topic := newTopic(t, "batch_bytes=1KiB", "max_dead_share=0.1") // or else the file is moved
	topic.Add("1:0 a=0"+long, "1:1:0/3 a=1"+long, "1:1:1/3 b=2"+long, "1:1:2/3 c=3"+long)
	topic.compact()
	original := testtopic.Tier(topic.Head().Originals).All()[0]
	s := &damaging{Store: topic.Store, object: original.Object, times: math.MaxInt}
	f := topic.fetcher(s, Settings{MaxReads: 1})
	const batch = "1:1:0=1...., 1:1:1=2...., 1:1:2=3...."
	for ; s.at < original.Info.Bytes; s.at += 29 {
		if got := fetch(f, "1:0 1:1"); got != "1:0=0...., "+batch && got != batch+", failed 1:0" {
			t.Errorf("byte %d is damaged: %s", s.at, got)
		}
	}
}

// A merged value is not the message that was written, so it cannot stand in for a lost original.
func TestAMergedValueReplacesNoOriginal(t *testing.T) {
	topic := newTopic(t, "fold=partial", "max_dead_share=0.1")
	topic.Add(`1:0 a={"x":1}`, `1:1 a={"y":2}`)
	topic.compact()
	original := testtopic.Tier(topic.Head().Originals).All()[0]
	f := topic.fetcher(fault.New(topic.Store, func(op fault.Op) fault.Fault {
		if strings.HasSuffix(op.Key, original.Object) {
			return fault.Before
		}
		return fault.None
	}), Settings{})
	if got, want := fetch(f, "1:0 1:1"), "failed 1:0..1:1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Without its original a message is found in the compacted segment, if it is still there.
// An object that is missing or cannot be read hides nothing of the others.
func TestALostObjectHidesLittle(t *testing.T) {
	topic := newTopic(t, "max_dead_share=0.1", "tombstone_retention=0s") // or else files are moved
	topic.Add("1:0 a=0", "1:1 b=1", "1:2 a=2")
	topic.Add("2:0 a=3", "2:1:0/3 a=4", "2:1:1/3 c=5", "2:1:2/3 d=6", "2:2:0/2 e=7", "2:2:1/2 f=8", "2:3 a=9")
	topic.compact()
	topic.Apply(manifest.Trim{Through: pos("1:2")})
	head := topic.Head()
	original, compacted := testtopic.Tier(head.Originals).All()[0], testtopic.Tier(head.Compacted).All()[0]
	for _, c := range []struct {
		object string
		kind   fault.Fault
		want   string
		err    error
	}{
		{"none", fault.None, "1:1=1, 2:0=3, 2:1:0=4, 2:1:1=5, 2:1:2=6, 2:2:0=7, 2:2:1=8, 2:3=9, absent 1:0, absent 1:2", nil},
		{original.Object, fault.Missing, "1:1=1, 2:1:1=5, 2:1:2=6, 2:2:0=7, 2:2:1=8, 2:3=9, absent 1:0, absent 1:2, failed 2:0..2:1", readerlib.ErrSnapshotExpired},
		{original.Index, fault.Before, "1:1=1, 2:1:1=5, 2:1:2=6, 2:2:0=7, 2:2:1=8, 2:3=9, absent 1:0, absent 1:2, failed 2:0..2:1", fault.ErrInjected},
		{compacted.Object, fault.Before, "2:0=3, 2:1:0=4, 2:1:1=5, 2:1:2=6, 2:2:0=7, 2:2:1=8, 2:3=9, absent 1:0, failed 1:1..1:2", fault.ErrInjected},
	} {
		f := topic.fetcher(fault.New(topic.Store, func(op fault.Op) fault.Fault {
			if strings.HasSuffix(op.Key, c.object) {
				return c.kind
			}
			return fault.None
		}), Settings{})
		got, err := f.Fetch(context.Background(), pos("1:0"), pos("2:3"))
		if line(got, err) != c.want || len(got.Failed) > 0 && !errors.Is(got.Failed[0].Err, c.err) {
			t.Errorf("%s:\n got %s, %v\nwant %s, %v", c.object, line(got, err), got.Failed, c.want, c.err)
		}
	}
}

// If ctx ends, the result says how far the fetch came, and another one continues there.
func TestACancelledFetchCanBeContinued(t *testing.T) {
	topic := threeSegments(t)
	second := testtopic.Tier(topic.Head().Originals).All()[1].Object
	ctx, cancel := context.WithCancel(t.Context())
	f := topic.fetcher(fault.New(topic.Store, func(op fault.Op) fault.Fault {
		if !strings.HasSuffix(op.Key, second) || ctx.Err() != nil {
			return fault.None
		}
		cancel()
		return fault.Before
	}), Settings{MaxReads: 1})
	got, err := f.Fetch(ctx, pos("1:0"), pos("4:0"))
	if want := "1:0=1...., 1:2=1...., absent 1:1, not attempted from 2:0"; line(got, nil) != want || !errors.Is(err, context.Canceled) || !errors.Is(got.Stopped, context.Canceled) {
		t.Errorf("got %s, stopped by %v, want %s", line(got, err), got.Stopped, want)
	}
	if got, want := fetch(f, "2:0 4:0"), "2:0=2...., 2:2=2...., 3:1=2...., 3:2=2...., 4:0=3...., absent 2:1, absent 3:0"; got != want {
		t.Errorf("the rest is %s, want %s", got, want)
	}
}

// If the store does not respond, a fetch does not try each of many segments.
func TestAFetchGivesUp(t *testing.T) {
	topic := newTopic(t)
	for i := range 40 {
		topic.Add(fmt.Sprintf("1:%d k=v", i))
	}
	fails := false
	s := fault.New(topic.Store, func(fault.Op) fault.Fault {
		if fails {
			return fault.Before
		}
		return fault.None
	})
	f := topic.fetcher(s, Settings{})
	fails = true
	got, err := f.Fetch(context.Background(), pos("1:0"), pos("1:39"))
	if got.NotAttemptedFrom.V != segments.At(1, maxFailures-1) || !errors.Is(got.Stopped, fault.ErrInjected) || s.Injected() > 3*maxFailures {
		t.Errorf("%s, stopped by %v, after %d requests", line(got, err), got.Stopped, s.Injected())
	}
}

func TestALimitThatIsEnoughForRowsIsEnoughForColumns(t *testing.T) {
	var lines []string
	for i := range 3000 {
		lines = append(lines, fmt.Sprintf(`1:%d k%d={"a":%d,"b":"text-%d","c":1.5}`, i, i, i, i))
	}
	for _, layout := range []string{"rows", "columns"} {
		topic := newTopic(t, "layout="+layout, "batch_bytes=64KiB")
		topic.Add(lines...)
		got := fetch(topic.fetcher(topic.Store, Settings{MaxBytes: 64 << 10}), "1:7 1:7")
		if want := `1:7={"a":`; got != want {
			t.Errorf("with %s: got %s, want %s", layout, got, want)
		}
	}
}
