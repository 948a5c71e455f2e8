package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Identity is what a server says of its log.
type Identity struct {
	System   string
	Timeline string
	Flushed  manifest.LSN // the end of the log
}

// withSender calls use with a new replication connection.
func (c *Conn) withSender(ctx context.Context, use func(sender *Conn) error) error {
	sender, err := c.same.connectWhenFree(ctx, true)
	if err != nil {
		return err
	}
	defer sender.Close()
	return use(sender)
}

// command returns the one row of a replication command, or of the last of some statements, which has at least so many columns.
func (c *Conn) command(ctx context.Context, text string, columns int) ([][]byte, error) {
	results, err := c.run(ctx, text)
	if err != nil {
		return nil, err
	}
	var rows [][][]byte
	if len(results) > 0 {
		rows = results[len(results)-1].Rows
	}
	if len(rows) != 1 || len(rows[0]) < columns {
		return nil, fmt.Errorf("%w: no result of %s", failure.ErrProtocol, text)
	}
	return rows[0], nil
}

// Identify asks for the end of the log. It fails if the role may not replicate.
func (c *Conn) Identify(ctx context.Context) (id Identity, _ error) {
	err := c.withSender(ctx, func(sender *Conn) error {
		row, err := sender.command(ctx, "IDENTIFY_SYSTEM", 3)
		if err != nil {
			return err
		}
		id.System, id.Timeline = string(row[0]), string(row[1])
		return id.Flushed.UnmarshalText(row[2])
	})
	return id, err
}

// Slot is the state of a replication slot.
type Slot struct {
	Exists   bool
	IsUsable bool // it is a slot of pgoutput in this database
	IsLost   bool // Postgres has invalidated it

	Confirmed manifest.LSN // no earlier commit can be read; 0 while the slot is being created
	Restart   manifest.LSN // Postgres keeps the log from here
}

// Slot looks a slot up.
func (c *Conn) Slot(ctx context.Context, name string) (Slot, error) {
	slots, err := Select[Slot](ctx, c, `
		select true as exists, coalesce(plugin = 'pgoutput' and database = current_database(), false) as isUsable,
			coalesce(wal_status = 'lost' or to_jsonb(s)->>'invalidation_reason' is not null or to_jsonb(s)->>'conflicting' = 'true', false) as isLost,
			coalesce(confirmed_flush_lsn, '0/0') as confirmed, coalesce(restart_lsn, '0/0') as restart
		from pg_replication_slots s where slot_name = $1`, name)
	if len(slots) == 0 {
		return Slot{}, err
	}
	return slots[0], err
}

// SettledSlot is Slot, but waits for a slot that is being created. If that takes too long, its error is ErrBusy.
func (c *Conn) SettledSlot(ctx context.Context, name string) (slot Slot, _ error) {
	err := retry(ctx, ErrBusy, readerWait(ctx), func() (err error) {
		slot, err = c.Slot(ctx, name)
		if slot.IsUsable && !slot.IsLost && slot.Confirmed == 0 {
			return ErrBusy
		}
		return err
	})
	return slot, err
}

// CreateSlot creates a permanent slot. That waits for all transactions that have written something. With Postgres 17 and later,
// standbys can keep a copy of the slot for a failover.
func (c *Conn) CreateSlot(ctx context.Context, name string) error {
	return c.withSender(ctx, func(sender *Conn) error {
		options := "NOEXPORT_SNAPSHOT"
		if sender.Version >= 17 && !sender.IsStandby() { // it may have been promoted since c logged in
			options = "(SNAPSHOT 'nothing', FAILOVER true)"
		}
		_, err := sender.createSlot(ctx, Quote(name)+" LOGICAL pgoutput "+options)
		return err
	})
}

var errIdlePrimary = fmt.Errorf("%w until the primary of this standby has ended its open transactions and has logged that; "+
	"in a cascade, every standby needs hot_standby_feedback; if the primary is idle, run there during a cycle: SELECT pg_log_standby_snapshot();", failure.ErrBlocked)

func (c *Conn) createSlot(ctx context.Context, arguments string) ([][]byte, error) {
	if err := c.limitWaits(ctx); err != nil {
		return nil, err
	}
	limit, cause := 2*maxWait, ErrWaited
	if c.IsStandby() { // it waits for its primary, without a lock
		limit, cause = 2*WaitLimit(ctx), errIdlePrimary
	}
	waiting, cancel := context.WithTimeoutCause(ctx, limit, cause)
	defer cancel()
	row, err := c.command(waiting, "CREATE_REPLICATION_SLOT "+arguments, 3)
	if err != nil {
		return nil, fmt.Errorf("create a replication slot: %w", err)
	}
	return row, nil
}

// DropSlot drops a slot, so that Postgres no longer keeps its log.
func (c *Conn) DropSlot(ctx context.Context, name string) error {
	return whenFree(ctx, func() error { return c.Exec(ctx, "select pg_drop_replication_slot("+Literal(name)+")") })
}

// DropSlotIfSame is DropSlot, but leaves a slot alone that has moved or was replaced since it was looked up.
func (c *Conn) DropSlotIfSame(ctx context.Context, name string, was Slot) error {
	statement := fmt.Sprintf("select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = %s and coalesce(confirmed_flush_lsn, '0/0') = '%s'",
		Literal(name), was.Confirmed)
	return whenFree(ctx, func() error { return c.Exec(ctx, statement) })
}

// PredatesPublication reports whether the catalog confirms an ErrUnpublished: the publication was created or altered by a transaction
// that the slot has not passed. If it was not, it has existed under its name for as long as the slot can read.
func (c *Conn) PredatesPublication(ctx context.Context, slot, publication string) (bool, error) {
	rows, err := Select[struct{}](ctx, c, `
		select from pg_replication_slots s, pg_publication p
		where slot_name = $1 and pubname = $2 and age(p.xmin) between 0 and age(s.catalog_xmin)`, slot, publication)
	return len(rows) > 0, err
}

// Snapshot is a state of the database that any number of connections can read.
type Snapshot struct {
	At     manifest.LSN // it has exactly the transactions that commit before this position
	Time   time.Time
	name   string
	server string // see serverID

	guard *guard // nil on a primary
}

// TakeSnapshot makes c read the database as it is now, until c is closed or calls EndReading. It needs a temporary slot for a moment,
// because only that tells the position of a snapshot in the log. On a standby, it may keep a further connection open.
func (c *Conn) TakeSnapshot(ctx context.Context) (Snapshot, error) {
	type standby struct{ HasFeedback bool }
	rows, err := Select[standby](ctx, c, "select current_setting('hot_standby_feedback')::bool as hasFeedback where pg_is_in_recovery()")
	switch {
	case err != nil:
		return Snapshot{}, err
	case len(rows) == 0:
		return c.takeSlotSnapshot(ctx, nil)
	}
	s, err := c.takeStandbySnapshot(ctx, rows[0].HasFeedback)
	if err != nil {
		_ = c.EndReading(ctx) // the next statement meets the same fault
	}
	return s, err
}

// takeSlotSnapshot takes a guard that is older than the slot, or nil.
func (c *Conn) takeSlotSnapshot(ctx context.Context, g *guard) (s Snapshot, _ error) {
	err := c.withSender(ctx, func(sender *Conn) error {
		row, err := sender.createSlot(ctx, "ledgerfold_snapshot_"+strings.ToLower(manifest.NewID())+" TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT")
		if err != nil {
			return err
		}
		if err := s.At.UnmarshalText(row[1]); err != nil {
			return err
		}
		return c.Enter(ctx, Snapshot{name: string(row[2]), guard: g})
	})
	if err != nil {
		return s, err
	}
	return c.export(ctx, s.At)
}

// TakeLooseSnapshot is TakeSnapshot without a slot, for a dry run. The position is only taken to be that of the snapshot.
func (c *Conn) TakeLooseSnapshot(ctx context.Context, at manifest.LSN) (Snapshot, error) {
	if err := c.BeginReading(ctx); err != nil {
		return Snapshot{}, err
	}
	return c.export(ctx, at)
}

func (c *Conn) export(ctx context.Context, at manifest.LSN) (Snapshot, error) {
	type exported struct {
		Name      string
		Time      time.Time
		IsStandby bool
		Server    string
	}
	rows, err := Select[exported](ctx, c, "select pg_export_snapshot() as name, now() as time, pg_is_in_recovery() as isStandby, "+serverID+" as server")
	if err != nil {
		return Snapshot{}, err
	}
	s := Snapshot{At: at, Time: rows[0].Time, name: rows[0].Name, server: rows[0].Server, guard: c.entered.guard}
	if rows[0].IsStandby && s.guard == nil {
		s.guard = &guard{conn: c, began: s.Time}
	}
	return s, nil
}

// Enter makes c read a snapshot that another connection holds. The server refuses that if it has ended the other one, as a standby does
// after a conflict with its recovery.
func (c *Conn) Enter(ctx context.Context, s Snapshot) error {
	err := c.begin(ctx, "set transaction snapshot "+Literal(s.name))
	c.entered = s
	if c.isPooled && ctx.Err() == nil && !errors.Is(err, failure.ErrUnreachable) {
		err = c.checkServer(ctx, s, err)
	}
	if err == nil || ctx.Err() != nil || errors.Is(err, failure.ErrUnreachable) {
		return err
	}
	return snapshotEnded(err)
}

// BeginReading makes c read the database as it is at the next query.
func (c *Conn) BeginReading(ctx context.Context) error {
	c.entered = Snapshot{}
	return c.begin(ctx, "")
}

// EndReading ends the snapshot that c reads, so that vacuum can remove its rows.
func (c *Conn) EndReading(ctx context.Context) error {
	c.closeGuard()
	return c.Exec(ctx, "rollback")
}
