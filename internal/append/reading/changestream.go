package reading

// IsChangeStream reports whether the deletes of the topic apply to rows as they are, whatever their event time. That
// holds for change events and delete conditions, and for the snapshots of rows that have an event time.
func (m Memory) IsChangeStream() bool {
	return m.find(func(w Way) bool { return w.hasEvents() || w.deletes() || w.mapsValues() || w.EventTime != "" }) != nil
}

// HasEvents reports whether some input of the topic had change events of Debezium.
func (m Memory) HasEvents() bool { return m.find(Way.hasEvents) != nil }
