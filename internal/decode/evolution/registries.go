package evolution

import "slices"

// Ids order the schemas of one registry only. When producers move to another one, the topic keeps its newest schema:
//
//   - The schemas that it had replaced stay older, whichever ids they get. Producers register them in any order.
//   - It is unnumbered until a record has it under its new id, or has a schema that seems later. From then on the new ids count.

// Version is a schema that another one has replaced as the newest.
type Version struct {
	Digest    uint32 `json:"digest"`
	Renames   int    `json:"renames,omitzero"` // how many of Schema.Renames its records have had
	IsForeign bool   `json:"foreign,omitzero"` // it was replaced before a move
}

// HasOtherIDs reports whether the source of s lacks a remembered schema under its id. The ids of the two then say nothing about their order.
func (s *Schema) HasOtherIDs(known *Schema) (bool, error) {
	switch {
	case s.ID == 0 || known.ID == 0 || known.Digest == 0 || s.DigestAt == nil:
		return false, nil
	case s.ID == known.ID:
		return s.Digest != known.Digest, nil
	}
	digest, err := s.DigestAt(known.ID)
	return err == nil && digest != known.Digest, err
}

// Unnumbered returns the newest schema of a topic without the id of its former registry.
func (s Schema) Unnumbered() *Schema {
	s.ID, s.IsUnnumbered, s.Earlier = 0, true, slices.Clone(s.Earlier)
	for i := range s.Earlier {
		s.Earlier[i].IsForeign = true
	}
	return &s
}

// Numbered returns an unnumbered schema with an id of the new registry. Its renames get that id, too, so they apply to all lower ones.
func (s Schema) Numbered(id int) *Schema {
	s.ID, s.IsUnnumbered, s.Renames = id, false, slices.Clone(s.Renames)
	for i := range s.Renames {
		s.Renames[i].ID = id
	}
	return &s
}

// seemsLaterThan is Follows for an unnumbered schema. A rename shows the order, and otherwise s must add a field, an alias or a default.
func (s *Schema) seemsLaterThan(other *Schema) bool {
	own, others := s.whole(), other.whole()
	if renames := own.renames(others); renames != others.renames(own) {
		return renames
	}
	isNew := func(name string) bool { return !slices.Contains(others.Fields, name) }
	return slices.ContainsFunc(own.Fields, isNew) || s.Rules.AddsTo(other.Rules) || own.Rules.countReused() > others.Rules.countReused()
}

// countReused returns how many aliases of top-level fields are the names of other fields, as after a swap. r may be nil.
func (r *Rules) countReused() (count int) {
	if r != nil {
		for _, f := range r.Fields {
			count += len(f.Reused)
		}
	}
	return count
}

// versionOf returns what s knows of a schema that it has replaced. It reports false for all others, and if the topic has never moved,
// because the same schema can have several ids in one registry.
func (s *Schema) versionOf(older *Schema) (Version, bool) {
	if !slices.ContainsFunc(s.Earlier, func(v Version) bool { return v.IsForeign }) {
		return Version{}, false
	}
	for _, v := range slices.Backward(s.Earlier) {
		if v.Digest == older.Digest {
			return v, true
		}
	}
	return Version{}, false
}
