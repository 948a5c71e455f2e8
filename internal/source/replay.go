package source

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/evolution"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// SchemaReplay lets a scratch topic and its real topic follow the Avro schemas that only the other one has read. The two may drop different
// columns, so they exchange schemas without drops, and each removes its own columns afterwards.
type SchemaReplay struct {
	known *evolution.Schema // the newest one of the real topic, or nil
	read  []typedSchema     // that have become the newest of the scratch topic, in order, until ApplyRead takes them
	last  uint32            // the digest of the schema that it has taken last

	isConfirmed bool // the source has the known schema
}

type typedSchema struct {
	schema *evolution.Schema
	types  declared.Type // of its records
}

// SchemaOriginOf returns the evolution.Schema.Origin of the schemas that some options read at a Match.Place. The address of the registry
// does not count, because a registry can move. Its schemas tell whether it is the same one.
func SchemaOriginOf(place string, o *Options) string { return shortDigest(place + o.Source) }

// NewSchemaReplay takes the newest schema of the real topic, or nil if the scratch topic must not use it.
func NewSchemaReplay(known *evolution.Schema) *SchemaReplay {
	if known == nil {
		return new(SchemaReplay)
	}
	return &SchemaReplay{known: known.WithoutDrops()}
}

// confirm forgets the schemas of the real topic unless the source of a record has the newest one under the same id. r may be nil.
func (r *SchemaReplay) confirm(own *evolution.Schema) error {
	if !r.HasKnown() || r.isConfirmed {
		return nil
	}
	hasOtherIDs, err := own.HasOtherIDs(r.known)
	if hasOtherIDs {
		r.known = nil
	}
	r.isConfirmed = err == nil && own.ID != 0
	return err
}

// HasKnown reports whether the scratch topic can use the schemas of the real one. r may be nil.
func (r *SchemaReplay) HasKnown() bool { return r != nil && r.known != nil }

// relate gives the schema of a record what the real topic knows of its past, which the source may have lost. newest is that of the
// scratch topic, or nil. r may be nil.
func (r *SchemaReplay) relate(own, newest *evolution.Schema) {
	if r.HasKnown() && own.IsLike(r.known) {
		own.AddNamesOf(r.known)
		own.Renames = r.known.RenamesBetween(newest, own)
	}
}

// add takes a schema that becomes the newest of the scratch topic. r and types may be nil.
func (r *SchemaReplay) add(s *evolution.Schema, types *declared.Type) {
	if r != nil && types != nil {
		r.read = append(r.read, typedSchema{s.WithoutDrops(), *types})
	}
}

// ApplyKnown lets the scratch topic follow the newest schema of the real one, if that is later than its own.
func (r *SchemaReplay) ApplyKnown(ctx context.Context, job *Job, scratch *manifest.Topic) error {
	t, err := job.begin(ctx, scratch)
	if err != nil {
		return err
	}
	switch newest := t.Saved.Schema; {
	case newest == nil && t.Latest.OriginalTotals().Counts.Messages > 0: // its rows are not Avro
		return nil
	case newest != nil && (newest.ID == r.known.ID || !r.known.IsLike(newest) || !r.known.Follows(newest)):
		return nil
	}
	types, err := job.Env.ResyncOf.DeclaredTypes(ctx)
	if err != nil {
		return err
	}
	types.Fields = slices.DeleteFunc(slices.Clone(types.Fields), func(f declared.Field) bool { return !slices.Contains(r.known.Fields, f.Name) })
	return t.follow(ctx, *r.known, mapping.NewDropper(job.Format.Drop, nil, new(mapping.Findings)).Type(types))
}

// Evolving describes a real topic for ApplyRead.
type Evolving struct {
	HasSameIDs        bool // a schema has the same id in both topics
	HasIncompleteRows bool // mapping.IncompleteRows holds, although the topic has not stored it yet
}

// ApplyRead lets the real topic follow the later schemas that the scratch topic has read, with the columns to drop that it remembers. It
// returns how many schemas the topic has followed, and how many messages that has appended. If another writer appends meanwhile, the
// error is a manifest.ErrConflict, and the next call goes on.
func (r *SchemaReplay) ApplyRead(ctx context.Context, job *Job, topic *manifest.Topic, how Evolving) (steps int, messages int64, _ error) {
	job.ResetReading = false // the options stay until the resync ends
	for ; len(r.read) > 0; r.last, r.read = r.read[0].schema.Digest, r.read[1:] {
		t, err := job.begin(ctx, topic)
		if err != nil {
			return steps, messages, err
		}
		if !r.isNextAfter(t.Saved.Schema, how.HasSameIDs) {
			continue
		}
		if how.HasIncompleteRows {
			mapping.AddFact(t.Saved.Findings(), mapping.IncompleteRows)
		}
		next := *r.read[0].schema
		if !how.HasSameIDs { // if the resync is killed, the topic is left with ids of two sources
			next.Origin = ""
		}
		if err = t.beginResync(ctx); err == nil {
			err = t.follow(ctx, next, r.read[0].types)
		}
		messages += t.Result.Messages
		if err != nil {
			return steps, messages, err
		}
		steps++
	}
	return steps, messages, nil
}

// isNextAfter reports whether the first schema that was read is later than the newest one of the real topic, which may be nil. It is not
// while the scratch topic has yet to pass that schema. Without common ids, it must come right after that schema, or its rules must show it.
func (r *SchemaReplay) isNextAfter(newest *evolution.Schema, hasSameIDs bool) bool {
	next := r.read[0].schema
	isNewest := func(s typedSchema) bool {
		return (!hasSameIDs || s.schema.ID == newest.ID) && s.schema.Digest == newest.Digest
	}
	switch {
	case newest == nil || !next.IsLike(newest) || slices.ContainsFunc(r.read, isNewest):
		return false
	case hasSameIDs:
		return next.Follows(newest)
	}
	unnumbered := *next
	unnumbered.ID = newest.ID
	return r.last == newest.Digest || unnumbered.Follows(newest)
}

// beginResync stores the doubt that the last commit of a resync settles. Until then, the topic's schema may not fit its options or its source.
func (t *Import) beginResync(ctx context.Context) error {
	unfinished := manifest.Doubt{Kind: manifest.DoubtResync, Reason: "a resync has added only a part of its differences"}
	return t.CommitState(ctx, manifest.Append{Doubts: []manifest.Doubt{unfinished}})
}
