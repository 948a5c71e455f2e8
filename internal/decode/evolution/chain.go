package evolution

import (
	"cmp"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
)

// Stored rows are read by each schema that becomes the newest, so they follow a field through all its names. A record of an old schema that
// arrives later must end up the same. The newest schema alone cannot tell how: it may have only the last alias, or use an old name again.

// Rename is the aliases of one schema.
type Rename struct {
	ID    int    `json:"id,omitzero"`
	Rules *Rules `json:"rules"`
}

// allRenames returns those of the earlier schemas and that of this one.
func (s *Schema) allRenames() []Rename {
	own := s.Rules.onlyAliases()
	isRepeated := len(s.Renames) > 0 && s.Renames[len(s.Renames)-1].Rules.Equal(own)
	if own == nil || isRepeated {
		return s.Renames
	}
	return append(slices.Clip(s.Renames), Rename{s.ID, own})
}

// WithoutDrops returns the schema with aliases that also rename the dropped fields, for rows that were read with other columns to drop.
// It is not for the schema of an envelope, whose fields all count as dropped.
func (s *Schema) WithoutDrops() *Schema {
	all := *s
	all.Rules, all.Renames = s.Rules.withoutDrops(s.AllAliases), slices.Clone(s.Renames)
	for i := range all.Renames {
		all.Renames[i].Rules = all.Renames[i].Rules.withoutDrops(nil)
	}
	return &all
}

// withoutDrops returns the rules with no field marked as dropped, and with the fields that only the unrestricted aliases have. Both may be nil.
func (r *Rules) withoutDrops(aliases *Rules) *Rules {
	if r == nil {
		return aliases
	}
	aliases = cmp.Or(aliases, new(Rules))
	all := r.withEach(r.Each.withoutDrops(aliases.Each))
	for _, f := range r.Fields {
		var inner *Rules
		if at := aliases.placeOf(f.Name); at >= 0 {
			inner = aliases.Fields[at].Inner
		}
		f.IsDropped, f.Inner = false, f.Inner.withoutDrops(inner)
		all.Fields = append(all.Fields, f)
	}
	for _, f := range aliases.Fields {
		if r.placeOf(f.Name) < 0 {
			all.Fields = append(all.Fields, f)
		}
	}
	return all
}

// RenamesBetween returns the renames of s and its earlier schemas that lie between two schemas by their ids. older may be nil.
func (s *Schema) RenamesBetween(older, newer *Schema) []Rename {
	return slices.DeleteFunc(slices.Clone(s.allRenames()), func(r Rename) bool {
		return r.ID >= newer.ID || (older != nil && r.ID <= older.ID)
	})
}

// ForIncompleteRows returns the rules for rows of an older schema that may lack values which their records had. A default would stand
// for such a value, so only the top-level fields that are new keep theirs. older may be nil.
func (s *Schema) ForIncompleteRows(older *Schema) *Rules {
	if s.Rules == nil || older == nil {
		return s.Rules.onlyAliases()
	}
	isOld := func(name string) bool {
		return slices.ContainsFunc(slices.Concat(older.Fields, older.Dropped), func(field string) bool { return withoutSuffix(field) == withoutSuffix(name) })
	}
	rules := &Rules{Fields: slices.Clone(s.Rules.Fields)}
	for i := range rules.Fields {
		f := &rules.Fields[i]
		f.Inner = f.Inner.onlyAliases()
		if isOld(f.Name) || slices.ContainsFunc(f.Aliases, isOld) {
			f.Default = nil
		}
	}
	return rules
}

// Restrict limits the fields and the rules of a schema to those that a type has; see Rules.Within.
func (s *Schema) Restrict(t declared.Type) {
	var stored []string
	for _, f := range t.Fields {
		stored = append(stored, f.Name)
	}
	for _, name := range s.Fields {
		if !slices.Contains(stored, name) {
			s.Dropped = append(s.Dropped, name)
		}
	}
	s.Fields = stored

	all := s.Rules.onlyAliases()
	s.Rules = s.Rules.Within(t)
	if !all.Equal(s.Rules.onlyAliases()) {
		s.AllAliases = all
	}
}

// onlyAliases returns the rules without their defaults, or nil if nothing is left. r may be nil.
func (r *Rules) onlyAliases() *Rules {
	if r == nil {
		return nil
	}
	left := r.withEach(r.Each.onlyAliases())
	for _, f := range r.Fields {
		f.Default, f.Inner = nil, f.Inner.onlyAliases()
		if len(f.Aliases) > 0 || len(f.Reused) > 0 || f.IsSimilar || f.Inner != nil {
			left.Fields = append(left.Fields, f)
		}
	}
	if left.Each == nil && left.Fields == nil {
		return nil
	}
	return left
}

// Chain is some rules that are applied one after the other. An empty one changes nothing.
type Chain []*Rules

// ChainFrom returns how the newest schema s reads the records of an older one. With isUpdate, missing fields get no defaults; see
// Rules.ForUpdates.
func (s *Schema) ChainFrom(older *Schema, isUpdate bool) (chain Chain) {
	version, isKnown := s.versionOf(older)
	lacksID := !isKnown && (older.ID == 0 || s.IsUnnumbered)
	for i, rename := range s.Renames {
		isLater := rename.ID > older.ID
		if isKnown {
			isLater = i >= version.Renames
		} else if lacksID { // it is known by its aliases
			isLater = !rename.Rules.Equal(older.Rules.onlyAliases())
		}
		if isLater {
			chain = append(chain, rename.Rules)
		} else {
			chain = nil
		}
	}
	switch {
	case s.Rules == nil:
	case isUpdate:
		chain = append(chain, s.Rules.ForUpdates())
	default:
		chain = append(chain, s.Rules)
	}
	for lacksID && chain.strands(older.Fields) {
		chain = chain[1:]
	}
	return chain
}

// strands reports whether the chain would rename one of some fields, and then find its next name taken by another. The schema of these
// fields already has that later name, so the first rename is before its time, and the field is a new one with a former name.
func (c Chain) strands(fields []string) bool {
	names := slices.Clone(fields)
	for _, r := range c {
		for i, name := range names {
			now := r.newName(name)
			if !slices.Contains(names, now) {
				names[i] = now
			} else if now != name && name != fields[i] {
				return true
			}
		}
	}
	return false
}

// Apply is Rules.Apply.
func (c Chain) Apply(value []byte) []byte {
	for _, r := range c {
		value = r.Apply(value)
	}
	return value
}

// ApplyToType is Rules.ApplyToType.
func (c Chain) ApplyToType(t declared.Type) declared.Type {
	for _, r := range c {
		t = r.ApplyToType(t)
	}
	return t
}
