package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/ledgerfold/ledgerfold/internal/source/mysql/gtid"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

// Offset is a place in the log files of one server. It means nothing on another server, so no cursor continues from one.
type Offset struct {
	File  string `json:"file"`
	Bytes uint64 `json:"bytes"`
}

// Compare returns -1, 0 or 1. The names of the files end with a number, which can outgrow its zeros.
func (o Offset) Compare(other Offset) int {
	return cmp.Or(cmp.Compare(len(o.File), len(other.File)), strings.Compare(o.File, other.File), cmp.Compare(o.Bytes, other.Bytes))
}

func parseOffset(file, bytes string) (Offset, error) {
	n, err := strconv.ParseUint(bytes, 10, 64)
	if err != nil {
		return Offset{}, fmt.Errorf("%w: %q is no position in a log file", failure.ErrProtocol, bytes)
	}
	return Offset{file, n}, nil
}

func isSyntax(err error) bool { return hasCode(err, mysql.ER_PARSE_ERROR) }

// logStatus returns the file, the offset and the two filters of the log.
func (c *Conn) logStatus(ctx context.Context) (row []string, err error) {
	if !c.IsMariaDB {
		row, err = c.Row(ctx, "show binary log status")
	}
	if c.IsMariaDB || isSyntax(err) { // before 8.2
		row, err = c.Row(ctx, "show master status")
	}
	return row, c.withGrant(err)
}

// End returns where the log ends. A server writes its log before a transaction becomes visible, so the log through there has all that
// any earlier snapshot shows. The GTIDs of the server do not: MySQL updates them last.
func (c *Conn) End(ctx context.Context) (Offset, error) {
	row, err := c.logStatus(ctx)
	if err != nil {
		return Offset{}, err
	}
	return parseOffset(row[0], row[1])
}

// Now returns the time of the server.
func (c *Conn) Now(ctx context.Context) (time.Time, error) {
	row, err := c.Row(ctx, "select now(6)")
	if err != nil {
		return time.Time{}, err
	}
	return time.Parse(time.DateTime, row[0])
}

func (c *Conn) gtids(ctx context.Context, expression string) (gtid.Set, error) {
	row, err := c.Row(ctx, "select "+expression)
	if err != nil {
		return gtid.Set{}, err
	}
	return gtid.Parse(row[0])
}

// Executed returns the transactions of the server. It may lack those that are being committed.
func (c *Conn) Executed(ctx context.Context) (gtid.Set, error) {
	if c.IsMariaDB {
		return c.gtids(ctx, "@@global.gtid_binlog_pos")
	}
	return c.gtids(ctx, "@@global.gtid_executed")
}

// Purged returns the transactions of the server that its log no longer has.
func (c *Conn) Purged(ctx context.Context) (gtid.Set, error) {
	if !c.IsMariaDB {
		return c.gtids(ctx, "@@global.gtid_purged")
	}
	files, err := c.Rows(ctx, "show binary logs")
	if err != nil || len(files) == 0 {
		return gtid.Set{}, c.withGrant(err)
	}
	return c.gtids(ctx, "binlog_gtid_pos("+Literal(files[0][0])+", 4)")
}

// commitLimit is how long a transaction may take from the log until it is visible. A semi-synchronous commit waits for up to ten seconds.
const commitLimit = 12 * time.Second

// poll asks until the answer is true or some time has passed, and returns the last answer.
func poll(ctx context.Context, limit time.Duration, ask func() (bool, error)) (bool, error) {
	giveUp := time.Now().Add(limit)
	for pause := 200 * time.Microsecond; ; pause = min(2*pause, 200*time.Millisecond) {
		if isDone, err := ask(); isDone || err != nil || time.Now().After(giveUp) {
			return isDone, err
		}
		select {
		case <-ctx.Done():
			return false, context.Cause(ctx)
		case <-time.After(pause):
		}
	}
}

// AwaitExecuted is Executed, but first waits for those of some transactions that are in the log and not yet committed. So the server
// does not have a wanted transaction that the result lacks.
func (c *Conn) AwaitExecuted(ctx context.Context, wanted gtid.Set) (executed gtid.Set, err error) {
	hasAll := func() (bool, error) {
		executed, err = c.Executed(ctx)
		return executed.HasAll(wanted), err
	}
	if isThere, err := hasAll(); isThere || err != nil || c.IsMariaDB {
		return executed, err
	}
	_, err = poll(ctx, commitLimit, func() (bool, error) {
		row, err := c.Row(ctx, "select @@global.gtid_owned") // as in uuid:7#12, with the thread that commits it
		if err != nil {
			return false, err
		}
		isThere, err := hasAll()
		return isThere || row[0] == "", err
	})
	return executed, err
}

// BeginSnapshot makes the connection read the database as it is now. It returns transactions that the snapshot certainly has, among them
// some wanted ones. The server does not tell which others it has, but they are all before a later End.
func (c *Conn) BeginSnapshot(ctx context.Context, wanted gtid.Set) (lower gtid.Set, _ error) {
	if err := c.Exec(ctx, "set session transaction isolation level repeatable read"); err != nil {
		return lower, err
	}
	hasWanted, err := poll(ctx, commitLimit, func() (_ bool, err error) {
		lower, err = c.Executed(ctx)
		return lower.HasAll(wanted), err
	})
	isBegun := false
	switch {
	case err != nil:
		return lower, err
	case hasWanted && c.IsMariaDB:
		isBegun, err = c.beginBehindLog(ctx)
	case hasWanted:
		isBegun, err = true, c.Exec(ctx, beginSnapshot)
	}
	if err == nil && !isBegun {
		err = fmt.Errorf("%w: the server has not committed the transactions through %s", failure.ErrBlocked, wanted)
	}
	if err != nil {
		return lower, err
	}
	return lower, c.Exec(ctx, "savepoint unlocked")
}

const beginSnapshot = "start transaction with consistent snapshot, read only"

// beginBehindLog begins a snapshot of MariaDB that has all transactions of its log so far. MariaDB updates its GTIDs before the commit.
func (c *Conn) beginBehindLog(ctx context.Context) (bool, error) {
	end, err := c.End(ctx)
	if err == nil {
		err = c.awaitXA(ctx)
	}
	if err != nil {
		return false, err
	}
	return poll(ctx, commitLimit, func() (bool, error) {
		if err := c.Exec(ctx, beginSnapshot); err != nil {
			return false, err
		}
		rows, err := c.Rows(ctx, "show status like 'binlog_snapshot_%'")
		if err != nil || len(rows) != 2 {
			return false, err
		}
		at, err := parseOffset(rows[0][1], rows[1][1])
		return at.Compare(end) >= 0, err
	})
}

// awaitXA gives the prepared XA transactions of MariaDB a moment to end. The position of a snapshot includes an XA COMMIT as soon as it is
// logged, although InnoDB follows a little later. A transaction that stays prepared for that long is not being committed.
func (c *Conn) awaitXA(ctx context.Context) error {
	const moment = 500 * time.Millisecond
	waiting, err := c.Rows(ctx, "xa recover")
	if err != nil || len(waiting) == 0 {
		return err
	}
	_, err = poll(ctx, moment, func() (bool, error) {
		prepared, err := c.Rows(ctx, "xa recover")
		waiting = slices.DeleteFunc(waiting, func(xid []string) bool {
			return !slices.ContainsFunc(prepared, func(other []string) bool { return slices.Equal(xid, other) })
		})
		return len(waiting) == 0, err
	})
	return err
}

// Unlock frees the tables that a snapshot of MySQL has read, and keeps the snapshot. An ALTER TABLE waits for these locks, and each write
// waits behind it. Unlock fails if the server has ended the transaction, as it does after a deadlock.
func (c *Conn) Unlock(ctx context.Context) error {
	err := c.Exec(ctx, "rollback to savepoint unlocked")
	if hasCode(err, mysql.ER_SP_DOES_NOT_EXIST) {
		return fmt.Errorf("%w: the server has ended the snapshot", ErrAltered)
	}
	return err
}
