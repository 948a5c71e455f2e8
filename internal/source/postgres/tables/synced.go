package tables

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
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Synced is a table with its topic. The source.Source of each method embeds one.
type Synced struct {
	source.Member
	Session    *Session
	Definition *catalog.Table // see define
	Current    Fingerprint    // of the definition
	Departure  Departure

	IsNamed        bool     // by the options, and not only matched by their pattern
	GivenDrop      []string // by the options
	omitsInherited bool     // likewise
	unknownDrops   []string // columns to drop that no table of its pattern has

	Loaded   State             // when the session read it
	Settings manifest.Settings // likewise
	LoadErr  error
	pending  pendingDrop // of the record when the session read it
	HasLeft  bool        // the publication, during the cycle
}

// Departure tells what has become of a table that a method follows after it has lost its name.
type Departure interface {
	source.Departing

	// IsRetiring reports whether all that is left for the topic is its last commit.
	IsRetiring() bool

	// HasSuccessor reports whether another member has the table under its new name.
	HasSuccessor() bool
}

// Fate is what has become of such a table.
type Fate struct {
	Name    string // that the table had
	NewName string // "" if it was dropped
	Parent  string // the table of which it has become a partition, or ""
}

// Note says that to people.
func (f *Fate) Note() string {
	switch {
	case f.Parent != "":
		return fmt.Sprintf("the table %s has become a partition of %s; the topic keeps its earlier rows", f.Name, f.Parent)
	case f.NewName == "":
		return fmt.Sprintf("the table %s was dropped; the topic keeps its last rows", f.Name)
	}
	return names.RenameNote(f.Name, f.NewName)
}

// present is the departure of a table that has its name.
type present struct{}

func (present) IsGone() bool       { return false }
func (present) IsRetiring() bool   { return false }
func (present) HasSuccessor() bool { return false }

// NewSynced returns a table of some options. It still needs a definition.
func (f *Session) NewSynced(options Target, isNamed bool, drop []string) *Synced {
	return &Synced{Session: f, IsNamed: isNamed, GivenDrop: drop, omitsInherited: options.omitsInherited, Departure: present{}}
}

// NoteUnknownDrops tells the tables of one pattern which names in drop are a column of none of them.
func NoteUnknownDrops(siblings []*Synced, drop []string) {
	unknown := slices.DeleteFunc(slices.Clone(drop), func(name string) bool {
		return slices.ContainsFunc(siblings, func(t *Synced) bool { return t.Definition.NumberOf(name) > 0 })
	})
	for _, t := range siblings {
		t.unknownDrops = unknown
	}
}

// Define sets what the catalog says of the table.
func (t *Synced) Define(d *catalog.Table) {
	d = d.Inheriting(t.omitsInherited, t.Session.Method == BySelect)
	t.Definition = d
	t.Current = FingerprintOf(d)
	for _, o := range d.Omissions {
		if o.Column == "" || !slices.Contains(t.GivenDrop, o.Column) {
			t.Current.Notes = append(t.Current.Notes, o.Text)
		}
	}
}

func (t *Synced) load(ctx context.Context) {
	t.pending = t.Session.Progress.Pending[t.Topic]
	var m *manifest.Manifest
	m, t.LoadErr = t.Latest(ctx)
	if t.LoadErr == nil {
		t.Loaded, t.LoadErr = StateOf(ctx, m, t.Session.Progress)
	}
	if m != nil {
		t.Settings = m.Settings
	}
}

// Refusal returns why the table cannot be replicated, or nil.
func (t *Synced) Refusal() error {
	switch d := t.Definition; {
	case t.HasLeft && t.Session.Method == BySelect:
		return fmt.Errorf("%w: %s was just dropped or renamed", manifest.ErrConflict, d.SQLName)
	case t.HasLeft:
		return fmt.Errorf("%w: %s has just left the publication", manifest.ErrConflict, d.SQLName)
	case d.Refusal != "":
		return source.Usagef("%s", d.Refusal)
	case d.Grant != "" && t.Session.Method == BySelect:
		return option.Errorf("%w: the role may not read all of %s. Put the columns that it may not read into {drop}, or let the owner run: %s", failure.ErrDenied, d.SQLName, d.Grant)
	case d.Grant != "":
		return fmt.Errorf("%w: the role may not read %s. Its owner can run: %s", failure.ErrDenied, d.SQLName, d.Grant)
	}
	return nil
}

// CheckActions returns an error if the topic needs changes that the publication leaves out. An event table needs only inserts.
func (t *Synced) CheckActions() error {
	keepsAll := t.KeepsAll || t.Loaded.keepsAll
	if len(t.Definition.Unpublished) == 0 || keepsAll {
		return nil
	}
	return source.Usagef("%s Or, to keep a row for each published change, give the topic fold=all", catalog.LackingActions(t.Session.Publication, t.Definition.Unpublished))
}

// check returns why the table cannot be imported with some options. dropped are the columns of drop that the topic has met before.
func (t *Synced) check(drop, dropped []string) error {
	if err := cmp.Or(t.LoadErr, t.Refusal(), t.CheckActions()); err != nil {
		return err
	}
	if t.Departure.IsRetiring() || t.Current.IsRemembered { // no change with such a column is imported
		return nil
	}
	for _, name := range drop {
		switch now := t.NewNameOf(name, drop); {
		case now != "":
			return source.Usagef("the column %q of {drop} is now called %q in %s, and would be stored", name, now, t.Definition.Name).
				WithHint("put the new name into {drop}, and run `compact repair TOPIC`")
		case slices.Contains(t.Definition.Key, name):
			return source.Usagef("{drop} has the column %q, which is a part of the key of %s", name, t.Definition.Name)
		case slices.Contains(t.unknownDrops, name) && !slices.Contains(dropped, name):
			return source.Usagef("no table of the source has the column %q of {drop}, which takes whole columns", name)
		}
	}
	return t.checkEarlierDrop(drop)
}

// BeginBacklog returns the state of a topic, or why the table cannot be read. If that is no fault, the backlog is empty.
func (t *Synced) BeginBacklog(ctx context.Context, job *source.Job, m *manifest.Manifest) (b source.Backlog, s State, err error) {
	if t.Definition.IsUnlogged && m == nil && !t.IsNamed {
		return source.Backlog{Lag: source.NoLag, IsEmpty: true, Absence: t.Definition.Refusal}, s, nil
	}
	b.IsGone, b.Retained = t.Departure.IsGone(), t.Session.Retained
	b.IsRefused = t.Definition.Refusal != "" && t.Session.Method != BySelect && !t.Definition.IsUnlogged
	var memory reading.Memory
	if m != nil && len(t.unknownDrops) > 0 {
		if memory, err = reading.Of(ctx, m); err != nil {
			return b, s, err
		}
	}
	if err := t.check(job.Format.Drop, memory.Dropped); err != nil {
		return b, s, err
	}
	s, err = StateOf(ctx, m, t.Session.Progress)
	return b, s, err
}

// BeginImport returns the settings of an import and the columns that it drops, or why the table cannot be imported.
func (t *Synced) BeginImport(ctx context.Context, to *source.Import) (settings ingest.Settings, drop []string, err error) {
	if settings, err = to.LogSettings(ctx, to.Format); err != nil {
		return settings, nil, err
	}
	drop = slices.Concat(settings.Format.Drop, to.Env.AlsoDrop)
	if t.Departure.IsGone() { // no resync could follow a change of the option
		drop = append(drop, t.NamesInDrop()...)
	}
	if err := errors.Join(t.check(drop, to.Saved.Dropped), t.checkResync(to.Env.ResyncOf, drop)); err != nil {
		return settings, nil, err
	}
	to.Saved.Findings().Add("", to.Format.Drop...)
	return settings, drop, nil
}

// Continues is that of source.Successor: a topic goes on with its table under any name.
func (t *Synced) Continues(_ context.Context, m *manifest.Manifest) (bool, error) {
	return m.Postgres != nil && t.Session.Window.Continues(m.Postgres) && m.Postgres.Table.OID == t.Definition.OID, nil
}

// checkResync returns an error if the snapshot cannot replace the rows of a version, which is nil outside of a resync.
func (t *Synced) checkResync(m *manifest.Manifest, drop []string) error {
	if m == nil || m.Postgres == nil || t.Session.Pass.IsAudit {
		return nil
	}
	if m.MaxRead != m.Last {
		return errors.New("an import of the topic is unfinished; let cycles with the earlier options complete it first")
	}
	if m.Postgres.System != t.Session.Window.System || m.Postgres.Table.OID != t.Current.OID {
		return nil // the rows are those of another table
	}
	hasSameDrop := slices.Equal(slices.Sorted(maps.Keys(m.Postgres.Dropped)), slices.Sorted(slices.Values(drop)))
	if t.Definition.Key == nil && showsEachChange(m) && hasSameDrop && !hasDoubtExcept(m, manifest.DoubtLogGap) {
		return source.Usagef("%s has no key, so a resync may record a delete and an insert of each row", t.Definition.Name).
			WithHint("the topic needs none: its options are unchanged, and ordinary cycles repair it. `compact acknowledge` clears a log_gap")
	}
	if m.Settings.Fold == manifest.FoldFirst && hasSameDrop && !hasDoubtExcept(m, manifest.DoubtLogGap, manifest.DoubtLostValue) {
		return source.Usagef("the topic has fold=first, so a resync would replace the first values of all rows with those that %s has now", t.Definition.Name).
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
func (t *Synced) Sample(context.Context, *source.Job, int) (source.Sample, error) {
	return source.Sample{IsDeclared: true, PrimaryKey: t.Definition.Key}, t.Refusal()
}

// CountRows is that of source.Counter.
func (t *Synced) CountRows(ctx context.Context) (int64, error) {
	s := t.NewScans()
	defer s.Release()
	n, err := s.CountAll(ctx, t.omitsInherited)
	if errors.Is(snapshot.PauseAfterDDL(err), database.ErrPaused) {
		return 0, fmt.Errorf("%w: %s was altered while it was counted", manifest.ErrConflict, t.Definition.SQLName)
	}
	return n, Classify(err)
}

// NewScans returns those of the table in the snapshot of the session.
func (t *Synced) NewScans() *snapshot.ServerScans {
	return t.Session.Connections.ScansOf(t.Definition, t.Session.Conn, t.Session.Snapshot)
}

// WarnOfDefinition is the part of a dry run that needs no topic.
func (t *Synced) WarnOfDefinition(job *source.Job) {
	if t.Definition.Breaks != "" {
		job.Env.Log.Warn("Postgres refuses updates and deletes of a published table: "+t.Definition.Breaks, "topic", t.Topic)
	}
	for _, note := range t.Current.Notes {
		job.Env.Log.Warn(note, "topic", t.Topic)
	}
}

// RunImport is database.RunImport, and sets the lag of a finished import.
func (t *Synced) RunImport(ctx context.Context, to *source.Import, settings ingest.Settings, newTry func() database.Try) error {
	settings.ExpectedBytes = t.Definition.Rows * t.Definition.RowBytes
	err := database.RunImport(ctx, to, settings, newTry)
	to.Result.Lag = t.Session.Lag()
	return err
}
