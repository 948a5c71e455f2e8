package postgres

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// session is the connection of one cycle, with what it has read of the database. The group of each method embeds one.
type session struct {
	target
	conn     *server.Conn
	decoder  *server.Decoder
	started  string // see catalog.Setup
	identity server.Identity
	catalog  *catalog.Catalog // is never older than identity

	pass     source.Pass
	sources  []*synced // of the members of the pass
	progress *progress
	window   window
	retained int64 // bytes of WAL

	snapshot    *server.Snapshot // nil: no member needs one, or snapshotErr
	snapshotErr error
	copiers     *copiers

	// replacedScans stand in for those of the server, unless they are nil.
	replacedScans scans
}

// window is the part of a log that a cycle can read: the transactions that commit from confirmed on, and before end.
type window struct {
	system, slot   string
	started        string // see catalog.Setup
	confirmed, end manifest.LSN
	flushed        manifest.LSN // the end of the log after the topics were read
	isNewSlot      bool

	formerSystem string // the cluster from which pg_upgrade has carried the slot over, or ""
}

// continues reports whether the positions of a cursor are those of the window's log.
func (w *window) continues(c *manifest.Postgres) bool {
	return c.System == w.system || (c.System == w.formerSystem && c.System != "")
}

func connect(ctx context.Context, t target) (*session, error) {
	conn, err := t.address.Connect(ctx)
	if err != nil {
		return nil, classify(err)
	}
	return &session{target: t, conn: conn, decoder: conn.Decoder(), copiers: newCopiers()}, nil
}

// Close ends the connections.
func (f *session) Close() {
	f.conn.Close()
	f.copiers.close()
}

// join makes a table a member of the pass.
func (f *session) join(t *synced, m source.Member) {
	t.Member = m
	f.sources = append(f.sources, t)
}

// loadTopics reads the topics of the members. One that cannot be read fails alone.
func (f *session) loadTopics(ctx context.Context) error {
	var loading errgroup.Group
	loading.SetLimit(16)
	for _, t := range f.sources {
		loading.Go(func() error {
			t.load(ctx)
			return nil
		})
	}
	_ = loading.Wait()
	return ctx.Err()
}

// canCopy reports whether the snapshot has the tables as they are at the end of the window.
func (f *session) canCopy() bool { return f.snapshot != nil && f.snapshot.At == f.window.end }

// lag returns the lag of a table that has no changes left.
func (f *session) lag() source.Lag {
	l := source.Lag{IsKnown: true, Retained: f.retained}
	if former := f.window.formerSystem; former != "" {
		l.Slot, l.FormerSlot = source.SlotID(f.window.system, f.slot), source.SlotID(former, f.slot)
	}
	return l
}

func (f *session) ownsSlot() bool {
	return f.progress.exists() || f.progress.isClaimed || slices.ContainsFunc(f.sources, func(t *synced) bool {
		return t.loaded.cursor != nil && t.loaded.cursor.System == f.identity.System && t.loaded.cursor.Slot == f.slot
	})
}

// classify makes a source.UsageError of an error that only a change of the database or of the options can end.
func classify(err error) error {
	if errors.Is(err, server.ErrSetup) {
		return source.Usagef("%w", err)
	}
	return err
}
