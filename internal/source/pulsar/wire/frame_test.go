package wire

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/segments"
)

// FuzzFrame checks that any bytes are a frame or a known error, that a frame is the same after it was written again, and that
// a connection can take it.
func FuzzFrame(f *testing.F) {
	f.Add(Frame{Command: Message, Body: Fields(nil).WithInt(1, 1).WithPosition(2, segments.At(3, 4)), Entry: []byte("entry")}.Append(nil))
	f.Add(Frame{Command: Error, Body: Fields(nil).WithInt(1, -1).WithInt(2, CodeAuthentication).WithText(3, "no")}.Append(nil))
	f.Add(Frame{Command: TopicsAnswer, Body: Fields(nil).WithInt(1, 2).WithText(2, "a").WithText(2, "b")}.Append(nil))
	f.Add([]byte("HTTP/1.1 400 Bad Request\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		frame, err := ReadFrame(bytes.NewReader(data), 1<<12)
		if err != nil {
			if !errors.Is(err, failure.ErrProtocol) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatal(err)
			}
			return
		}
		consumer := &Consumer{arrived: make(chan struct{}, 1)}
		consumer.ctx, consumer.interrupt = context.WithCancelCause(t.Context())
		defer consumer.interrupt(nil)
		c := &conn{consumers: map[int64]*Consumer{1: consumer}, waiting: map[int64]chan Frame{2: make(chan Frame, 1)}, token: "secret"}
		_, _, _ = c.deliver(frame), c.answer(frame), c.errorOf(frame)
		if e, ok := consumer.pop(); ok && (e.At.Ledger < 0 || e.At.Entry < 0) {
			t.Fatalf("an entry has the id %s", e.At)
		}
		for _, inner := range frame.Body.List(2) {
			inner.Position(1)
		}
		if frame.Command < 2 || frame.Command > 1000 { // no command has such a number, so it has no body
			return
		}
		again, err := ReadFrame(bytes.NewReader(frame.Append(nil)), 1<<13)
		if err != nil || again.Command != frame.Command || !bytes.Equal(again.Body, frame.Body) || !bytes.Equal(again.Entry, frame.Entry) {
			t.Fatalf("%+v has become %+v, %v", frame, again, err)
		}
	})
}

func TestAFullQueueInterruptsItsConsumerAfterTheEntriesThatItHas(t *testing.T) {
	c := &Consumer{Subscription: Subscription{QueueBytes: 1000}, arrived: make(chan struct{}, 1)}
	c.ctx, c.interrupt = context.WithCancelCause(t.Context())
	for i := range int64(100) {
		c.push(Entry{At: segments.At(1, i), Data: make([]byte, 900)})
	}
	for want := range int64(overflow + 1) {
		if e, err := c.Receive(t.Context(), 0); err != nil || e.At.Entry != want {
			t.Fatalf("entry %d: got %s, %v", want, e.At, err)
		}
	}
	if _, err := c.Receive(t.Context(), 0); !errors.Is(err, ErrInterrupted) {
		t.Fatal(err)
	}
}
