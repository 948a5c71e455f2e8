package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// synced is a table with its topic. The source.Source of each method embeds one.
type synced struct {
	source.Member
	session    *session
	definition *catalog.Table // see define
	current    fingerprint    // of the definition
	departure  departure

	isNamed        bool     // by the options, and not only matched by their pattern
	givenDrop      []string // by the options
	omitsInherited bool     // likewise
	unknownDrops   []string // columns to drop that no table of its pattern has

	loaded   topicState        // when the session read it
	settings manifest.Settings // likewise
	loadErr  error
	pending  pendingDrop // of the record when the session read it
	hasLeft  bool        // the publication, during the cycle
}

// departure tells what has become of a table that a method follows after it has lost its name.
type departure interface {
	source.Departing

	// IsRetiring reports whether all that is left for the topic is its last commit.
	IsRetiring() bool

	// HasSuccessor reports whether another member has the table under its new name.
	HasSuccessor() bool
}

// fate is what has become of such a table.
type fate struct {
	name    string // that the table had
	newName string // "" if it was dropped
	parent  string // the table of which it has become a partition, or ""
}

// note says that to people.
func (f *fate) note() string {
	switch {
	case f.parent != "":
		return fmt.Sprintf("the table %s has become a partition of %s; the topic keeps its earlier rows", f.name, f.parent)
	case f.newName == "":
		return fmt.Sprintf("the table %s was dropped; the topic keeps its last rows", f.name)
	}
	return names.RenameNote(f.name, f.newName)
}

// present is the departure of a table that has its name.
type present struct{}

func (present) IsGone() bool       { return false }
func (present) IsRetiring() bool   { return false }
func (present) HasSuccessor() bool { return false }

// newSynced returns a table of some options. It still needs a definition.
func (f *session) newSynced(options target, isNamed bool, drop []string) *synced {
	return &synced{session: f, isNamed: isNamed, givenDrop: drop, omitsInherited: options.omitsInherited, departure: present{}}
}

// noteUnknownDrops tells the tables of one pattern which names in drop are a column of none of them.
func noteUnknownDrops(siblings []*synced, drop []string) {
	unknown := slices.DeleteFunc(slices.Clone(drop), func(name string) bool {
		return slices.ContainsFunc(siblings, func(t *synced) bool { return t.definition.NumberOf(name) > 0 })
	})
	for _, t := range siblings {
		t.unknownDrops = unknown
	}
}

// define sets what the catalog says of the table.
func (t *synced) define(d *catalog.Table) {
	d = d.Inheriting(t.omitsInherited, t.session.method == bySelect)
	t.definition = d
	t.current = fingerprintOf(d)
	for _, o := range d.Omissions {
		if o.Column == "" || !slices.Contains(t.givenDrop, o.Column) {
			t.current.Notes = append(t.current.Notes, o.Text)
		}
	}
}

func (t *synced) load(ctx context.Context) {
	t.pending = t.session.progress.Pending[t.Topic]
	var m *manifest.Manifest
	m, t.loadErr = t.Latest(ctx)
	if t.loadErr == nil {
		t.loaded, t.loadErr = stateOf(ctx, m, t.session.progress)
	}
	if m != nil {
		t.settings = m.Settings
	}
}

// Refusal returns why the table cannot be replicated, or nil.
func (t *synced) Refusal() error {
	switch d := t.definition; {
	case t.hasLeft && t.session.method == bySelect:
		return fmt.Errorf("%w: %s was just dropped or renamed", manifest.ErrConflict, d.SQLName)
	case t.hasLeft:
		return fmt.Errorf("%w: %s has just left the publication", manifest.ErrConflict, d.SQLName)
	case d.Refusal != "":
		return source.Usagef("%s", d.Refusal)
	case d.Grant != "" && t.session.method == bySelect:
		return option.Errorf("%w: the role may not read all of %s. Put the columns that it may not read into {drop}, or let the owner run: %s", failure.ErrDenied, d.SQLName, d.Grant)
	case d.Grant != "":
		return fmt.Errorf("%w: the role may not read %s. Its owner can run: %s", failure.ErrDenied, d.SQLName, d.Grant)
	}
	return nil
}

// checkActions returns an error if the topic needs changes that the publication leaves out. An event table needs only inserts.
func (t *synced) checkActions() error {
	keepsAll := t.KeepsAll || t.loaded.keepsAll
	if len(t.definition.Unpublished) == 0 || keepsAll {
		return nil
	}
	return source.Usagef("%s Or, to keep a row for each published change, give the topic fold=all", catalog.LackingActions(t.session.publication, t.definition.Unpublished))
}

// check returns why the table cannot be imported with some options. dropped are the columns of drop that the topic has met before.
func (t *synced) check(drop, dropped []string) error {
	if err := cmp.Or(t.loadErr, t.Refusal(), t.checkActions()); err != nil {
		return err
	}
	if t.departure.IsRetiring() || t.current.isRemembered { // no change with such a column is imported
		return nil
	}
	for _, name := range drop {
		switch now := t.newNameOf(name, drop); {
		case now != "":
			return source.Usagef("the column %q of {drop} is now called %q in %s, and would be stored", name, now, t.definition.Name).
				WithHint("put the new name into {drop}, and run `compact repair TOPIC`")
		case slices.Contains(t.definition.Key, name):
			return source.Usagef("{drop} has the column %q, which is a part of the key of %s", name, t.definition.Name)
		case slices.Contains(t.unknownDrops, name) && !slices.Contains(dropped, name):
			return source.Usagef("no table of the source has the column %q of {drop}, which takes whole columns", name)
		}
	}
	return t.checkEarlierDrop(drop)
}

// beginBacklog returns the state of a topic, or why the table cannot be read. If that is no fault, the backlog is empty.
func (t *synced) beginBacklog(ctx context.Context, job *source.Job, m *manifest.Manifest) (b source.Backlog, s topicState, err error) {
	if t.definition.IsUnlogged && m == nil && !t.isNamed {
		return source.Backlog{Lag: source.NoLag, IsEmpty: true, Absence: t.definition.Refusal}, s, nil
	}
	b.IsGone, b.Retained = t.departure.IsGone(), t.session.retained
	b.IsRefused = t.definition.Refusal != "" && t.session.method != bySelect && !t.definition.IsUnlogged
	var memory reading.Memory
	if m != nil && len(t.unknownDrops) > 0 {
		if memory, err = reading.Of(ctx, m); err != nil {
			return b, s, err
		}
	}
	if err := t.check(job.Format.Drop, memory.Dropped); err != nil {
		return b, s, err
	}
	s, err = stateOf(ctx, m, t.session.progress)
	return b, s, err
}

// beginImport returns the settings of an import and the columns that it drops, or why the table cannot be imported.
func (t *synced) beginImport(ctx context.Context, to *source.Import) (settings ingest.Settings, drop []string, err error) {
	if settings, err = to.LogSettings(ctx, to.Format); err != nil {
		return settings, nil, err
	}
	drop = slices.Concat(settings.Format.Drop, to.Env.AlsoDrop)
	if t.departure.IsGone() { // no resync could follow a change of the option
		drop = append(drop, t.namesInDrop()...)
	}
	if err := errors.Join(t.check(drop, to.Saved.Dropped), t.checkResync(to.Env.ResyncOf, drop)); err != nil {
		return settings, nil, err
	}
	to.Saved.Findings().Add("", to.Format.Drop...)
	return settings, drop, nil
}

// Continues is that of source.Successor: a topic goes on with its table under any name.
func (t *synced) Continues(_ context.Context, m *manifest.Manifest) (bool, error) {
	return m.Postgres != nil && t.session.window.continues(m.Postgres) && m.Postgres.Table.OID == t.definition.OID, nil
}

// checkResync returns an error if the snapshot cannot replace the rows of a version, which is nil outside of a resync.
func (t *synced) checkResync(m *manifest.Manifest, drop []string) error {
	if m == nil || m.Postgres == nil || t.session.pass.IsAudit {
		return nil
	}
	if m.MaxRead != m.Last {
		return errors.New("an import of the topic is unfinished; let cycles with the earlier options complete it first")
	}
	if m.Postgres.System != t.session.window.system || m.Postgres.Table.OID != t.current.OID {
		return nil // the rows are those of another table
	}
	hasSameDrop := slices.Equal(slices.Sorted(maps.Keys(m.Postgres.Dropped)), slices.Sorted(slices.Values(drop)))
	if t.definition.Key == nil && showsEachChange(m) && hasSameDrop && !hasDoubtExcept(m, manifest.DoubtLogGap) {
		return source.Usagef("%s has no key, so a resync may record a delete and an insert of each row", t.definition.Name).
			WithHint("the topic needs none: its options are unchanged, and ordinary cycles repair it. `compact acknowledge` clears a log_gap")
	}
	if m.Settings.Fold == manifest.FoldFirst && hasSameDrop && !hasDoubtExcept(m, manifest.DoubtLogGap, manifest.DoubtLostValue) {
		return source.Usagef("the topic has fold=first, so a resync would replace the first values of all rows with those that %s has now", t.definition.Name).
			WithHint("to give one row its current values, delete it in the database and insert it again")
	}
	return nil
}

// showsEachChange reports whether a table has a row for each message of the topic, and not only its latest state.
func showsEachChange(m *manifest.Manifest) bool { return m.IsEventTable() || m.HasHistory() }

func hasDoubtExcept(m *manifest.Manifest, kinds ...manifest.DoubtKind) bool {
	return slices.ContainsFunc(m.Doubts, func(d manifest.Doubt) bool { return !slices.Contains(kinds, d.Kind) })
}

// Sample implements source.Sampler. It answers from the catalog, so it creates no slot.
func (t *synced) Sample(context.Context, *source.Job, int) (source.Sample, error) {
	return source.Sample{IsDeclared: true, PrimaryKey: t.definition.Key}, t.Refusal()
}

// CountRows is that of source.Counter.
func (t *synced) CountRows(ctx context.Context) (int64, error) {
	s := t.newScans()
	defer s.release()
	n, err := s.countAll(ctx, t.omitsInherited)
	if errors.Is(pauseAfterDDL(err), database.ErrPaused) {
		return 0, fmt.Errorf("%w: %s was altered while it was counted", manifest.ErrConflict, t.definition.SQLName)
	}
	return n, classify(err)
}

// newScans returns those of the table in the snapshot of the session.
func (t *synced) newScans() *sqlScans {
	return t.session.copiers.scansOf(t.definition, t.session.conn, t.session.snapshot)
}

// warnOfDefinition is the part of a dry run that needs no topic.
func (t *synced) warnOfDefinition(job *source.Job) {
	if t.definition.Breaks != "" {
		job.Env.Log.Warn("Postgres refuses updates and deletes of a published table: "+t.definition.Breaks, "topic", t.Topic)
	}
	for _, note := range t.current.Notes {
		job.Env.Log.Warn(note, "topic", t.Topic)
	}
}

// runImport is database.RunImport, and sets the lag of a finished import.
func (t *synced) runImport(ctx context.Context, to *source.Import, settings ingest.Settings, newTry func() database.Try) error {
	settings.ExpectedBytes = t.definition.Rows * t.definition.RowBytes
	err := database.RunImport(ctx, to, settings, newTry)
	to.Result.Lag = t.session.lag()
	return err
}
