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
)

// Rows have the fields of the newest Avro schema that their topic has read. A comparison is only fair if both topics have read the same
// schemas, and either may be ahead:
//
//   - Retention or log compaction has removed all records of a schema, but not those of older ones. The source is then read again, and
//     this time the scratch topic begins with the newest schema of the topic. That is not the rule, because a row then gets today's
//     default instead of the one that it has received.
//   - The ordinary import has stopped, so the resync is the first to read a schema. The rows that it keeps would miss that schema, so the
//     topic first changes its rows as the import would have.

// errLacksSchema says that the source must be read again with run.beginsWithSchema.
var errLacksSchema = errors.New("the source has no record of a schema that the topic has read")

// knownSchema returns the newest schema of a topic, or nil if its id and its fields say nothing about the source as it is read now.
func knownSchema(base *manifest.Manifest, binding *source.Rebinding) *evolution.Schema {
	newest := binding.Memory.Schema
	decodes := func(option string) bool {
		return slices.Contains([]string{"format", "registry", "schema", "value"}, option)
	}
	if newest == nil || newest.ID == 0 || binding.HasMoved() || slices.ContainsFunc(binding.Changed, decodes) {
		return nil
	}
	if base.IsEventTable() || binding.Memory.Facts[mapping.SeveralRecords] { // their stored rows follow no schema
		return nil
	}
	return newest
}

// checkSchemas returns errLacksSchema if a version of the scratch topic has missed a schema.
func (s *scratch) checkSchemas(ctx context.Context, wanted *manifest.Manifest) error {
	if s.env.Schemas == nil || s.env.Schemas.Known == nil {
		return nil
	}
	memory, err := reading.Of(ctx, wanted)
	if err != nil || !memory.Schema.Lacks(s.env.Schemas.Known) {
		return err
	}
	hasOtherIDs, err := isRecreated(ctx, s.match.Options.Source, s.sieve.version, wanted) // each Pulsar topic numbers its own schemas
	if err != nil || hasOtherIDs {
		return err
	}
	return errLacksSchema
}

// factsOfKept returns the facts that hold for the rows which a resync keeps, although the scratch topic may lack them. before is the memory
// of the topic. after and value say how the scratch topic was read.
func factsOfKept(before, after reading.Memory, value string) (facts []mapping.Fact) {
	if before.Facts[mapping.IncompleteRows] || before.LeavesOut(after.Drop, value) {
		facts = append(facts, mapping.IncompleteRows)
	}
	hasOtherRecord := before.Schema != nil && after.Schema != nil && !after.Schema.IsLike(before.Schema)
	if before.Facts[mapping.SeveralRecords] || after.Facts[mapping.SeveralRecords] || hasOtherRecord {
		facts = append(facts, mapping.SeveralRecords)
	}
	return facts
}

// addFacts stores some facts with the memory of the scratch topic, from which the topic takes them over. It returns the new version.
func (s *scratch) addFacts(ctx context.Context, memory reading.Memory, facts []mapping.Fact) (*manifest.Manifest, error) {
	latest, err := s.topic.Latest(ctx)
	if err != nil {
		return nil, err
	}
	next, err := memory.With(memory.Schema, facts...)
	if err != nil {
		return nil, err
	}
	return s.topic.Commit(ctx, manifest.Change{Edit: manifest.Append{After: latest.Last, Reading: next}})
}

// evolve lets the topic follow the schemas that the scratch topic has read since the last call, if the resync keeps rows. wanted is
// the memory of the scratch topic. It reports whether the topic has a new version.
func (r *run) evolve(ctx context.Context, binding *source.Rebinding, wanted reading.Memory) (hasChanged bool, _ error) {
	if r.Missing != Keep || r.DryRun || slices.Contains(binding.Changed, "value") || wanted.Facts[mapping.SeveralRecords] {
		return false, nil
	}
	areIncomplete := binding.Memory.LeavesOut(wanted.Drop, r.match.Options.Format.Value)
	hasChanged, messages, err := r.scratch.env.Schemas.ApplyTo(ctx, source.NewJob(r.match.Options, r.env), r.topic, areIncomplete)
	r.result.Messages += messages
	return hasChanged, err
}
