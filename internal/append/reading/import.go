package reading

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/decode/evolution"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Import is the memory of a topic during one import. It is not safe for concurrent use.
type Import struct {
	// HasNamedLog says that the input is a log with a name of its own. Like each source of Kafka, it has its own way of reading.
	HasNamedLog bool

	// IsAgain says that the import reads a source from its beginning for a comparison, so the memory is of later records.
	IsAgain bool

	Memory // with what the import has added

	topic   *manifest.Topic
	base    *manifest.Manifest
	known   map[string]bool // stored texts that Memory has all of
	before  *Memory         // that the import replaces, or nil
	changes bool            // Memory may differ from what is stored

	// unchecked has the columns to drop that an idle import has stored, that no row has had, and that this import does not
	// name. They may be misspelled, and must not block every later import.
	unchecked []string

	hasOwnSchema bool // Schema and OtherSchemas are this import's, whatever another one has stored
	hasOwnKeys   bool // Keys and IsRekeying are this import's, whatever another one has stored

	newLayouts map[string]primarykey.Layout // of the tables whose columns this import has seen change

	findings mapping.Findings
	unitErr  error  // why the unit of event times is not known; nothing may be committed then
	log      string // the Way.logName that findings has the keys of; an import reads one log
}

// Begin begins an import into a version. With reset the topic forgets its ways.
func Begin(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, reset bool) (*Import, error) {
	text, err := m.Reading(ctx)
	if err != nil {
		return nil, err
	}
	i := &Import{topic: t, base: m, known: map[string]bool{text: true}}
	mapping.SetTypedColumns(&i.findings, typedColumns(m.Settings.Schema))
	if i.Memory, err = parse(text, m); reset {
		i.before, i.changes = new(i.Memory), text != ""
		i.Ways, i.Drop, i.Dropped, i.RecordKeys, i.KeyColumns = nil, nil, nil, nil, nil
		i.Decimals, i.TimeUnit = mapping.Decimals{}, eventtime.Unit{}
	}
	return i, err
}

// typedColumns returns the columns of a schema that are not text.
func typedColumns(schema string) (names []string) {
	parsed, _ := columns.Parse(schema) // the setting was checked when it was stored
	for _, c := range parsed.Columns() {
		if c.Type != columns.String {
			names = append(names, c.Name)
		}
	}
	return names
}

// Resolve returns how an input is read for which some options are given. Afterwards Spelling is that of its keys.
func (i *Import) Resolve(ctx context.Context, given Way, probe Probe) (c Choice, err error) {
	if given.system() != "Kafka" && !i.HasNamedLog {
		given.Source = ""
	}
	drop := union(i.Drop, given.Drop)
	i.unchecked = without(i.Drop, slices.Concat(i.Dropped, given.Drop))
	given.Drop = nil // a probe must see all columns
	if i.base.Settings.Fold == manifest.FoldAll {
		c = i.resolveEvents(given, probe)
	} else {
		c = i.resolve(given, probe)
	}
	for _, name := range i.unchecked {
		c.warn("the topic drops the column %q, which no row has had so far; if the name is misspelled, the column that was meant is stored", name)
	}
	c.Drop, i.log = drop, cmp.Or(i.log, c.logName())
	if i.before != nil && !i.base.Last.IsNone() && i.before.LeavesOut(c.Drop, c.Value) {
		mapping.AddFact(&i.findings, mapping.IncompleteRows)
	}
	i.prepareTimeUnit(ctx, c.Way)
	switch isRekeyed := i.before != nil && i.before.checkKey(c.Way) != nil; {
	case isRekeyed && len(i.Ways) == 0:
		i.Spelling = ""
	case !isRekeyed && i.Spelling == "" && (c.Key != "" || c.hasEvents()):
		var spelling keyspell.Spelling
		spelling, err = infer(ctx, i.topic, i.base)
		i.Spelling = spelling.String()
	}
	return c, err
}

// SpellingFor returns format.Settings.KeySpelling for an input.
func (i *Import) SpellingFor(c Choice) string {
	if c.refusal != nil {
		return "" // the refusal says more than that the keys do not fit
	}
	return i.typedSpelling()
}

// Findings returns format.Settings.Findings for an input.
func (i *Import) Findings() *mapping.Findings {
	i.findings.Add(i.RecordKeys[i.log], i.Dropped...)
	i.findings.AddKeyColumn(i.KeyColumns[i.log])
	i.findings.AddDecimals(i.Decimals)
	i.findings.AddMarkers(i.Markers)
	for fact := range i.Facts {
		mapping.AddFact(&i.findings, fact)
	}
	mapping.SetEarlierColumns(&i.findings, i.EarlierColumns)
	return &i.findings
}

// MarkFacts returns a function that forgets the facts that records show from now on. Call it before these records are read again, so that
// none is judged by what follows it.
func (i *Import) MarkFacts() (forget func()) {
	known := mapping.FactsOf(i.Findings())
	return func() {
		i.Facts = maps.Clone(known)
		mapping.ResetFacts(&i.findings, known)
	}
}

// CheckDropped returns an ErrBadInput if a column to drop was in no row, of this import or of an earlier one, or if a
// topic would begin with deletes whose keys may be dropped values.
func (i *Import) CheckDropped(c Choice) error {
	err := i.Findings().CheckDropped(without(c.Drop, i.unchecked))
	if err == nil && i.base.Last.IsNone() { // else the deletes may be of rows that were stored before
		err = i.findings.CheckDeletes()
	}
	if err != nil {
		return &format.Error{Place: "input", Err: err}
	}
	return nil
}

// Remember is ingest.Settings.Remember for an input. Its errors are ErrContradicts, and manifest.ErrConflict
// if another import has made the topic remember something else meanwhile.
func (i *Import) Remember(ctx context.Context, after *manifest.Manifest, c Choice, spelling string) (manifest.Reading, error) {
	if c.refusal != nil || !i.changes && c.isPlain() && !c.isLog() && len(c.Drop) == 0 {
		return manifest.Reading{}, c.refusal
	}
	if err := i.CheckDropped(c); err != nil {
		return manifest.Reading{}, err
	}
	text, err := after.Reading(ctx)
	if err != nil {
		return manifest.Reading{}, err
	}
	i.Memory, i.changes = i.with(c.Way), true
	i.EarlierColumns = i.EarlierColumns.With(c.Columns)
	i.Spelling, i.Drop = cmp.Or(i.Spelling, spelling), union(i.Drop, c.Drop)
	if !i.known[text] {
		if err := i.join(text, after); err != nil {
			return manifest.Reading{}, err
		}
	}
	if err := i.keepTimeUnit(); err != nil {
		return manifest.Reading{}, err
	}
	i.keepFindings()
	i.keepLayouts()
	used, _ := keyspell.Parse(spelling)
	kept, _ := keyspell.Parse(i.Spelling)
	if used.HasChanged {
		kept.HasChanged = true
		i.Spelling = kept.String()
	}
	next, err := i.stored()
	next.HasChangedKeys = kept.HasChanged
	if i.known[text], i.known[next.Text] = true, true; next.Text == text || text == "" && len(i.Ways)+len(i.Drop) == 0 {
		return manifest.Reading{}, err
	}
	return next, err
}

// SetSchema makes the next commit store a schema as the newest one of its record.
func (i *Import) SetSchema(s *evolution.Schema) {
	i.hasOwnSchema = true
	if i.Schema == nil || s.IsLike(i.Schema) {
		i.Schema = s
		return
	}
	i.OtherSchemas = append(slices.DeleteFunc(slices.Clone(i.OtherSchemas), s.IsLike), s)
}

// keepFindings adds to the memory what the rows of this import have shown.
func (i *Import) keepFindings() {
	keys, dropped := i.Findings().Known()
	i.Dropped, i.Decimals = dropped, i.findings.Decimals()
	i.Markers, i.Facts = i.findings.Markers(), mapping.FactsOf(&i.findings)
	i.addKeyColumn(i.log, i.findings.KeyColumn())
	if keys == "" {
		return
	}
	if i.RecordKeys == nil {
		i.RecordKeys = make(map[string]mapping.KeyMatch)
	}
	i.RecordKeys[i.log] = keys
}

// join adds what another import has stored.
func (i *Import) join(text string, m *manifest.Manifest) error {
	other, err := parse(text, m)
	if err != nil {
		return err
	}
	fits := writeAlike(other.Spelling, i.Spelling) && other.checkKey(Way{Key: i.key()}) == nil
	fits = fits && slices.Equal(union(other.Drop, i.Drop), i.Drop) // else the rows of this import have a column that is dropped now
	for _, w := range i.Ways {
		known := other.find(w.isLike)
		fits = fits && (known == nil || known.Value == w.Value && known.hasSchema() == w.hasSchema() && (!w.isLog() || w.mapsAs(*known)))
		other = other.with(w)
		other.EarlierColumns = other.EarlierColumns.With(w.Columns)
	}
	if !fits {
		return fmt.Errorf("%w: another import has just read topic %q in another way", manifest.ErrConflict, m.Name)
	}
	other.Spelling, other.Drop = cmp.Or(other.Spelling, i.Spelling), i.Drop
	if i.hasOwnKeys {
		other.Keys, other.IsRekeying = i.Keys, i.IsRekeying
	}
	if i.hasOwnSchema {
		other.Schema, other.OtherSchemas = i.Schema, i.OtherSchemas
	}
	other.Resolutions = other.Resolutions.Join(i.Resolutions)
	i.Memory = other
	return nil
}

// writeAlike reports whether two spellings give a number in each key column the same key, or one is unknown.
func writeAlike(a, b string) bool {
	x, _ := keyspell.Parse(a)
	y, _ := keyspell.Parse(b)
	if a == "" || b == "" || a == b {
		return true
	}
	row := make(map[string]int)
	for _, name := range or(x.Names(), y.Names()) {
		row[name] = 1
	}
	key, _ := json.Marshal(row, json.Deterministic(true))
	spell := func(s keyspell.Spelling) []byte {
		spelled, _ := (&keyspell.Speller{Spelling: s}).Spell(keyspell.Key{Bytes: key, IsJSON: true})
		return spelled
	}
	return bytes.Equal(spell(x), spell(y))
}

// HasDropToKeep reports whether WithDrop may have anything to store.
func (i *Import) HasDropToKeep(columns []string) bool {
	return len(columns) > 0 || i.findings.KeyColumn() != i.KeyColumns[i.log]
}

// WithDrop returns what adds columns to those that a version drops, and also the one that this import has found in
// keys. It returns the zero value if the version has all of that.
func (i *Import) WithDrop(ctx context.Context, m *manifest.Manifest, columns []string) (manifest.Reading, error) {
	memory, err := Of(ctx, m)
	all, keyColumn := union(memory.Drop, columns), cmp.Or(memory.KeyColumns[i.log], i.findings.KeyColumn())
	if err != nil || len(all) == len(memory.Drop) && keyColumn == memory.KeyColumns[i.log] {
		return manifest.Reading{}, err
	}
	for _, w := range memory.Ways {
		rules := mapping.Rules{Key: pathsOf(w.Key)}
		if !w.hasEvents() {
			rules.Value, _ = mapping.ParsePath(w.Value)
		}
		if err := mapping.CheckDrop(columns, rules); err != nil {
			return manifest.Reading{}, fmt.Errorf("%w: %w", ErrContradicts, err)
		}
	}
	memory.Drop = all
	memory.addKeyColumn(i.log, keyColumn)
	return memory.stored()
}

func (m *Memory) addKeyColumn(log, name string) {
	if name == "" {
		return
	}
	if m.KeyColumns == nil {
		m.KeyColumns = make(map[string]string)
	}
	m.KeyColumns[log] = name
}
