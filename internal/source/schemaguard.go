package source

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/evolution"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// chooseSchemaStyle lets a topic keep the shape of its values until it is resynced.
func (t *Import) chooseSchemaStyle(ctx context.Context) (err error) {
	areFormer := t.Saved.HasFormerSchemas(t.Latest)
	var memory reading.Memory
	if of := t.Env.ResyncOf; of != nil {
		memory, err = reading.Of(ctx, of)
		areFormer = t.Env.IsAudit && memory.HasFormerSchemas(of)
	} else if t.ResetReading { // it has emptied Saved, and changes no stored value
		memory, err = reading.Of(ctx, t.Latest)
		areFormer = memory.HasFormerSchemas(t.Latest)
	}
	mapping.SetFormerSchemas(t.Saved.Findings(), areFormer)
	return err
}

// mayHaveAvro leaves out change events. Their defaults are those of a column today, and say nothing about its older rows.
func (t *Import) mayHaveAvro(s format.Settings) bool {
	hasSchemas := s.Schemas != nil || s.Name == format.PulsarOffload || strings.HasPrefix(t.From, "pulsar")
	return hasSchemas && !s.HasEvents() && !mapping.HasFormerSchemas(t.Saved.Findings())
}

// schemaGuard is the appender.Guard that gives all rows of a topic the fields of its newest schema of Avro; see package evolution.
//
// Before the first record of a newer schema, it appends the stored rows that the schema reads otherwise. That can be killed and repeated,
// because it changes no row twice. A later record of an older schema is changed on its way in. An event table keeps its stored rows.
// So does a topic with records of several names, each of which has its own newest schema.
//
// If the option value names a part of each record, the guard only checks delete-when. Such a record is an envelope, which may have
// change events or records of several kinds, so its rows keep the columns that they were sent with.
type schemaGuard struct {
	into     *Import
	settings ingest.Settings
	value    mapping.Path     // at which a record has what is stored. Schemas and options describe the whole record
	dropper  *mapping.Dropper // removes what a default would bring back, such as a field in one key of a map

	rules map[*evolution.Schema]*reader // for the records of each schema that has passed
}

func newSchemaGuard(into *Import, s ingest.Settings) *schemaGuard {
	value, _ := mapping.ParsePath(cmp.Or(s.Format.Value, ".")) // the settings were validated
	return &schemaGuard{into: into, settings: s, value: value, dropper: mapping.NewDropper(s.Format.Drop, value, new(mapping.Findings))}
}

// reader is how the newest schema reads the records of another one.
type reader struct {
	rules evolution.Chain // nil: as they are
	types *declared.Type
}

func (g *schemaGuard) Knows(rec *format.Record) bool {
	own := record.NotesOf(rec).Schema
	g.into.hasPlainValues = g.into.hasPlainValues || (own == nil && hasValue(rec))
	if own == nil || !g.hasRow(rec) || g.into.isSearching {
		return true
	}
	r, isKnown := g.rules[own]
	if isKnown {
		g.apply(r, rec)
	}
	return isKnown
}

// hasRow reports whether a record has a value that its schema describes. The part that the option value names may have no declared type.
func (g *schemaGuard) hasRow(rec *format.Record) bool {
	return rec.Types != nil || (len(g.value) > 0 && hasValue(rec))
}

func hasValue(rec *format.Record) bool {
	return slices.ContainsFunc(rec.Messages, func(m segments.Message) bool { return m.Value != nil })
}

func hasOwnPosition(rec *format.Record) bool { return rec.ID.Valid && !rec.Copy.Valid }

// apply keeps the fingerprint of the record, which must not depend on the schemas that have come before it.
func (g *schemaGuard) apply(r *reader, rec *format.Record) {
	if r.rules == nil {
		return
	}
	if len(rec.Former) == 0 {
		rec.Former = rec.Messages
	}
	rec.Messages, rec.Types = slices.Clone(rec.Messages), r.types
	record.NotesOf(rec).IsResolved = true
	for i := range rec.Messages {
		m := &rec.Messages[i]
		m.Value = g.dropper.AfterChange(m.Value, r.rules.Apply(m.Value))
	}
}

// schemaOf returns that of a record, as far as the topic stores its fields.
func (g *schemaGuard) schemaOf(rec *format.Record) *evolution.Schema {
	own := *record.NotesOf(rec).Schema
	stored := declared.Type{Kind: declared.Struct} // no field of an envelope is a column
	if len(g.value) == 0 {
		stored = *rec.Types
	}
	own.Restrict(stored)
	own.Origin = g.into.schemaOrigin
	g.into.Env.Schemas.relate(&own, g.into.Saved.NewestLike(&own))
	return &own
}

// ErrSchemaInSplit leaves new rules and new ids to an ordinary import, because the other tasks of a backfill would not know of them.
var ErrSchemaInSplit = fmt.Errorf("%w: their schema of Avro changes", appender.ErrNeedsEarlier)

func (g *schemaGuard) Accepts(_ context.Context, m *manifest.Manifest, rec *format.Record) (bool, error) {
	if err := g.checkIDs(record.NotesOf(rec).Schema); err != nil {
		return false, err
	}
	own, facts := g.schemaOf(rec), g.into.Saved.Findings()
	newest := g.into.Saved.NewestLike(own)
	if err := g.checkMarkers(rec, own, newest); err != nil {
		return false, err
	}
	if first := g.into.Saved.Schema; first != nil && !own.IsLike(first) {
		mapping.AddFact(facts, mapping.SeveralRecords)
		if newest == nil {
			g.passNewest(rec, own)
			return true, nil
		}
	}
	if newest != nil && !own.Follows(newest) {
		if own.Digest == newest.Digest || (own.ID == newest.ID && own.Rules.Equal(newest.Rules)) {
			g.pass(rec, nil)
		} else {
			chain := newest.ChainFrom(own, m.Settings.Fold == manifest.FoldPartial)
			g.doubtStrandedName(chain, own)
			g.pass(rec, chain)
		}
		return true, nil
	}
	if newest != nil && own.Rules != nil {
		if was, now, isFound := own.FindUndropped(newest); isFound {
			return false, option.Errorf("%w: a schema has renamed %q to %q, so add that to {drop}", ingest.ErrBadInput, was, now)
		}
		g.doubtStrandedName(g.chainTo(own, own.Rules), newest)
	}
	if g.settings.IsSplit && newest != nil && !own.Rules.Equal(newest.Rules) {
		return false, ErrSchemaInSplit
	}
	switch {
	case hasOwnPosition(rec):
		g.doubtUnchangedRows(m, own, "the source assigns the positions and none is free for changed rows")
	case mapping.HasFact(facts, mapping.SeveralRecords):
		g.doubtUnchangedRows(m, own, "the topic has records of several names, and a row does not show which one it is")
	case g.changesRows(m, own):
		return g.into.beginSearch(), nil
	}
	g.passNewest(rec, own)
	return true, nil
}

// doubtUnchangedRows raises a doubt if the earlier rows would have to change for a new schema, which is impossible for some reason.
func (g *schemaGuard) doubtUnchangedRows(m *manifest.Manifest, own *evolution.Schema, reason string) {
	earlier := cmp.Or(g.into.Saved.NewestLike(own), new(evolution.Schema))
	if !g.mayHaveRows(m) || m.IsEventTable() || !own.Rules.AddsTo(earlier.Rules) {
		return
	}
	g.into.Doubts.Raise(manifest.DoubtMixedSchemas, "older rows may lack the aliases and defaults of a new schema, because %s", reason)
}

// checkIDs lets the topic follow a move to another registry. Pulsar's versions need a check only in a resync, because a cursor knows its topic.
func (g *schemaGuard) checkIDs(own *evolution.Schema) error {
	if err := g.into.Env.Schemas.confirm(own); err != nil {
		return err
	}
	newest := g.into.Saved.NewestLike(own)
	if newest == nil || g.settings.Format.Schemas == nil {
		return nil
	}
	hasMoved, err := own.HasOtherIDs(newest)
	if err != nil || (!hasMoved && !newest.IsUnnumbered) {
		return err
	}
	if g.settings.IsSplit {
		return ErrSchemaInSplit
	}
	if hasMoved {
		g.into.Doubts.Raise(manifest.DoubtMixedSchemas, "the registry does not have schema %d as the topic has read it, so the order of the schemas "+
			"is unknown. Resync only if the registry has the right schema for the id of each record", newest.ID)
		newest = newest.Unnumbered()
	}
	if own.Digest == newest.Digest {
		newest = newest.Numbered(own.ID)
	}
	if hasMoved || !newest.IsUnnumbered {
		clear(g.rules)
		g.into.Saved.SetSchema(newest)
	}
	return nil
}

// doubtStrandedName raises a doubt if a chain cannot rename a field of an older schema, whose values then stay in the wrong column.
func (g *schemaGuard) doubtStrandedName(chain evolution.Chain, older *evolution.Schema) {
	switch stranded, isFound := chain.FindStranded(older); {
	case !isFound:
	case stranded.IsDropped:
		g.into.Doubts.Raise(manifest.DoubtInput,
			"older rows have the column %q, which a schema has renamed to a dropped one; add that name to drop, and repair the topic", stranded.Name)
	default:
		g.into.Doubts.Raise(manifest.DoubtInput,
			"a schema has given the name %q to another field, but older rows keep their values in that column; send them again, and acknowledge this doubt", stranded.Name)
	}
}

// checkMarkers returns an error if delete-when would miss the deletes of one of two schemas, because they have different names for its column.
// own is that of the record, and newest may be nil.
func (g *schemaGuard) checkMarkers(rec *format.Record, own, newest *evolution.Schema) error {
	conditions, _ := mapping.ParseConditions(g.settings.Format.DeleteWhen) // the settings were validated
	if len(conditions) == 0 {
		return nil
	}
	isTested := func(p mapping.Path) bool {
		return slices.ContainsFunc(conditions, func(c mapping.Condition) bool { return evolution.IsSamePath(c.Path, p) })
	}
	isField := func(name string) bool {
		return slices.ContainsFunc(slices.Concat(own.Fields, own.Dropped), func(field string) bool { return evolution.IsAlike(field, name) })
	}
	var names []mapping.Path
	for _, c := range conditions {
		names = append(names, c.Path)
		for _, now := range own.BranchPaths(c.Path) {
			if !isTested(now) {
				return option.Errorf("%w: a union has several named types, so {delete-when} needs a condition for %q, too", ingest.ErrBadInput, mapping.Path(now))
			}
		}
	}
	renames := []evolution.Chain{{own.Rules}, {own.AllAliases}}
	if newest != nil {
		renames = append(renames, append(newest.ChainFrom(own, false), newest.AllAliases))
		names = append(names, g.droppedPaths()...)
		if rec.Types != nil {
			names = append(names, pathsIn(*rec.Types, g.value)...)
		}
		for _, name := range slices.Concat(newest.Fields, newest.Dropped, own.Dropped) {
			names = append(names, mapping.Path{name})
		}
		// The nested fields of the stored rows are not known, so each alias that their schema lacks counts as one of them.
		for _, c := range conditions {
			for _, was := range own.FormerPaths(c.Path) {
				if len(was) > 1 && !slices.ContainsFunc(newest.FormerPaths(c.Path), func(p []string) bool { return evolution.IsSamePath(p, was) }) {
					names = append(names, was)
				}
			}
		}
	}
	for _, rename := range renames {
		for _, was := range names {
			now := mapping.Path(rename.Follow(was))
			isInUse := len(was) == 1 && isField(was[0]) && isField(now[0])
			if isTested(was) != isTested(now) && !isInUse {
				return option.Errorf("%w: a schema has renamed %q to %q, so {delete-when} needs a condition for each of these names", ingest.ErrBadInput, was, now)
			}
		}
	}
	return nil
}

// pathsIn returns the paths of all fields of a struct at a path, and of the structs in it.
func pathsIn(t declared.Type, at mapping.Path) (paths []mapping.Path) {
	if t.Kind != declared.Struct {
		return nil
	}
	for _, f := range t.Fields {
		path := append(slices.Clip(at), f.Name)
		paths = append(append(paths, path), pathsIn(f.Type, path)...)
	}
	return paths
}

func (g *schemaGuard) droppedPaths() []mapping.Path {
	return mapping.DroppedPaths(g.value, g.settings.Format.Drop...)
}

func (g *schemaGuard) pass(rec *format.Record, rules evolution.Chain) {
	r := new(reader)
	if len(g.value) == 0 {
		r.rules, r.types = rules, new(rules.ApplyToType(*rec.Types))
	}
	if g.rules == nil {
		g.rules = make(map[*evolution.Schema]*reader)
	}
	own := record.NotesOf(rec).Schema
	g.rules[own] = r
	if saved := g.into.Saved; hasOwnPosition(rec) {
		saved.Resolutions = saved.Resolutions.With(own.Digest, rec.ID.V, r.rules)
	}
	g.apply(r, rec)
}

func (g *schemaGuard) passNewest(rec *format.Record, own *evolution.Schema) {
	clear(g.rules)
	g.into.Env.Schemas.add(own, rec.Types)
	own.Replace(g.into.Saved.NewestLike(own), g.skippedBefore(own)...)
	g.into.Saved.SetSchema(own)
	g.pass(rec, nil)
}

func (g *schemaGuard) Resolve(ctx context.Context, m *manifest.Manifest, rec *format.Record) error {
	own := g.schemaOf(rec)
	if _, err := g.changeRows(ctx, m, own, *rec.Types); err != nil {
		return err
	}
	g.passNewest(rec, own)
	return nil
}
