package mysql

import (
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/gtid"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/values"
)

// router is the server.Handler that fills the lanes of a feed.
type router struct {
	*feed
	lower    *gtid.Set   // of the snapshot; nil without one
	isEnough func() bool // is asked between transactions; it may be nil

	watchers map[string]*watchers // by the name of a table; see keyOf
	probes   map[gtid.ID][]*table // whose cursors end with a transaction; see gtid.ID.Place

	txn       server.Txn
	isKnown   bool // the feed has had this transaction
	isOverlap bool

	name  []byte
	image *values.Image // of the last parent
}

// watchers are the members that the events of one table concern.
type watchers struct {
	own      []*table
	children []child
}

type child struct {
	*table
	parent catalog.Parent
}

func (f *feed) newRouter(lower *gtid.Set) *router {
	r := &router{feed: f, lower: lower, watchers: make(map[string]*watchers), probes: make(map[gtid.ID][]*table)}
	of := func(name catalog.Name) *watchers {
		key := string(r.keyOf([]byte(name.Database), []byte(name.Table)))
		if r.watchers[key] == nil {
			r.watchers[key] = new(watchers)
		}
		return r.watchers[key]
	}
	for _, t := range f.members {
		of(t.name).own = append(of(t.name).own, t)
		for _, parent := range t.parents() {
			of(parent.Name).children = append(of(parent.Name).children, child{t, parent})
		}
		if t.changes == nil {
			continue
		}
		for _, id := range append(t.from.position.Ends(), t.from.Last.ID) {
			r.probes[id.Place()] = append(r.probes[id.Place()], t)
		}
	}
	return r
}

// keyOf returns a key of r.watchers, which is valid until the next call.
func (r *router) keyOf(database, table []byte) []byte {
	r.name = append(append(append(r.name[:0], database...), 0), table...)
	if r.setup.IgnoresCase {
		return []byte(strings.ToLower(string(r.name)))
	}
	return r.name
}

// parents returns those of the definitions with which the lane reads.
func (l *lane) parents() (all []catalog.Parent) {
	for _, log := range []*changeLog{l.changes, l.overlap} {
		if log != nil {
			all = append(all, log.definition.Parents...)
		}
	}
	return all
}

// Begin is that of server.Handler.
func (r *router) Begin(txn server.Txn) error {
	if r.isEnough != nil && r.isEnough() {
		return server.ErrEnough
	}
	r.txn, r.isKnown, r.isOverlap = txn, r.position.Has(txn.ID), r.lower != nil && !r.lower.Has(txn.ID)
	if r.isKnown && r.conn.IsMariaDB { // its positions cannot tell such transactions apart
		return fmt.Errorf("%w: the GTID %s is out of order, which gtid_strict_mode prevents", server.ErrNoLog, txn.ID)
	}
	if r.isKnown {
		return nil
	}
	r.position.Add(txn.ID)
	r.sequence.Append(txn.ID)
	r.last = stamp{txn.ID, txn.Stamp}
	for _, t := range r.probes[txn.ID.Place()] {
		if t.from.hasAnother(r.last) {
			t.lose(fmt.Sprintf("the transaction %s is another one than the topic has read, as after a restore of the database", txn.ID))
		}
	}
	return nil
}

// makeStale notes a cause in the current transaction.
func (r *router) makeStale(t *table, c cause) {
	if t.follows(r.txn.ID) {
		t.stale[c] = r.txn.ID
		if causes[c].endsDefinition && !t.hasEnded() {
			t.endedAt = r.txn.ID
		}
	}
	t.isSpoiled = t.isSpoiled || r.isOverlap
	t.isOutdated = t.isOutdated || c == byDDL || c == byParentDDL
}

// Statement is that of server.Handler.
func (r *router) Statement(database string, text []byte) error {
	s := parseStatement(database, text)
	r.txn.IsXA = r.txn.IsXA || s.kind == beginsXA
	if r.isKnown || s.kind == harmless || s.kind == beginsXA {
		return nil
	}
	for _, t := range r.members {
		switch s.kind {
		case commitsXA: // its rows may be in an earlier cycle
			r.makeStale(t, byXACommit)
		case otherStatement:
			r.makeStale(t, byStatement)
		}
		if s.mayRedefine(t.name) {
			r.makeStale(t, byDDL)
			t.noteMigration(&s)
		}
		if t.isFormer && s.kind == definesTables && s.has("rename") && (t.newNames != nil || s.names(t.name)) {
			r.noteNewNames(t, &s)
		}
		for _, parent := range t.parents() {
			if s.mayRedefine(parent.Name) || (parent.IsMissing() && s.names(parent.Name)) {
				r.makeStale(t, byParentDDL)
			}
		}
	}
	return nil
}

// noteNewNames collects what a table that is gone may be called now.
func (r *router) noteNewNames(t *table, s *statement) {
	if t.newNames == nil {
		t.newNames = make(map[string]bool)
	}
	for _, other := range r.members {
		if !other.isFormer && s.names(other.name) {
			t.newNames[other.name.String()] = true
		}
	}
}

// noteMigration takes a statement that may have redefined the table.
func (l *lane) noteMigration(s *statement) {
	if l.from == nil || s.kind == otherStatement {
		return
	}
	for _, reading := range s.readings() {
		l.renames = append(l.renames, reading.renames())
		l.mayBeReplaced = l.mayBeReplaced || reading.mayReplaceTable()
	}
}

// Rows is that of server.Handler.
func (r *router) Rows(e *server.RowsEvent) error {
	w := r.watchers[string(r.keyOf(e.Database, e.Table))]
	if w == nil || r.isKnown {
		return nil
	}
	for _, t := range w.own {
		if err := r.route(t, e); err != nil {
			return err
		}
	}
	for _, c := range w.children {
		isLogged := r.setup.LogsCascades && r.txn.MayLogCascades && (c.from == nil || c.from.LogsCascades)
		if !isLogged && r.mayCascade(e, c.parent) {
			r.makeStale(c.table, byCascade)
			c.noteCascade(e, c.parent, r.txn.ID)
		}
	}
	return nil
}

// noteCascade follows an event of a parent that may have changed the table.
func (l *lane) noteCascade(e *server.RowsEvent, parent catalog.Parent, id gtid.ID) {
	if !l.follows(id) {
		return
	}
	isUpdate := e.Action == server.Update && len(parent.OnUpdate) > 0
	l.hasMasks = l.hasMasks || (isUpdate && l.hasHiddenUpdates) // it may undo the earlier one
	l.hasHiddenUpdates = l.hasHiddenUpdates || isUpdate || parent.SetsNull
}

// route gives a member an event of its table.
func (r *router) route(t *table, e *server.RowsEvent) error {
	if r.txn.IsXA { // it may yet be rolled back
		r.makeStale(t, byXARows)
		return nil
	}
	index := r.sequence.Len() - 1
	if follows := t.follows(r.txn.ID); follows && t.hasEnded() {
		t.hasSkips = true
	} else if follows {
		t.hasMasks = t.hasMasks || t.hasHiddenUpdates || (t.stale[byCascade] != gtid.ID{} && e.Action != server.Delete)
		c, isStale, err := t.changes.add(e, r.txn, index)
		if err != nil {
			return err
		}
		if isStale {
			r.makeStale(t, c)
		}
	}
	if t.overlap == nil || !r.isOverlap {
		return nil
	}
	_, isStale, err := t.overlap.add(e, r.txn, index)
	t.isSpoiled = t.isSpoiled || isStale
	return err
}

// mayCascade reports whether an event of a parent can have changed its child.
func (r *router) mayCascade(e *server.RowsEvent, parent catalog.Parent) bool {
	switch {
	case e.Action != server.Update:
		return e.Action == server.Delete && parent.OnDelete
	case parent.IsVersioned:
		return true
	case len(parent.OnUpdate) == 0:
		return false
	case len(e.Types) != parent.Width && !r.conn.IsMariaDB: // a hidden primary key has moved the other columns
		return true
	}
	if !r.image.Is(e.Types, e.Meta) {
		r.image = values.NewImage(e.Types, e.Meta)
	}
	rest, err := e.Images()
	if e.IsPartial || r.image == nil || err != nil {
		return true
	}
	before, after := make([][]byte, r.image.Width()), make([][]byte, r.image.Width())
	for len(rest) > 0 {
		rest, err = r.image.Cut(rest, before)
		if err == nil {
			rest, err = r.image.Cut(rest, after)
		}
		if err != nil || differIn(parent.OnUpdate, before, after) {
			return true
		}
	}
	return false
}
