package server

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Stream is the changes of a publication from a position on, with text in the encoding of the database. While it is open,
// no other process can use or move its slot.
type Stream struct {
	Confirmed manifest.LSN // the position of the slot; Postgres skips what commits before it, in silence

	slot    string
	sender  *Conn
	control *Conn // asks what the sender is doing
	ctx     context.Context
	cancel  context.CancelCauseFunc
	writing sync.Mutex

	hasHeard atomic.Bool // a message since watch last looked

	// The position of the last keep-alive, since when nothing else has come, and when the server was last asked why.
	stalledAt           manifest.LSN
	stalledSince, asked time.Time
}

// busyFor is the shortest wait for a slot. Postgres frees it only a moment after its reader has left.
const busyFor = 3 * time.Second

func whenFree(ctx context.Context, use func() error) error { return retry(ctx, ErrBusy, busyFor, use) }

// readerWait returns how long a reader of a slot waits for another one, such as an audit or an overlapping cycle.
func readerWait(ctx context.Context) time.Duration { return max(busyFor, WaitLimit(ctx)) }

// Stream begins to read a slot on a new connection. The stream ends with ctx, and the caller closes it.
// The error is ErrBusy if another process keeps the slot for too long.
func (c *Conn) Stream(ctx context.Context, slot, publication string, from manifest.LSN) (*Stream, error) {
	return c.streamWithin(ctx, readerWait(ctx), slot, publication, from)
}

func (c *Conn) streamWithin(ctx context.Context, wait time.Duration, slot, publication string, from manifest.LSN) (*Stream, error) {
	publication, err := c.encode(ctx, publication)
	if err != nil {
		return nil, err
	}
	sender, err := c.same.connectWhenFree(ctx, true)
	if err != nil {
		return nil, err
	}
	if !c.isUTF8() { // see Decoder
		err = sender.Exec(ctx, "set client_encoding = SQL_ASCII")
	}
	command := fmt.Sprintf("START_REPLICATION SLOT %s LOGICAL %s (proto_version '1', publication_names %s)", Quote(slot), from, Literal(Quote(publication)))
	var state Slot
	if err == nil {
		err = retry(ctx, ErrBusy, wait, func() error { return sender.start(ctx, command) })
	}
	if err == nil {
		state, err = c.Slot(ctx, slot)
	}
	if err != nil {
		sender.Close()
		return nil, err
	}
	s := &Stream{Confirmed: state.Confirmed, slot: slot, sender: sender, control: c}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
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
// waiting Next if the context ends or the server falls silent, which spares that the cost of a timer for each message.
func (s *Stream) watch() {
	heard := time.Now()
	for manifest.Sleep(s.ctx, 100*time.Millisecond) == nil {
		if s.hasHeard.Swap(false) {
			heard = time.Now()
		}
		if time.Since(heard) > maxPatience {
			s.cancel(errSilent)
		} else if s.report(0) != nil {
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

// dataHeader is how many bytes of a CopyData precede its message of pgoutput.
const dataHeader = 25

// Next returns a message of pgoutput, which is valid until the next call. For a keep-alive it returns nil, and a position: all
// transactions that commit before it have begun to arrive.
func (s *Stream) Next() (message []byte, passed manifest.LSN, _ error) {
	const keepAliveSize = 18
	for {
		received, err := s.sender.conn.ReceiveMessage(context.Background())
		if err != nil {
			return nil, 0, explain(s.ctx, err)
		}
		s.hasHeard.Store(true)
		switch m := received.(type) {
		case *pgproto3.CopyData:
			switch {
			case len(m.Data) > dataHeader && m.Data[0] == 'w':
				s.stalledAt = 0
				return m.Data[dataHeader:], 0, nil
			case len(m.Data) == keepAliveSize && m.Data[0] == 'k':
				passed = manifest.LSN(binary.BigEndian.Uint64(m.Data[1:]))
				return nil, passed, s.checkStall(passed)
			}
			return nil, 0, fmt.Errorf("%w: an unknown message of %d bytes in the stream", failure.ErrProtocol, len(m.Data))
		case *pgproto3.ErrorResponse:
			return nil, 0, explain(s.ctx, pgconn.ErrorResponseToPgError(m))
		case *pgproto3.NoticeResponse:
			if isMissingPublication(m.Code, m.Routine) { // Postgres 18 would go on, and skip the changes
				return nil, 0, fmt.Errorf("%w: Postgres says: %s", ErrUnpublished, m.Message)
			}
		case *pgproto3.CopyDone, *pgproto3.CommandComplete:
			return nil, 0, fmt.Errorf("%w: it has ended the stream, as it does before a shutdown", failure.ErrUnreachable)
		}
	}
}

// checkStall takes the position of a keep-alive, and returns ErrStandby if the server has long been waiting for a standby there.
// A stream also stands still while the server works through a large transaction of other tables.
func (s *Stream) checkStall(passed manifest.LSN) error {
	now := time.Now()
	if passed != s.stalledAt {
		s.stalledAt, s.stalledSince = passed, now
	}
	if now.Sub(s.stalledSince) < WaitLimit(s.ctx) || now.Sub(s.asked) < time.Second {
		return nil
	}
	s.asked = now
	if err := s.control.Exec(s.ctx, "select pg_stat_clear_snapshot()"); err != nil { // a transaction keeps the first one
		return err
	}
	waiting, err := Select[struct{}](s.ctx, s.control, `
		select from pg_stat_activity, pg_replication_slots
		where pid = active_pid and slot_name = $1 and wait_event = 'WaitForStandbyConfirmation'`, s.slot)
	if len(waiting) > 0 {
		return ErrStandby
	}
	return err
}

// Close frees the slot. It can be called again.
func (s *Stream) Close() {
	s.cancel(nil)
	s.writing.Lock()
	defer s.writing.Unlock()
	s.sender.Close()
}

// Advance moves a slot to a position, unless it is there already or beyond. Postgres can then free the log before it.
// c must not be in a transaction. It waits only briefly before it returns ErrBusy, because the next cycle can advance the slot instead.
func (c *Conn) Advance(ctx context.Context, slot, publication string, to manifest.LSN) error {
	if err := c.confirm(ctx, slot, publication, to); err != nil {
		return err
	}
	c.releaseLog(ctx, slot)
	return nil
}

func (c *Conn) confirm(ctx context.Context, slot, publication string, to manifest.LSN) error {
	s, err := c.streamWithin(ctx, busyFor, slot, publication, to)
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

// safeAdvanceSince has the first minor release of each version whose pg_replication_slot_advance keeps the catalog rows that
// an open transaction needs for its decoding. Later versions always do.
var safeAdvanceSince = map[int]int{14: 18, 15: 13, 16: 9, 17: 5}

// releaseLog moves the restart position of a slot as close to its confirmed position as open transactions allow. Postgres does that
// only when it reads the log between the two again. Otherwise the next cycle would, and the slot would keep the log of two cycles.
// For the same reason a failure costs nothing but that delay, and is not reported.
func (c *Conn) releaseLog(ctx context.Context, slot string) {
	if c.minor < safeAdvanceSince[c.Version] {
		return
	}
	statements := fmt.Sprintf(`set local statement_timeout = %s;
		select pg_replication_slot_advance(slot_name, confirmed_flush_lsn) from pg_replication_slots where slot_name = %s`, millis(WaitLimit(ctx)), Literal(slot))
	const senderExit = 500 * time.Millisecond // the slot is in use until then
	_ = retry(ctx, ErrBusy, senderExit, func() error { return c.Exec(ctx, statements) })
}
