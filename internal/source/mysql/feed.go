package mysql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/gtid"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/values"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// feed is one cycle of one server. Read fills it; afterwards its members use it at the same time, and change only themselves.
type feed struct {
	setup server.Setup

	mu       sync.Mutex // guards the following, except during Read
	conn     *server.Conn
	listed   map[string]map[string]*catalog.Table // by database and table
	decoders map[string]*values.Decoder           // by character set

	pass    source.Pass
	members []*table
	now     time.Time // of the server, when the reading began
	spool   database.Spool

	executed gtid.Set      // by the server, when the reading began
	start    gtid.Set      // of the reading
	sequence gtid.Sequence // the transactions that were read
	position gtid.Set      // start with these: the end of the cycle
	last     stamp         // of these; zero: there are none
	reached  server.Offset // behind them
	end      server.Offset
	isCut    bool // the time was too short to read through the end of the log

	snapshot    *snapshot // nil: no member needs one, or snapshotErr
	snapshotErr error
}

// openFeed connects, and checks the settings of the server.
func openFeed(ctx context.Context, address server.Address) (*feed, error) {
	conn, err := address.Connect(ctx)
	if err != nil {
		return nil, err
	}
	setup, err := conn.ReadSetup(ctx)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &feed{conn: conn, setup: setup, listed: make(map[string]map[string]*catalog.Table), decoders: make(map[string]*values.Decoder)}, nil
}

// Close ends the connections and frees the spool.
func (f *feed) Close() {
	if f.snapshot != nil {
		f.snapshot.close()
	}
	f.conn.Close()
	f.spool.Close()
}

// list returns the tables of the databases that match a pattern, by their whole names.
func (f *feed) list(ctx context.Context, pattern string) (map[string]*catalog.Table, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	visible, err := catalog.Databases(ctx, f.conn)
	if err != nil {
		return nil, err
	}
	databases := slices.DeleteFunc(slices.Clone(visible), func(name string) bool { return !names.Pattern(pattern).MatchString(name) })
	if len(databases) == 0 && !names.IsPattern(pattern) {
		return nil, source.Missing(fmt.Errorf("the account sees no database %s; it sees %s. If that database exists, run as an administrator: GRANT SELECT ON %s.* TO %s;",
			pattern, database.ShortList(visible), server.Quote(pattern), f.conn.Account))
	}
	all := make(map[string]*catalog.Table)
	for _, name := range databases {
		if f.listed[name] == nil {
			f.listed[name], err = catalog.List(ctx, f.conn, name)
		}
		if err != nil {
			return nil, err
		}
		for _, t := range f.listed[name] {
			all[t.Name.String()] = t
		}
	}
	return all, nil
}

// decoder returns that of a character set, or nil if it needs none.
func (f *feed) decoder(ctx context.Context, charset string) (_ *values.Decoder, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.decoders[charset] == nil && !values.IsUTF8(charset) {
		f.decoders[charset], err = values.ReadDecoder(ctx, f.conn, charset)
	}
	return f.decoders[charset], err
}

// Read is that of source.Group. It reads the topics before it asks the server anything, so all that it learns is newer than they are.
func (f *feed) Read(ctx context.Context, pass source.Pass) (err error) {
	f.pass = pass
	var loading errgroup.Group
	loading.SetLimit(16)
	for _, m := range pass.Members {
		t := m.Source.(*table)
		t.Member = m
		f.members = append(f.members, t)
		loading.Go(func() error {
			t.load(ctx)
			return nil // a topic that cannot be read fails alone
		})
	}
	_ = loading.Wait()
	if len(f.members) == 0 {
		return ctx.Err()
	}
	if err := f.readChanges(ctx); err != nil {
		return err
	}
	if f.isCut || (pass.IsDryRun && !pass.IsResync) {
		return nil
	}
	return f.takeSnapshot(ctx)
}

// readChanges reads the log from the cursors through its end.
func (f *feed) readChanges(ctx context.Context) (err error) {
	var read gtid.Set
	for _, t := range f.members {
		if t.from != nil && !t.from.IsGone {
			read.AddAll(t.from.read())
		}
	}
	if f.now, err = f.conn.Now(ctx); err != nil {
		return err
	}
	if f.executed, err = f.conn.AwaitExecuted(ctx, read); err != nil {
		return err
	}
	purged, err := f.conn.Purged(ctx)
	if err != nil {
		return err
	}
	if err := f.readCatalog(ctx, f.members); err != nil {
		return err
	}
	for _, t := range f.members {
		t.checkContinuity(purged)
	}

	err = f.readFromCursors(ctx, f.probed(purged))
	if errors.Is(err, server.ErrNoLog) { // perhaps only not from before the last transactions
		err = f.readFromCursors(ctx, nil)
	}
	if errors.Is(err, server.ErrNoLog) {
		for _, t := range f.members {
			if t.changes != nil {
				t.lose(err.Error())
			}
		}
		if f.executed, err = f.conn.Executed(ctx); err == nil {
			err = f.readFromCursors(ctx, nil)
		}
	}
	for _, t := range f.members {
		t.checkColumns()
	}
	return asTemporary(err)
}

func asTemporary(err error) error {
	if errors.Is(err, server.ErrNoLog) {
		return fmt.Errorf("%w: %w", failure.ErrBlocked, err)
	}
	return err
}

// readCatalog gives some members the definitions that their tables have now.
func (f *feed) readCatalog(ctx context.Context, members []*table) error {
	wanted := make(map[string][]string)
	for _, t := range members {
		wanted[t.name.Database] = append(wanted[t.name.Database], t.name.Table)
	}
	for _, database := range slices.Sorted(maps.Keys(wanted)) {
		found, err := catalog.Read(ctx, f.conn, database, wanted[database]...)
		if err != nil {
			return err
		}
		for _, t := range members {
			if t.name.Database == database {
				t.define(found[t.name.Table])
			}
		}
	}
	return nil
}

// probed returns the transactions to read once more, for their times: the last one of each cursor, and that of the server for new cursors.
func (f *feed) probed(purged gtid.Set) (ids []gtid.ID) {
	source := f.setup.OwnSource
	if sources := f.executed.Sources(); len(sources) == 1 {
		source = sources[0]
	}
	if last, hasAny := f.executed.Last(source); hasAny {
		ids = append(ids, last)
	}
	for _, t := range f.members {
		if t.changes != nil && t.from.Last != (stamp{}) {
			ids = append(ids, t.from.Last.ID)
		}
	}
	return slices.DeleteFunc(ids, purged.Has)
}

// maxSpoolBytes bounds the changes that a cycle with a deadline takes, as they are compressed in its temporary file. A Lambda function
// has 512 MiB for such files.
const maxSpoolBytes = 256 << 20

// readFromCursors is one try of readChanges.
func (f *feed) readFromCursors(ctx context.Context, probed []gtid.ID) (err error) {
	f.spool.Close()
	f.start = f.executed
	for _, t := range f.members {
		if t.changes != nil {
			t.lane = lane{from: t.from, changes: newChangeLog(t.from.Definition, &f.spool)}
			f.start = f.start.Common(t.from.position)
		}
	}
	for _, id := range probed {
		f.start = f.start.Without(id)
	}
	f.position, f.sequence, f.last, f.reached = f.start.Clone(), gtid.Sequence{}, stamp{}, server.Offset{}

	r := f.newRouter(nil)
	if deadline, ends := ctx.Deadline(); ends && !f.pass.IsResync {
		until := time.Now().Add(time.Until(deadline) / 4)
		r.isEnough = func() bool {
			isOver := f.spool.FileBytes() > maxSpoolBytes || time.Now().After(until)
			return isOver && f.sequence.Len() > uint64(len(probed))
		}
	}
	err = f.readLog(ctx, r)
	f.isCut = err == server.ErrEnough
	if f.isCut {
		return nil
	}
	return err
}

// readLog goes on through the present end of the log.
func (f *feed) readLog(ctx context.Context, r *router) (err error) {
	if f.end, err = f.conn.End(ctx); err != nil {
		return err
	}
	f.reached, err = f.conn.ReadLog(ctx, server.Start{At: f.reached, After: f.position}, f.end, r)
	return err
}

// takeSnapshot moves the end of the cycle behind a snapshot, if a member needs one. It tries until the overlap makes none of them stale,
// which costs little, because no row was read yet. A member for which that fails waits for the next cycle.
func (f *feed) takeSnapshot(ctx context.Context) error {
	const maxTries = 40
	for try := 1; try <= maxTries; try++ {
		needy := slices.DeleteFunc(slices.Clone(f.members), func(t *table) bool { return !t.needsSnapshot() })
		if !slices.ContainsFunc(needy, func(t *table) bool { return !t.hasSnapshot() }) {
			return nil
		}
		if err := f.readParents(ctx, needy); err != nil {
			return err
		}
		if f.snapshot == nil {
			f.snapshot, f.snapshotErr = f.openSnapshot(ctx)
		}
		if f.snapshotErr == nil {
			f.snapshotErr = f.snapshot.begin(ctx, f.position, needy)
		}
		for _, t := range f.members {
			t.overlap, t.isSpoiled = nil, false
		}
		if f.snapshotErr != nil {
			return ctx.Err() // only the tables that need it fail
		}
		for _, t := range needy {
			if t.definition != nil {
				t.overlap = newChangeLog(t.definition, &f.spool)
			}
		}
		if err := f.readLog(ctx, f.newRouter(&f.snapshot.lower)); err != nil {
			return asTemporary(err)
		}
	}
	return nil
}

// readParents completes the definitions of some members, and reads them again if DDL may have changed them. The log shows afterwards
// whether they still hold.
func (f *feed) readParents(ctx context.Context, members []*table) error {
	members = slices.DeleteFunc(slices.Clone(members), func(t *table) bool { return t.overlap != nil && !t.isOutdated })
	if err := f.readCatalog(ctx, members); err != nil {
		return err
	}
	families := catalog.Families{Conn: f.conn}
	for _, t := range members {
		t.isOutdated = false
		if t.definition == nil {
			continue
		}
		var err error
		t.definition.Parents, err = families.ParentsOf(ctx, t.found)
		if errors.Is(err, failure.ErrDenied) || errors.Is(err, server.ErrAltered) {
			t.err = err
		} else if err != nil {
			return err
		}
	}
	return nil
}

// Follow is that of source.Group. A table that the options name stays missing, which is an error.
func (f *feed) Follow(_ context.Context, o source.Options, m *manifest.Manifest) (*source.Match, error) {
	options, err := parse(&o)
	if err != nil || !names.IsPattern(options.name()) {
		return nil, err
	}
	c, err := cursorOf(m)
	if c == nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !names.Pattern(options.name()).MatchString(c.Name.String()) || f.listed[c.Name.Database][c.Name.Table] != nil {
		return nil, nil
	}
	match := f.newMatch(c.Name, o)
	match.IsFormer, match.Source.(*table).isFormer = true, true
	return match, nil
}

// Served is that of source.Group. The server keeps nothing for a topic.
func (f *feed) Served(context.Context, objstore.Store, []string) []string { return nil }

// Acknowledge is that of source.Group, and has nothing to do. So a sync that stops cannot fill the disk of the server.
func (f *feed) Acknowledge(context.Context) error { return nil }
