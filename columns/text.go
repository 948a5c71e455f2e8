package columns

// BecameText returns a schema for each column that a value has turned into one of strings since old. It has only that column, with
// its earlier type.
func (s *Schema) BecameText(old *Schema) (all []Schema) {
	for _, c := range old.columns {
		hadType := c.Type != None && c.Type != String && c.Type != Binary
		if hadType && c.Name != keyColumn && s.IsText(c.Name) {
			was := old.only(func(other Column) bool { return other.Name == c.Name })
			was.isClosed = false
			all = append(all, was)
		}
	}
	return all
}

// IsText reports whether a column has strings, although its type is not given.
func (s *Schema) IsText(name string) bool {
	i := s.find([]byte(name))
	return i >= 0 && s.columns[i].Type == String && !s.columns[i].IsGiven
}

// Describe returns the field that column i reads, and the name of its type in tables.
func (s *Schema) Describe(i int) (field, typeName string) { return s.origins[i].member, s.typeName(i) }
