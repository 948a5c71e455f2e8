package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Log is what any role can learn of the history of a server.
type Log struct {
	System    string // "" if the server does not tell, as some hosted services do not. Timeline and End are then 0
	Timeline  uint32
	End       manifest.LSN // on a standby, as far as it has replayed
	Started   string       // when the server was started or has recovered. It cannot have lost a transaction since
	IsStandby bool
}

const (
	// The recovery after a crash leaves the start time as it is, but resets the statistics.
	serverColumns = `concat_ws(' ', extract(epoch from pg_catalog.pg_postmaster_start_time()), extract(epoch from pg_catalog.pg_stat_get_bgwriter_stat_reset_time()))
		as started, pg_is_in_recovery() as isStandby`
	logEnd = "case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_insert_lsn() end"

	// The timeline of the last checkpoint is behind for a while after a promotion, but the name of the current WAL file is not.
	logColumns = `(pg_control_system()).system_identifier::text as system, ` + logEnd + ` as end,
		case when pg_is_in_recovery() then greatest((pg_control_checkpoint()).timeline_id, (pg_control_recovery()).min_recovery_end_timeline)
			else ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int end as timeline`
)

// ReadLog asks for it. c must not be in a transaction, because the first query may be refused.
func (c *Conn) ReadLog(ctx context.Context) (Log, error) {
	rows, err := Select[Log](ctx, c, "select "+serverColumns+", "+logColumns)
	if err != nil && !errors.Is(err, failure.ErrUnreachable) {
		rows, err = Select[Log](ctx, c, "select "+serverColumns)
	}
	if err != nil {
		return Log{}, err
	}
	return rows[0], nil
}

// Point is a snapshot that needs no slot. Nothing tells its exact position in the log: it has the transactions that commit before Log.End,
// and none that commit after At. If the server does not tell of its log, both are Next, which also grows with each transaction.
type Point struct {
	Snapshot
	Log

	// All transactions below Bound had ended, and none from Next on had. These ids have 64 bits, so they never wrap around.
	Bound, Next uint64
}

// TakePoint makes c read the database as it is now, until c is closed or calls EndReading.
func (c *Conn) TakePoint(ctx context.Context) (Point, error) {
	const maxTries = 8 // a pooler can pass each transaction to another server
	for range maxTries {
		p, isOfOneServer, err := c.tryPoint(ctx)
		if isOfOneServer || err != nil {
			return p, err
		}
		if err := c.EndReading(ctx); err != nil {
			return p, err
		}
	}
	return Point{}, fmt.Errorf("%w: each transaction reaches another server; connect to one of them", ErrSetup)
}

func (c *Conn) tryPoint(ctx context.Context) (p Point, isOfOneServer bool, err error) {
	if p.Log, err = c.ReadLog(ctx); err != nil {
		return p, false, err
	}
	if err := c.BeginReading(ctx); err != nil {
		return p, false, err
	}
	end := logEnd
	if p.System == "" {
		end = "null"
	}
	type seen struct {
		Log
		Bound, Next uint64
	}
	rows, err := Select[seen](ctx, c, "select "+serverColumns+", "+end+` as end,
		pg_snapshot_xmin(pg_current_snapshot())::text::numeric as bound, pg_snapshot_xmax(pg_current_snapshot())::text::numeric as next`)
	if err != nil {
		return p, false, err
	}
	now := rows[0]
	p.Bound, p.Next = now.Bound, now.Next
	if p.System == "" {
		p.End, now.End = manifest.LSN(p.Next), manifest.LSN(p.Next)
	}
	p.Snapshot, err = c.export(ctx, now.End)
	return p, now.Started == p.Started && now.IsStandby == p.IsStandby, err
}
