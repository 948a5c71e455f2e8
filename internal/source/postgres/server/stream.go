package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/ledgerfold/ledgerfold/internal/source/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Stream is the changes of a publication from a position on. While it is open, no other process can use or move its slot.
type Stream struct {
	Confirmed manifest.LSN // the position of the slot; Postgres skips what commits before it, in silence

	sender  *Conn
	ctx     context.Context
	cancel  func()
	writing sync.Mutex
}

// busyFor is how long a slot may be in use before that is an error. Postgres frees it only a moment after its reader has left.
const busyFor = 3 * time.Second

func whenFree(ctx context.Context, use func() error) error {
	began := time.Now()
	for pause := time.Millisecond; ; pause = min(2*pause, 200*time.Millisecond) {
		if err := use(); !errors.Is(err, ErrBusy) || time.Since(began) > busyFor {
			return err
		}
		if err := manifest.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// Stream begins to read a slot on a new connection. The stream ends with ctx, and the caller closes it.
func (c *Conn) Stream(ctx context.Context, slot, publication string, from manifest.LSN) (*Stream, error) {
	sender, err := c.same.connect(ctx, true)
	if err != nil {
		return nil, err
	}
	command := fmt.Sprintf("START_REPLICATION SLOT %s LOGICAL %s (proto_version '1', publication_names %s)", Quote(slot), from, Literal(Quote(publication)))
	var state Slot
	err = whenFree(ctx, func() error { return sender.start(ctx, command) })
	if err == nil {
		state, err = c.Slot(ctx, slot)
	}
	if err != nil {
		sender.Close()
		return nil, err
	}
	s := &Stream{Confirmed: state.Confirmed, sender: sender}
	s.ctx, s.cancel = context.WithCancel(ctx)
	go s.watch()
	return s, nil
}

func (c *Conn) start(ctx context.Context, command string) error {
	c.conn.Frontend().SendQuery(&pgproto3.Query{String: command})
	if err := c.conn.Frontend().Flush(); err != nil {
		return explain(ctx, err)
	}
	var refusal error
	for {
		message, err := c.conn.ReceiveMessage(ctx)
		if err != nil {
			return explain(ctx, err)
		}
		switch m := message.(type) {
		case *pgproto3.CopyBothResponse:
			return nil
		case *pgproto3.ErrorResponse:
			refusal = explain(ctx, pgconn.ErrorResponseToPgError(m))
		case *pgproto3.ReadyForQuery:
			if refusal == nil {
				return fmt.Errorf("%w: it has not begun to replicate", failure.ErrProtocol)
			}
			return refusal
		}
	}
}

// watch asks the server for its position, which it would not tell while it skips the log of other tables. It also ends a
// waiting Next, which spares that the cost of watching a context for each message.
func (s *Stream) watch() {
	for manifest.Sleep(s.ctx, 100*time.Millisecond) == nil {
		if s.report(0) != nil {
			return // Next meets the same fault
		}
	}
	_ = s.sender.conn.Conn().SetDeadline(time.Now())
}

// report confirms a position, or none with 0, and asks for a keep-alive.
func (s *Stream) report(confirmed manifest.LSN) error {
	status := []byte{'r'}
	for range 3 { // written, flushed, applied
		status = binary.BigEndian.AppendUint64(status, uint64(confirmed))
	}
	status = binary.BigEndian.AppendUint64(status, uint64(time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).Microseconds()))
	status = append(status, 1)
	message, err := (&pgproto3.CopyData{Data: status}).Encode(nil)
	if err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	_, err = s.sender.conn.Conn().Write(message)
	return explain(s.ctx, err)
}

// Next returns a message of pgoutput, which is valid until the next call. For a keep-alive it returns nil, and a position: all
// transactions that commit before it have begun to arrive.
func (s *Stream) Next() (message []byte, passed manifest.LSN, _ error) {
	const dataHeader, keepAliveSize = 25, 18
	for {
		received, err := s.sender.conn.ReceiveMessage(context.Background())
		if err != nil {
			return nil, 0, explain(s.ctx, err)
		}
		switch m := received.(type) {
		case *pgproto3.CopyData:
			switch {
			case len(m.Data) > dataHeader && m.Data[0] == 'w':
				return m.Data[dataHeader:], 0, nil
			case len(m.Data) == keepAliveSize && m.Data[0] == 'k':
				return nil, manifest.LSN(binary.BigEndian.Uint64(m.Data[1:])), nil
			}
			return nil, 0, fmt.Errorf("%w: an unknown message of %d bytes in the stream", failure.ErrProtocol, len(m.Data))
		case *pgproto3.ErrorResponse:
			return nil, 0, explain(s.ctx, pgconn.ErrorResponseToPgError(m))
		case *pgproto3.NoticeResponse:
			if m.Code == "55000" { // Postgres 18 only warns of a missing publication, and skips the changes
				return nil, 0, fmt.Errorf("%w: Postgres says: %s", ErrUndefined, m.Message)
			}
		case *pgproto3.CopyDone, *pgproto3.CommandComplete:
			return nil, 0, fmt.Errorf("%w: it has ended the stream, as it does before a shutdown", failure.ErrUnreachable)
		}
	}
}

// Close frees the slot. It can be called again.
func (s *Stream) Close() {
	s.cancel()
	s.writing.Lock()
	defer s.writing.Unlock()
	s.sender.Close()
}

// Advance moves a slot to a position, unless it is there already or beyond. Postgres then frees the log before it.
func (c *Conn) Advance(ctx context.Context, slot, publication string, to manifest.LSN) error {
	s, err := c.Stream(ctx, slot, publication, to)
	if err != nil {
		return err
	}
	defer s.Close()
	if s.Confirmed >= to {
		return nil
	}
	if err := s.report(to); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, maxWait, fmt.Errorf("%w: the slot has not moved", failure.ErrUnreachable))
	defer cancel()
	for pause := time.Millisecond; ; pause = min(2*pause, time.Second) {
		state, err := c.Slot(ctx, slot)
		if err != nil || !state.Exists || state.Confirmed >= to {
			return err
		}
		if err := manifest.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}
