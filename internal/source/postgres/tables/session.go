// Package tables has what both methods know of a table of Postgres and of its topic.
//
//	target.go      what the options name
//	session.go     the connection, the catalog and the snapshot of a cycle
//	synced.go      a table with its topic, and why it may be refused; state.go has what plans need of both
//	migration.go   the migrations that need no repair
//	importer.go    the cursor and the commits of an import
//	progress.go    what the store knows of the slot, and of topics that had nothing to commit
//	drop.go        follows the columns that are never stored through changes of names; droprecord.go stores their numbers
//	backfill.go    a first copy that many processes share
package tables

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Session is the connection of one cycle, with what it has read of the database. The group of each method embeds one.
type Session struct {
	Target
	Conn     *server.Conn
	Decoder  *server.Decoder
	Started  string // see catalog.Setup
	Identity server.Identity
	Catalog  *catalog.Catalog // is never older than identity

	Pass     source.Pass
	Sources  []*Synced // of the members of the pass
	Progress *Progress
	Window   Window
	Retained int64 // bytes of WAL

	Snapshot    *server.Snapshot // nil: no member needs one, or SnapshotErr
	SnapshotErr error
	Connections *snapshot.Connections

	// ReplacedScans stand in for those of the server, unless they are nil.
	ReplacedScans snapshot.Scans
}

// Window is the part of a log that a cycle can read: the transactions that commit from confirmed on, and before end.
type Window struct {
	System, Slot   string
	Started        string // see catalog.Setup
	Confirmed, End manifest.LSN
	Flushed        manifest.LSN // the end of the log after the topics were read
	IsNewSlot      bool

	FormerSystem string // the cluster from which pg_upgrade has carried the slot over, or ""
}

// Continues reports whether the positions of a cursor are those of the window's log.
func (w *Window) Continues(c *manifest.Postgres) bool {
	return c.System == w.System || (c.System == w.FormerSystem && c.System != "")
}

func Connect(ctx context.Context, t Target) (*Session, error) {
	conn, err := t.Address.Connect(ctx)
	if err != nil {
		return nil, Classify(err)
	}
	return &Session{Target: t, Conn: conn, Decoder: conn.Decoder(), Connections: snapshot.NewConnections()}, nil
}

// Close ends the connections.
func (f *Session) Close() {
	f.Conn.Close()
	f.Connections.Close()
}

// Join makes a table a member of the pass.
func (f *Session) Join(t *Synced, m source.Member) {
	t.Member = m
	f.Sources = append(f.Sources, t)
}

// LoadTopics reads the topics of the members. One that cannot be read fails alone.
func (f *Session) LoadTopics(ctx context.Context) error {
	var loading errgroup.Group
	loading.SetLimit(16)
	for _, t := range f.Sources {
		loading.Go(func() error {
			t.load(ctx)
			return nil
		})
	}
	_ = loading.Wait()
	return ctx.Err()
}

// CanCopy reports whether the snapshot has the tables as they are at the end of the window.
func (f *Session) CanCopy() bool { return f.Snapshot != nil && f.Snapshot.At == f.Window.End }

// Lag returns the lag of a table that has no changes left.
func (f *Session) Lag() source.Lag {
	l := source.Lag{IsKnown: true, Retained: f.Retained}
	if former := f.Window.FormerSystem; former != "" {
		l.Slot, l.FormerSlot = source.SlotID(f.Window.System, f.Slot), source.SlotID(former, f.Slot)
	}
	return l
}

func (f *Session) OwnsSlot() bool {
	return f.Progress.Exists() || f.Progress.IsClaimed || slices.ContainsFunc(f.Sources, func(t *Synced) bool {
		return t.Loaded.Cursor != nil && t.Loaded.Cursor.System == f.Identity.System && t.Loaded.Cursor.Slot == f.Slot
	})
}

// Classify makes a source.UsageError of an error that only a change of the database or of the options can end.
func Classify(err error) error {
	if errors.Is(err, server.ErrSetup) {
		return source.Usagef("%w", err)
	}
	return err
}
