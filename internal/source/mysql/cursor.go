package mysql

import (
	"encoding/json/v2"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/gtid"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// logName is manifest.Database.Log. All servers share it, because GTIDs mean the same on each.
const logName = "mysql"

// cursor is a manifest.Database. Its exported fields are the State of that.
type cursor struct {
	turn     int64
	position gtid.Set // the topic has the changes of these transactions
	order    uint64   // see orderAfter
	isInside bool     // it also has the first Rows changes of Last
	notes    []string

	renamedTo []string // see manifest.Database

	ReadAt int64 `json:"read_at,string"` // when the cycle that has stored it began, by the clock of the server, in microseconds

	Name       catalog.Name        `json:"name"`
	Definition *catalog.Definition `json:"table"` // at position

	// Last is the last transaction that was read. A server that was restored gives its number to another one, and only the time shows that.
	Last stamp `json:"last,omitzero"`
	Rows int64 `json:"rows,omitzero"`

	// EventTime is that of the last message. Event times never go back, although the clock of the server may.
	EventTime segments.Millis `json:"event_time"`

	Copy copyJob `json:"copy,omitzero"`

	// End is where the log ended. It only tells when the cursor of an idle table should move on.
	End server.Offset `json:"end"`

	LogsCascades bool `json:"logs_cascades,omitzero"` // the server did
	IsGone       bool `json:"gone,omitzero"`          // the table is, so the cursor no longer moves
}

// stamp identifies a transaction.
type stamp struct {
	ID     gtid.ID `json:"gtid"`
	Micros int64   `json:"micros,string"` // see server.Txn.Stamp
}

// copyJob is what is left of a snapshot or a repair. The rows through a bound are as the table has them at the cursor, and the others may not be.
type copyJob struct {
	isActive bool
	through  bound // nil: no row

	Index    string `json:"index,omitempty"`   // in whose order the bound is
	Compares bool   `json:"compares,omitzero"` // the topic may have the later rows already, so only differences are added
	Sweeps   bool   `json:"sweeps,omitzero"`   // the topic may have rows that the table lacks
	Rekeys   bool   `json:"rekeys,omitzero"`   // a stored row with the key of a row of the table is another row

	Restarts int `json:"restarts,omitzero"` // how often the table has gone stale during a pause, which has undone the progress

	IsScanned bool `json:"scanned,omitzero"` // no row lies behind the bound

	// HasLaterRows says that the tasks of a backfill have copied the rows, each at some time after the cursor. The topic equals the table
	// only at an end that was found after their commit.
	HasLaterRows bool `json:"later_rows,omitzero"`

	MissesWrites bool   `json:"misses_writes,omitzero"` // the log may lack inserts of the table
	Suspicion    string `json:"suspicion,omitempty"`    // why a difference is a change that the log lacks; "" if it is none
}

// restart makes the job compare the whole table.
func (j *copyJob) restart() {
	j.isActive, j.through, j.Compares, j.Sweeps, j.IsScanned = true, nil, true, true, false
}

// cursorOf returns nil if a version has no cursor of this source. m may be nil.
func cursorOf(m *manifest.Manifest) (*cursor, error) {
	if m == nil || m.DatabaseCursor == nil || m.DatabaseCursor.Log != logName {
		return nil, nil
	}
	d := m.DatabaseCursor
	c := &cursor{turn: d.Turn, order: d.Order, isInside: d.IsInsideTransaction, notes: d.Notes, renamedTo: d.RenamedTo}
	position, err := gtid.Parse(d.Position)
	err = errors.Join(err, json.Unmarshal(d.State, c))
	c.position, c.Copy.isActive = position, d.IsCopying
	if d.CopiedThrough != nil {
		err = errors.Join(err, json.Unmarshal(d.CopiedThrough, &c.Copy.through))
	}
	if err != nil || c.Definition == nil {
		return nil, fmt.Errorf("%w: the cursor of its table cannot be read: %v", manifest.ErrDamaged, err)
	}
	return c, nil
}

// stored returns the cursor for a commit, without its turn.
func (c *cursor) stored(engine string) *manifest.Database {
	d := &manifest.Database{
		Engine: engine, Log: logName, Table: c.Name.String(), Key: c.Definition.KeySpelling(), Position: c.position.String(), Order: c.order,
		IsCopying: c.Copy.isActive, IsInsideTransaction: c.isInside, Notes: c.notes, RenamedTo: c.renamedTo,
	}
	d.State, _ = json.Marshal(c) // it has only plain values, and names that the server has sent as UTF-8
	if c.Copy.through != nil {
		d.CopiedThrough, _ = json.Marshal(c.Copy.through)
	}
	return d
}

// read returns all transactions of which the topic has anything.
func (c *cursor) read() gtid.Set {
	all := c.position.Clone()
	if c.isInside {
		all.Add(c.Last.ID)
	}
	return all
}

// orderAfter returns manifest.Database.Order, which counts the transactions that the topic has passed. It goes on from an earlier cursor,
// which can be nil, so that it does not fall if the server is restored.
func (c *cursor) orderAfter(earlier *cursor) uint64 {
	read := c.read()
	if earlier == nil {
		return read.Count()
	}
	return earlier.order + read.Count() - read.Common(earlier.read()).Count()
}

// hasAnother reports whether the cursor ends with another transaction than one of the log that has the same number.
func (c *cursor) hasAnother(txn stamp) bool {
	if c.Last.ID.Place() == txn.ID.Place() {
		return c.Last != txn
	}
	end, _ := c.position.Last(txn.ID.Source)
	return end != txn.ID
}

// isSame reports whether two cursors were stored by the same commit. Either can be nil.
func (c *cursor) isSame(other *cursor) bool {
	return c != nil && other != nil && c.turn == other.turn && c.ReadAt == other.ReadAt
}
