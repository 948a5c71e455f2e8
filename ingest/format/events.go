package format

import (
	"bytes"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/segments"
)

// events turns the changes of an input into the messages of its records, in order. It keeps all that depends on
// earlier events. A record keeps its place, and has no messages if its event is about no row.
type events struct {
	unit     Unit
	findings *mapping.Findings
	decoder  *eventDecoder  // for records that no worker has decoded
	connect  schema.Connect // gives all records with the same schema the same Record.Types

	table        table // of the first event
	isShared     bool  // other events are of another table
	marksDeletes bool  // unwrapped rows say whether they were deleted
	named        table // whose Record.Table is name
	name         string

	last     *table // of the last whole event; a table never changes
	lastName string

	// The last delete that has a log position but no change id, as those of MySQL. The insert of a key update follows it.
	deletedKey []byte
	deletedAt  int64

	// Of the current record.
	messages  []segments.Message
	unsent    []string // columns that the last message lacks
	omissions []Omission
	staleKeys [][]byte
	hasNull   bool
}

func newEvents(s *Settings) *events {
	return &events{unit: s.Unit(), findings: s.Findings, decoder: newEventDecoder(s)}
}

// decode replaces the events of a record by their messages. A bad record keeps its events.
func (f *events) decode(rec *Record) error {
	f.begin()
	for _, m := range rec.Messages {
		c := change{message: m}
		err := f.decoder.decode(&c)
		if len(rec.Messages) > 1 { // the decoder reuses its memory
			c.message.Key, c.message.Value = bytes.Clone(c.message.Key), bytes.Clone(c.message.Value)
		}
		if applyErr := f.apply(rec, &c); err == nil {
			err = applyErr
		}
		if err != nil {
			return f.unit.BadRecord(rec, err)
		}
	}
	f.end(rec)
	return nil
}

// accept is decode for a record of one event, which a worker has decoded. If it reports false, decode says why.
func (f *events) accept(rec *Record, c *change) bool {
	f.begin()
	if f.apply(rec, c) != nil {
		return false
	}
	f.end(rec)
	return true
}

func (f *events) begin() {
	f.messages, f.unsent, f.omissions, f.staleKeys = f.messages[:0], nil, nil, nil
	f.hasNull = false
}

// apply remembers what a change says about the input, and adds its messages. Remembering it twice does no harm.
func (f *events) apply(rec *Record, c *change) error {
	if w := c.wrapper; w != nil && w.schema != nil {
		if w.types == nil {
			_, _ = f.connect.Plain(w.schema, null) // the parser has checked the schema
			w.types = f.connect.Types()
		}
		rec.Types = w.types
	}
	if c.table != nil {
		rec.Order = c.order
		if c.table != f.last {
			f.last, f.lastName = c.table, f.nameOf(c.table)
			f.see(c.table)
		}
		rec.Table, rec.IsUpdate = f.lastName, c.isUpdate
		rec.Columns, rec.ChangedAt = c.columns, c.changedAt
		rec.ColumnsOf, record.NotesOf(rec).Server = rec.Table, c.table.Server
	}
	if c.addedTable != nil {
		rec.Columns, rec.ChangedAt = FixedColumns, c.changedAt
		rec.ColumnsOf = f.addedName(c.addedTable)
	}
	if c.marksDeletes && !f.marksDeletes {
		f.marksDeletes = true
		mapping.AddFact(f.findings, mapping.MarksDeletes)
	}
	if c.oldKey != nil {
		deleted := c.message
		deleted.Key, deleted.Value = c.oldKey, nil
		f.add(&deleted)
	}
	switch c.kind {
	case rowChange:
		f.add(&c.message)
		f.noteDelete(c)
		f.noteOmission(rec, c)
		f.hasNull = f.hasNull || c.isNull
		rec.Event = max(rec.Event, f.eventOf(c))
	case truncation:
		f.truncate(rec, *c.table)
		f.add(&c.message)
	case noDocument:
		f.staleKeys = append(f.staleKeys, bytes.Clone(c.message.Key))
	case keylessNull:
		// A checksum must not depend on what other inputs have shown, so it has the null as this input alone would have it.
		rec.WasBad = rec.WasBad || !f.marksDeletes
		if !mapping.HasFact(f.findings, mapping.MarksDeletes) {
			return errors.New("a null without a key: nothing says which row was deleted; " +
				"set delete.tombstone.handling.mode=rewrite for the transform")
		}
	}
	isEntry := len(rec.Messages) == 1 && (!rec.ID.Valid || rec.ID.V.Batch < 0)
	if !isEntry && (c.oldKey != nil || c.kind == truncation) {
		return errors.New("the event deletes another key, for which its batch has no place")
	}
	return nil
}

// eventOf returns the kind of an event. If tables share the input, the end of one's snapshot says nothing about the others.
func (f *events) eventOf(c *change) EventKind {
	if c.event == SnapshotEnd && (f.isShared || topicIn(c.message.Key) != "") {
		return OtherEvent
	}
	return c.event
}

// isDeleteByPlace reports whether a change is a delete that has a log position but no change id.
func (c *change) isDeleteByPlace() bool {
	return c.message.Value == nil && c.order[1] != 0 && record.UniqueID(&c.message) == (segments.ChangeID{})
}

func (f *events) noteDelete(c *change) {
	if c.isDeleteByPlace() {
		f.deletedKey, f.deletedAt = append(f.deletedKey[:0], c.message.Key...), c.order[1]
	}
}

// noteOmission notes what the message that was added last lacks.
func (f *events) noteOmission(rec *Record, c *change) {
	if c.omission == nil {
		return
	}
	omission := *c.omission
	omission.Batch = c.message.Position.Batch
	if c.oldKey != nil {
		omission.Batch = 1 // behind the delete; see makeBatch
	}
	followsItsDelete := omission.IsInsert && f.deletedAt != 0 && f.deletedAt == c.order[1]
	if followsItsDelete { // the header may spell the key otherwise
		omission.OldKey = bytes.Clone(f.deletedKey)
	}
	f.omissions, f.unsent = append(f.omissions, omission), omission.Columns
	rec.WasRefused = rec.WasRefused || c.wasRefused
}

func (f *events) add(m *segments.Message) {
	f.messages, f.unsent = append(f.messages, *m), nil
	if len(f.staleKeys) > 0 {
		f.staleKeys = slices.DeleteFunc(f.staleKeys, func(key []byte) bool { return bytes.Equal(key, m.Key) })
	}
}

// end gives a record the messages that were added.
func (f *events) end(rec *Record) {
	if len(f.messages) > len(rec.Messages) {
		rec.Batch = true
		makeBatch(f.messages)
	}
	rec.Messages, rec.Unsent, rec.Omissions = f.messages, f.unsent, f.omissions
	rec.HasBareNull, record.NotesOf(rec).StaleKeys = f.hasNull, f.staleKeys
	record.NotesOf(rec).HasTypedKeys = !f.decoder.keysAsWritten
	if !f.decoder.isUnwrapped {
		rec.Types = rowType(rec.Types)
	}
}

// rowType is the type of the rows in events of a type, or nil.
func rowType(event *declared.Type) *declared.Type {
	if event == nil {
		return nil
	}
	for i := range event.Fields {
		if f := &event.Fields[i]; f.Name == "after" && f.Type.Kind == declared.Struct {
			return &f.Type
		}
	}
	return nil
}

// makeBatch gives the messages of one event the indexes of a batch. Only the first keeps the
// sequence, by which the event is recognized: the others would be its duplicates.
func makeBatch(messages []segments.Message) {
	for i := range messages {
		messages[i].Position.Batch, messages[i].BatchSize = int32(i), int32(len(messages))
		if i > 0 {
			messages[i].Sequence = segments.Null[int64]{}
		}
	}
}
