package delta

// SchemaJSON returns the schema of the table as its log has it, or "" if there is no table.
func (s *State) SchemaJSON() string {
	if s.metadata == nil {
		return ""
	}
	return s.metadata.Schema
}
