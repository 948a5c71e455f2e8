package resync

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/decode/evolution"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Rows have the fields of the newest Avro schema that their topic has read, and either topic may lack a schema of the other:
//
//   - Retention or log compaction has removed all records of a schema. The scratch topic then takes what the topic remembers of it.
//   - The ordinary import has stopped, so the resync is the first to read a schema. The rows that it keeps would miss that schema. So once
//     the resync is confirmed, the topic changes its rows as the import would have, and the comparison is repeated.

// errEvolved ends a comparison after which the topic has followed newer schemas.
var errEvolved = errors.New("the rows have been changed for a newer schema")

// knownSchema returns the newest schema of a topic, or nil if its id and its fields say nothing about the source as it is read now.
func (r *run) knownSchema(base *manifest.Manifest, binding *source.Rebinding) *evolution.Schema {
	newest := binding.Memory.Schema
	decodes := func(option string) bool {
		return slices.Contains([]string{"format", "schema", "value"}, option)
	}
	if newest == nil || newest.ID == 0 || newest.Origin != r.match.SchemaOrigin || r.hasOtherSchemaIDs || slices.ContainsFunc(binding.Changed, decodes) {
		return nil
	}
	if base.IsEventTable() || binding.Memory.HasEnvelope() || binding.Memory.Facts[mapping.SeveralRecords] { // their stored rows follow no schema
		return nil
	}
	return newest
}

// followKnownSchema lets the scratch topic follow the newest schema of the topic, if the source has only older records.
func (s *scratch) followKnownSchema(ctx context.Context) error {
	if !s.env.Schemas.HasKnown() || s.sieve.hasPositions {
		return nil
	}
	return s.env.Schemas.ApplyKnown(ctx, source.NewJob(s.match.Options, s.env), s.topic)
}

// evolve lets the topic follow the schemas that only the scratch topic has read, and returns errEvolved if there were any. wanted is the
// memory of the scratch topic.
func (p *plan) evolve(ctx context.Context, wanted reading.Memory) error {
	hasEnvelope := p.binding.Memory.HasEnvelope() || wanted.HasEnvelope()
	if hasEnvelope || wanted.Facts[mapping.SeveralRecords] || p.scratch.sieve.hasPositions {
		return nil
	}
	how := source.Evolving{
		HasSameIDs:        p.scratch.env.Schemas.HasKnown(),
		HasIncompleteRows: p.binding.Memory.LeavesOut(wanted.Drop, p.match.Options.Format.Value),
	}
	steps, messages, err := p.scratch.env.Schemas.ApplyRead(ctx, source.NewJob(p.match.Options, p.env), p.topic, how)
	p.result.Messages += messages
	p.mayHaveEvolved = p.mayHaveEvolved || steps > 0 || err != nil
	if err != nil || steps == 0 {
		return err
	}
	latest, err := p.topic.Recent(ctx)
	if err != nil {
		return err
	}
	p.evolved = segments.Some(latest.Last)
	return errEvolved
}

// withKeptRows returns the version of the scratch topic that the topic takes over. It has the facts and the declared columns of the kept
// rows, too. wanted is its memory.
func (p *plan) withKeptRows(ctx context.Context, wanted reading.Memory) (*manifest.Manifest, error) {
	var facts []mapping.Fact
	before := p.binding.Memory
	if before.Facts[mapping.IncompleteRows] || before.LeavesOut(wanted.Drop, p.match.Options.Format.Value) {
		facts = append(facts, mapping.IncompleteRows)
	}
	hasOtherRecord := before.Schema != nil && wanted.Schema != nil && !wanted.Schema.IsLike(before.Schema)
	if before.Facts[mapping.SeveralRecords] || hasOtherRecord {
		facts = append(facts, mapping.SeveralRecords)
	}
	if len(facts) == 0 && before.Schema == nil {
		return p.wanted, nil
	}
	edit := manifest.Append{After: p.wanted.Last}
	var err error
	if edit.Reading, err = wanted.WithRecordsOf(before).With(wanted.Schema, facts...); err != nil {
		return nil, err
	}
	if before.Schema != nil { // after a rename, the types of the scratch topic replace those of the topic
		if edit.Types, err = p.base.DeclaredTypes(ctx); err != nil {
			return nil, err
		}
	}
	return p.scratch.topic.Commit(ctx, manifest.Change{Edit: edit})
}
