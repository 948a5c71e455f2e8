package format

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/segments"
)

// eventDecoder says what a change event of Debezium means, whatever source has brought it. An event becomes the row
// after the change, as compact JSON, under its key as canonical JSON, so the topic is the table. Names, texts and
// numbers of rows stay as they are written.
//
//	eventParser    finds the key and the members of an event
//	eventDecoder   decides which change they describe
//	events         applies the changes in order, and keeps all that depends on earlier events
//
// The first two steps need no other record, so they can run on any goroutine.
type eventDecoder struct {
	eventParser
	keyColumns      []mapping.Path // for events that have no key
	keyMaker        *mapping.KeyMaker
	mayLack         bool // a row may lack the columns that were not sent
	isPartial       bool // see Settings.Partial
	isForEventOrder bool // see Settings.IsForEventOrder

	newKey, oldKey []byte // memory for keys that are taken from rows
}

// change is the meaning of one event. Its bytes are valid until the decoder is called again.
type change struct {
	kind    changeKind
	event   EventKind
	message segments.Message // with the key and the times of the event, and the row or a nil value
	oldKey  []byte           // is deleted first, if an update has changed the key

	omission   *Omission // nil unless the row lacks columns that the database has not sent
	wasRefused bool      // see Record.WasRefused
	binlogFile int64     // the number of the file, if the message has an ordering id; else 0

	// These fields are also set for an event that is refused, as far as it was understood.
	wrapper      *wrapper        // has the schema of the value; may be nil
	table        *table          // nil unless the value is a whole event
	order        [2]int64        // see Record.Order; set with table
	columns      ColumnRule      // set with table
	changedAt    segments.Millis // set with table or addedTable
	addedTable   jsontext.Value  // see addedMembers.tableName
	isUpdate     bool            // the event says that its row was there before
	isNull       bool            // the value is null, and no event
	marksDeletes bool            // an unwrapped row says whether it was deleted
}

type changeKind uint8

const (
	noChange    changeKind = iota // the event is about no row, as a heartbeat is
	rowChange                     // the message writes or deletes a row
	truncation                    // the table was emptied
	noDocument                    // an update of MongoDB lacks its document; see package internal/append/appender, stale.go
	keylessNull                   // an unwrapped null without a key, which is harmless only if rows mark their deletes
)

func newEventDecoder(s *Settings) *eventDecoder {
	columns, _ := mapping.ParseKey(s.Key) // settings are valid
	d := &eventDecoder{keyColumns: columns, keyMaker: mapping.NewKeyMaker(columns, !s.NoNullKeys), mayLack: s.AcceptUnsent || s.Partial, isPartial: s.Partial}
	d.isForEventOrder = s.IsForEventOrder
	d.init(s)
	return d
}

// decode completes a change whose message has the key and the value of a record.
func (d *eventDecoder) decode(c *change) error {
	if err := d.parse(c.message.Key, c.message.Value); err != nil {
		c.wrapper = d.event.wrapper
		return err
	}
	return d.interpret(c)
}

// interpret completes a change from the event that was parsed last.
func (d *eventDecoder) interpret(c *change) error {
	times := d.event.times()
	if d.isUnwrapped {
		times = d.event.added.times()
	}
	return d.interpretAt(c, &times)
}

// interpretAt is interpret for an event whose times are known.
func (d *eventDecoder) interpretAt(c *change, times *eventTimes) error {
	e := &d.event
	c.message.Key, c.message.Value = e.key, nil
	c.wrapper = e.wrapper
	switch {
	case e.isNull:
		return d.tombstone(c)
	case d.isUnwrapped:
		return d.unwrappedRow(c, times)
	}
	c.table, c.event = e.table, eventKindOf(e.Op, e.Source.Snapshot)
	c.columns = e.columnRule(c.table)
	isOfPostgres := e.Source.Connector == nil || string(e.Source.Connector) == `"postgresql"`
	c.order = times.order()
	c.setTimes(times)
	if isOfPostgres {
		c.identify(e.Op, times.lsn)
	}
	d.addOrderingID(c, e.Op, e.Source.File, times.pos)
	switch e.Op {
	case "c", "r", "u":
		if !isNull(e.After) {
			return d.upsert(c, e.Before, e.After, e.Op == "u")
		}
		isMongoDB := !isNull(e.Update) || string(e.Source.Connector) == `"mongodb"`
		if e.Op == "u" && e.key != nil && isMongoDB && isNull(e.Patch) {
			c.kind = noDocument
			return nil
		}
		return fmt.Errorf(`op %s without a row in "after": nothing says what the row is now`, e.Op)
	case "d":
		return d.delete(c, "before", e.Before)
	case "m": // a message that a program wrote into the database's log
		return nil
	case "t":
		c.kind, c.message.Key = truncation, nil
		return nil
	case "":
		isTransaction := e.Status != nil && e.ID != nil
		isSchemaChange := e.DDL != nil || e.TableChanges != nil
		switch {
		case isTransaction, isSchemaChange, isHeartbeat(e.payload):
			return nil
		case e.Partition != nil:
			return option.Errorf(`no "op": it is a record of Kafka; use {value debezium}, and {format kcat} or rpk`)
		}
		return option.Errorf(`no "op": it is not a whole change event; {unwrapped} reads rows that a transform took out of them`)
	}
	return fmt.Errorf("op %q is none of c, r, u, d, t, m", e.Op)
}

// identify gives the message of a streamed event its change id. Only the LSN of Postgres is known to tell one change from another,
// and to stay the same when an event is sent again.
func (c *change) identify(op string, lsn int64) {
	isStreamed := c.event == StreamedEvent || op == "t"
	if isStreamed && lsn != 0 {
		c.message.Change = segments.ChangeID{Time: c.changedAt, LSN: lsn}
	}
}

// addOrderingID gives an id to a message that identify has left without one, if its topic needs that; see record.BinlogLSN.
func (d *eventDecoder) addOrderingID(c *change, op string, file jsontext.Value, offset int64) {
	if !d.isForEventOrder || c.message.Change.LSN != 0 {
		return
	}
	c.message.Change = segments.ChangeID{Time: c.changedAt, LSN: record.SnapshotLSN}
	if c.event == StreamedEvent || op == "t" {
		c.binlogFile = binlogNumber(file)
		c.message.Change.LSN = record.BinlogLSN(c.binlogFile, offset)
	}
}

// binlogNumber returns 12 for the JSON string "mysql-bin.000012", and 0 for what is no such name.
func binlogNumber(file jsontext.Value) (number int64) {
	const mostDigits = 10
	name, isString := bytes.CutSuffix(file, []byte(`"`))
	dot := bytes.LastIndexByte(name, '.')
	if !isString || dot < 0 || len(name)-dot-1 > mostDigits {
		return 0
	}
	for _, digit := range name[dot+1:] {
		if digit < '0' || digit > '9' {
			return 0
		}
		number = 10*number + int64(digit-'0')
	}
	return number
}

// tombstone decodes a null value, which deletes its key. In a table without a primary key, a null without a key
// follows each delete and says nothing more.
func (d *eventDecoder) tombstone(c *change) error {
	switch {
	case c.message.Key != nil:
		c.kind, c.isNull = rowChange, true
	case len(d.keyColumns) == 0:
		return errors.New("a null without a key: there is nothing to delete")
	case d.isUnwrapped:
		c.kind = keylessNull
	}
	return nil
}

// unwrappedRow decodes a row that the transform ExtractNewRecordState took out of its event. The row keeps the
// members that the transform has added.
func (d *eventDecoder) unwrappedRow(c *change, times *eventTimes) error {
	row, added := d.event.payload, &d.event.added
	if added.PlainOp != nil && added.Source.Kind() == '{' {
		return option.Errorf("it is a whole change event; leave out {unwrapped}")
	}
	c.marksDeletes = added.Deleted != nil
	c.addedTable = added.tableName()
	op := string(bytes.Trim(added.Op, `"`))
	c.event = eventKindOf(op, added.Snapshot)
	c.setTimes(times)
	c.identify(op, times.lsn)
	d.addOrderingID(c, op, nil, 0)
	if string(added.Deleted) == `"true"` || string(added.Deleted) == "true" || string(added.Op) == `"d"` {
		return d.delete(c, "row", row)
	}
	return d.upsert(c, nil, row, string(added.Op) != `"c"`)
}

// upsert decodes the row that an insert or an update has left. This is the one place that decides how unsent columns
// and changed keys are represented: unsent columns are left out of the row, and the old key is deleted.
func (d *eventDecoder) upsert(c *change, before, after jsontext.Value, isUpdate bool) error {
	row, err := rowText(after)
	if err != nil {
		return fmt.Errorf("after: %w", err)
	}
	// The quick test needs compact JSON, which a document of MongoDB may not be.
	var unsent []string
	if !isObject(after) || d.unsent.mayBeIn(row) {
		unsent = d.unsent.in(row)
	}
	if len(unsent) > 0 {
		if !d.mayLack {
			return fmt.Errorf("after: column %q was not sent, because the update has not changed it; %s", unsent[0], sendAll)
		}
		row = partial.Without(row, func(value []byte) bool { return d.unsent.isIn(value) })
	}

	// If the connector sends keys, it also sends a key change as a delete and an insert.
	if c.message.Key == nil {
		c.message.Key, err = d.keyOf(&d.newKey, row, d.event.writtenAfter)
		if err != nil {
			return fmt.Errorf("after: %w", err)
		}
		c.oldKey = d.changedKey(before, c.message.Key)
	}
	if len(unsent) > 0 {
		c.omission = d.omissionOf(c, unsent, isUpdate)
		c.wasRefused = !d.isPartial || !isUpdate || c.oldKey != nil
	}
	c.kind, c.message.Value = rowChange, row
	c.isUpdate = isUpdate && c.oldKey == nil
	return nil
}

// sendAll says how to get whole rows.
const sendAll = "let the database send whole rows by ALTER TABLE ... REPLICA IDENTITY FULL, and take a new snapshot"

// changedKey returns the key of the row before an update, or nil if it is still the same. That row may lack the
// columns of the key if they did not change.
func (d *eventDecoder) changedKey(before jsontext.Value, key []byte) []byte {
	if isNull(before) && d.event.writtenBefore == nil { // spares inserts the allocation of an error
		return nil
	}
	old, err := d.keyOf(&d.oldKey, before, d.event.writtenBefore)
	if err != nil || bytes.Equal(old, key) {
		return nil
	}
	return old
}

// delete decodes the delete of a row, which has the key if the record has none. Errors call the row by name.
func (d *eventDecoder) delete(c *change, name string, row jsontext.Value) error {
	if c.message.Key == nil {
		key, err := d.keyOf(&d.oldKey, row, d.event.writtenBefore)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		c.message.Key = key
	}
	c.kind = rowChange
	return nil
}

// keyOf makes the key that Debezium would have made of a row, as in {"id":1}, and may reuse *memory for it. If
// written is not nil, the key is taken from that form of the row.
func (d *eventDecoder) keyOf(memory *[]byte, row, written jsontext.Value) ([]byte, error) {
	if written != nil {
		row = written
	}
	if len(d.keyColumns) == 0 {
		return nil, option.Errorf("the event has no key; name the key columns, as in {key id}")
	}
	if isNull(row) {
		return nil, errors.New("there is no row to take the key from")
	}
	text, err := rowText(row)
	if err != nil {
		return nil, err
	}
	if d.keysAsWritten {
		return keyAsWritten(text, d.keyColumns)
	}
	key, err := d.keyMaker.Key(text)
	if errors.Is(err, mapping.ErrNull) {
		return nil, fmt.Errorf("%w, so rows could replace each other; name columns that are never null, or set message.key.columns for the connector", err)
	} else if err != nil {
		return nil, err
	}
	*memory = append((*memory)[:0], key...)
	return *memory, nil
}

// keyAsWritten makes a key for Settings.KeysAsWritten.
func keyAsWritten(row []byte, columns []mapping.Path) ([]byte, error) {
	var key []byte
	if hasNonFinite(row) {
		row = jsonscan.AppendStrict(nil, row)
	}
	for i, path := range columns {
		value := jsontext.Value(row)
		for _, name := range path {
			var members map[string]jsontext.Value
			if unmarshal(value, &members) != nil || members[name] == nil {
				return nil, fmt.Errorf("the row has no %q", strings.Join(path, "."))
			}
			value = members[name]
		}
		key = fmt.Appendf(key, `%c"%s":%s`, "{,"[min(i, 1)], path[len(path)-1], compact(value))
	}
	return append(key, '}'), nil
}

// rowText returns the JSON of a row. A row of MongoDB is a string that contains it.
func rowText(row jsontext.Value) ([]byte, error) {
	switch row.Kind() {
	case '{':
		return row, nil
	case '"':
		return jsontext.AppendUnquote(nil, row)
	}
	return nil, errors.New("a row is an object")
}

// isHeartbeat reports whether an event says only that the connector is alive.
func isHeartbeat(event jsontext.Value) bool {
	var members map[string]jsontext.Value
	if json.Unmarshal(event, &members) != nil {
		return false
	}
	for name := range members {
		if !strings.HasPrefix(name, "ts_") {
			return false
		}
	}
	return len(members) > 0
}
