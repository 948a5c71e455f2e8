package mapping

import "maps"

// Fact is something that a record has shown about its source, and that decides how later records are read. Those may come in another
// file or in another cycle, so a topic stores its facts with its reading options. A fact stays true, and has no key and no value in it.
type Fact string

const (
	// MarksDeletes says that an unwrapped row of Debezium has had the field __deleted.
	MarksDeletes Fact = "marks_deletes"
	// TrustedEmpty says that an empty payload of Pulsar was stored without a doubt, because the other values were no JSON objects.
	TrustedEmpty Fact = "trusted_empty"
	// ObjectPayloads and OtherPayloads say that values of Pulsar have been JSON objects, and anything else that is not empty.
	ObjectPayloads Fact = "object_payloads"
	OtherPayloads  Fact = "other_payloads"
	// CurrentSchemas says that values with a schema are not written in schema.Style.IsFormer.
	CurrentSchemas Fact = "current_schemas"
	// Reshaped says that this has made a difference, so a release that does not know it would write other values.
	Reshaped Fact = "reshaped"
	// SeveralRecords says that the values have had schemas of different records, so none of these can read all stored rows.
	SeveralRecords Fact = "several_records"
	// IncompleteRows says that stored rows may lack values which the options no longer leave out, so a missing field must not get a default.
	IncompleteRows Fact = "incomplete_rows"
)

// Facts is a set. As an object of JSON, it lets a backfill merge the sets of its tasks.
type Facts map[Fact]bool

// AddFact notes a fact. Like the functions below, it is no method, because the public API exposes those.
func AddFact(f *Findings, fact Fact) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.facts == nil {
		f.facts = make(Facts)
	}
	f.facts[fact] = true
}

// HasFact reports whether any input has shown a fact.
func HasFact(f *Findings, fact Fact) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.facts[fact]
}

// FactsOf returns a copy of all facts.
func FactsOf(f *Findings) Facts {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.facts)
}

// SetFormerSchemas says whether the values of the topic are written in schema.Style.IsFormer.
func SetFormerSchemas(f *Findings, areFormer bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hasFormerSchemas = areFormer
}

// HasFormerSchemas returns what SetFormerSchemas has set.
func HasFormerSchemas(f *Findings) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hasFormerSchemas
}

// ResetFacts replaces all facts.
func ResetFacts(f *Findings, facts Facts) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.facts = maps.Clone(facts)
}
