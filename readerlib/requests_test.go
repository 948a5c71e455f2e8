package readerlib_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// lines are n messages of a ledger, with the keys k0, k1 and so on.
func lines(ledger, n int, key, value string) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprintf("%d:%d %s%d=%s", ledger, i, key, i, value))
	}
	return list
}

// long makes a message that has a block of its own with batch_bytes=1KiB.
var long = strings.Repeat(".", 1100)

func drain(r *readerlib.Reader) error {
	for _, err := range r.Messages(ctx) {
		if err != nil {
			return err
		}
	}
	return nil
}

func next(r *readerlib.Reader) error {
	for {
		if _, err := r.Next(ctx); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
	}
}

// counted opens a reader that counts its requests after it is open.
func (t *topic) counted(o readerlib.Options) (*readerlib.Reader, func(func() error) count.Snapshot) {
	t.Helper()
	s := count.New(t.Store)
	r, err := readerlib.Open(ctx, t.Through(s), o)
	t.Must(err)
	return r, func(do func() error) count.Snapshot {
		t.Helper()
		before := s.Snapshot()
		t.Must(do())
		return s.Snapshot().Sub(before)
	}
}

// The requests that doc comments promise.
func TestAnswersCostTheRequestsThatAreDocumented(t *testing.T) {
	topic := newTopic(t, "batch_bytes=1KiB")
	for l := range 4 {
		topic.add(lines(l, 50, fmt.Sprintf("k%d-", l), strings.Repeat("v", 100))...)
		topic.compact()
	}
	r, cost := topic.counted(readerlib.Options{View: readerlib.Compacted})
	get := func(keys ...string) func() error {
		var all [][]byte
		for _, key := range keys {
			all = append(all, []byte(key))
		}
		return func() error {
			found, err := r.GetMany(ctx, all)
			for i := range found {
				if found[i].Valid != strings.HasPrefix(keys[i], "k") {
					return fmt.Errorf("%s: got %+v", keys[i], found[i])
				}
			}
			return err
		}
	}
	last := func() error { _, err := r.LastMessageID(ctx); return err }
	for _, c := range []struct {
		what string
		want int64
		do   func() error
	}{
		{"last message ID: the last segment is opened", 1, last},
		{"last message ID again", 0, last},
		{"is a message available", 0, func() error { _, err := r.HasMessageAvailable(ctx); return err }},
		{"seek a position", 0, func() error { return r.Seek(ctx, readerlib.After(segments.At(2, 10))) }},
		{"key of the newest segment: a page of the index and a block", 2, get("k3-7")},
		{"key of the oldest segment: 3 segments are opened, 4 pages and a block", 3 + 4 + 1, get("k0-7")},
		{"a key that does not exist: 4 pages or filters", 4, get("nosuch")},
		{"another one: the rest of the filters", 1, get("not there")},
		{"a third one", 0, get("nowhere")},
		{"key of the oldest segment, with filters: a page and a block", 2, get("k0-8")},
		{"messages after 2:10: blocks of 2 segments", 2, func() error { return drain(r) }},
		{"messages at the end", 0, func() error { return drain(r) }},
		{"refresh without a new version: a LIST and a GET", 2, func() error { _, err := r.Refresh(ctx); return err }},
		{"last message ID after that", 0, last},
	} {
		if got := cost(c.do).Requests(); got != c.want {
			t.Errorf("%s: %d requests, want %d", c.what, got, c.want)
		}
	}
	r, cost = topic.counted(readerlib.Options{View: readerlib.Compacted})
	if got := cost(func() error { return drain(r) }).Requests(); got != 4*2 {
		t.Errorf("all messages: %d requests, want 2 for each of 4 segments", got)
	}
	r, cost = topic.counted(readerlib.Options{View: readerlib.Compacted})
	if got := cost(get("k0-1", "k1-1", "k1-2", "k1-3", "k2-1", "k3-1", "nosuch")).Requests(); got != 4*3 {
		t.Errorf("many keys at once: %d requests, want 3 for each of 4 segments", got)
	}
}

// Blocks are read only if they may have a message that is asked for, and together.
func TestOnlyWhatIsAskedForIsRead(t *testing.T) {
	tier.Slow(t)
	const n, size = 32, 100_000
	large := strings.Repeat("v", size)
	raw, compacted := readerlib.Options{}, readerlib.Options{View: readerlib.Compacted}
	headers := readerlib.Options{HeadersOnly: true}
	for _, c := range []struct {
		what     string
		build    func(*topic)
		options  readerlib.Options
		do       func(*readerlib.Reader) error
		messages int64 // whose values may be read
		requests int64 // at most
	}{
		{"all", func(*topic) {}, raw, drain, n, 2},
		{"all by Next", func(*topic) {}, raw, next, n, 2},
		{"headers", func(*topic) {}, headers, drain, 0, n + 1},
		{"headers in batches", func(*topic) {}, headers, func(r *readerlib.Reader) error {
			for _, err := range r.Batches(ctx) {
				if err != nil {
					return err
				}
			}
			return nil
		}, 0, n + 1},
		{"headers by Next", func(*topic) {}, headers, next, 0, n + 1},
		{"the last two messages", func(*topic) {}, raw, func(r *readerlib.Reader) error {
			if err := r.Seek(ctx, readerlib.Last(2)); err != nil {
				return err
			}
			return drain(r)
		}, 2, 3},
		{"one message among deleted ones", func(t *topic) {
			t.compact()
			t.add(lines(2, n-1, "k", "")...)
			t.compact()
		}, compacted, drain, 1, 6},
		{"an original with messages before and after the horizon", func(t *topic) {
			t.add(append(lines(2, n-2, "k", large), "2:100 a=1 txn=1,1", "2:101 b="+large)...)
			t.compact()
			t.add("3:0 commit txn=1,1")
		}, compacted, drain, n + 1, 12},
		{"the last message before many aborted ones", func(t *topic) {
			var aborted []string
			for i := range 100 {
				aborted = append(aborted, fmt.Sprintf("2:%d a=%s txn=1,1", i, large[:1000]))
			}
			t.add(append(aborted, "2:100 abort txn=1,1")...)
		}, raw, func(r *readerlib.Reader) error {
			last, err := r.LastMessageID(ctx)
			if last != segments.At(1, n-1) {
				return fmt.Errorf("the last message is %s, %w", last, err)
			}
			return err
		}, 0, 10},
	} {
		topic := newTopic(t, "batch_bytes=1KiB", "tombstone_retention=0s", "max_dead_share=1")
		topic.add(lines(1, n, "k", large)...)
		c.build(topic)
		r, cost := topic.counted(c.options)
		got := cost(func() error { return c.do(r) })
		if got.Requests() > c.requests || got.BytesRead < c.messages*size || got.BytesRead > (c.messages+3)*size {
			t.Errorf("%s: %d requests and %d bytes, want at most %d requests and the values of %d messages, %d bytes",
				c.what, got.Requests(), got.BytesRead, c.requests, c.messages, c.messages*size)
		}
	}
}
