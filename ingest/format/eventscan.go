package format

import (
	"bytes"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// This file has the methods of eventParser that scan. A method that reports false has met an unusual or wrong form,
// and leaves it to encoding/json.

// The members of an event that are scanned.
const (
	eventOp = iota
	eventAfter
	eventTime
	eventNanos
	eventSourceTime
	eventSourceMicros
	eventSourceNanos
	eventLSN
	eventPos
	eventFile
	eventSnapshot
	eventConnector
	eventTable  // and three more, in the order of table
	eventBefore = eventTable + 4
)

// Those of a row without its event.
const (
	rowDeleted = iota
	rowOp
	rowTime
	rowSourceTime
	rowSourceMicros
	rowSourceNanos
	rowSnapshot
	rowTable
	rowSourceTable
	rowLSN
	rowSourceLSN
	rowPlainOp
	rowValue
	rowSchema
	rowWhole
)

// Those of a key.
const (
	keySchema = iota
	keyWhole
)

var keyPaths = [][]string{keySchema: {"schema"}, keyWhole: {}}

func valuePaths(s *Settings) [][]string {
	if s.Unwrapped {
		return [][]string{
			rowDeleted: {"__deleted"}, rowOp: {"__op"}, rowTime: {"__ts_ms"}, rowSourceTime: {"__source_ts_ms"},
			rowSourceMicros: {"__source_ts_us"}, rowSourceNanos: {"__source_ts_ns"},
			rowTable: {"__table"}, rowSourceTable: {"__source_table"}, rowLSN: {"__lsn"}, rowSourceLSN: {"__source_lsn"},
			rowSnapshot: {"__source_snapshot"}, rowPlainOp: {"op"}, rowValue: {"value"}, rowSchema: {"schema"}, rowWhole: {},
		}
	}
	paths := [][]string{
		eventOp: {"op"}, eventAfter: {"after"}, eventTime: {"ts_ms"}, eventNanos: {"ts_ns"},
		eventSourceTime: {"source", "ts_ms"}, eventLSN: {"source", "lsn"}, eventPos: {"source", "pos"}, eventSnapshot: {"source", "snapshot"},
		eventSourceMicros: {"source", "ts_us"}, eventSourceNanos: {"source", "ts_ns"}, eventConnector: {"source", "connector"},
		eventFile:  {"source", "file"},
		eventTable: {"source", "name"}, {"source", "db"}, {"source", "schema"}, {"source", "table"},
		eventBefore: {"before"},
	}
	if s.Key == "" {
		return paths[:eventBefore]
	}
	return paths
}

// scanLine sets p.event from a line of the format Debezium. It finds the end of the key while it scans it, so the
// line is read only once.
func (p *eventParser) scanLine(text []byte) bool {
	p.event = event{}
	key, isPair := behind(text, "{", `"key"`, ":")
	if !isPair {
		if !p.scanValue(text) {
			return false
		}
		mayBePair := p.isUnwrapped && !p.event.isNull && p.values.values[rowValue] != nil
		return !mayBePair
	}
	rest, ok := p.keys.read(key)
	if !ok || p.isUnwrapped && key[0] != '{' && key[0] != 'n' || p.takeScannedKey(key[:len(key)-len(rest)]) != nil {
		return false
	}
	value, hasValue := behind(rest, ",", `"value"`, ":")
	value, isClosed := bytes.CutSuffix(bytes.TrimRight(value, " \t\r"), []byte("}"))
	return hasValue && isClosed && p.scanValue(value)
}

// takeScannedKey sets the key of the event to the one that p.keys has just read.
func (p *eventParser) takeScannedKey(written []byte) error {
	key := p.keys.values[keyWhole]
	if key[0] == 'n' {
		return nil
	}
	if !p.keysAsWritten && p.keys.values[keySchema] == nil {
		if sorted, ok := p.sorter.sort(key); ok {
			p.event.key = sorted
			return nil
		}
	}
	return p.unmarshalKey(written)
}

// scanValue completes the event with a value. If it reports false, the event is unchanged.
func (p *eventParser) scanValue(value []byte) bool {
	if value == nil || bytes.Equal(value, null) {
		p.event.isNull = true
		return true
	}
	if p.keysAsWritten && p.event.key == nil { // the key needs the row before it is made plain
		return false
	}
	if rest, ok := p.values.read(value); !ok || len(rest) > 0 || !p.takeMembers(p.values.values) {
		return false
	}
	p.event.wrapper = p.values.wrapper
	return true
}

// takeMembers completes the event with the compact JSON at each of the valuePaths. If it reports false, the event is
// unchanged.
func (p *eventParser) takeMembers(v [][]byte) bool {
	e := &p.event
	if p.isUnwrapped {
		times, ok := p.takeTimes(v[rowTime], v[rowSourceTime])
		if !ok || !isObject(v[rowWhole]) || v[rowPlainOp] != nil || v[rowSchema] != nil {
			return false
		}
		e.payload = v[rowWhole]
		e.added = addedMembers{Deleted: v[rowDeleted], Op: v[rowOp], Time: times[0], SourceTime: times[1], Snapshot: v[rowSnapshot]}
		e.added.SourceMicros, e.added.SourceNanos = v[rowSourceMicros], v[rowSourceNanos]
		e.added.Table, e.added.SourceTable = v[rowTable], v[rowSourceTable]
		e.added.LSN, e.added.SourceLSN = v[rowLSN], v[rowSourceLSN]
		return true
	}
	// Events without a row are told apart by members that are not scanned.
	op := rowOperation(v[eventOp])
	if op == "" || op != "d" && isNull(v[eventAfter]) {
		return false
	}
	times, ok := p.takeTimes(v[eventTime], v[eventSourceTime])
	if !ok || !p.takeTable(v[eventTable:eventBefore]) {
		return false
	}
	e.Op, e.After, e.table = op, v[eventAfter], p.table
	e.Time, e.Source.Time = times[0], times[1]
	e.Source.Micros, e.Source.Nanos = v[eventSourceMicros], v[eventSourceNanos]
	e.Nanos, e.Source.LSN, e.Source.Pos = v[eventNanos], v[eventLSN], v[eventPos]
	e.Source.Snapshot, e.Source.Connector, e.Source.File = v[eventSnapshot], v[eventConnector], v[eventFile]
	if p.hasKeyColumns {
		e.Before = v[eventBefore]
	}
	return true
}

// rowOperation returns the text of an op that changes one row, or "".
func rowOperation(op []byte) string {
	for _, quoted := range [...]string{`"u"`, `"c"`, `"r"`, `"d"`} {
		if string(op) == quoted {
			return quoted[1:2]
		}
	}
	return ""
}

// takeTimes reads two times that are natural numbers, null or missing.
func (p *eventParser) takeTimes(first, second []byte) (times [2]*segments.Millis, ok bool) {
	for i, v := range [2][]byte{first, second} {
		if v == nil || v[0] == 'n' {
			continue
		}
		n, ok := jsonscan.Natural(v)
		if !ok {
			return times, false
		}
		p.times[i] = segments.Millis(n)
		times[i] = &p.times[i]
	}
	return times, true
}

// takeTable sets p.table from the JSON of its names.
func (p *eventParser) takeTable(names [][]byte) bool {
	isSame := p.table != nil
	for i, name := range names {
		if string(name) != p.tableNames[i] {
			p.tableNames[i], isSame = string(name), false
		}
	}
	if isSame {
		return true
	}
	p.table = new(table)
	for i, field := range []*string{&p.table.Server, &p.table.Database, &p.table.Schema, &p.table.Name} {
		if isNull(names[i]) {
			continue
		} else if names[i][0] != '"' {
			p.table = nil
			return false
		}
		*field = string(jsonscan.Unquote(new([]byte), names[i]))
	}
	return true
}

// keySorter makes most keys canonical without allocations.
type keySorter struct {
	scanner jsonscan.Scanner
	sorted  []byte
	head    []byte // of the last key that was canonical, and ends with a number
}

// keeps reports whether keys with a result of jsonscan.BeforeLastNumber are known to be canonical.
func (s *keySorter) keeps(head []byte) bool { return head != nil && bytes.Equal(head, s.head) }

// sort returns the canonical form of a compact object of scalars, without escapes and with names in ASCII. It reports
// false for other keys. The result is valid until the next call.
func (s *keySorter) sort(key []byte) ([]byte, bool) {
	head := jsonscan.BeforeLastNumber(key)
	if s.keeps(head) {
		return key, true
	}
	if _, err := s.scanner.Value(key); err != nil || key[0] != '{' || bytes.IndexByte(key, '\\') >= 0 {
		return nil, false
	}
	members := s.scanner.Members
	byName := func(a, b jsonscan.Member) int { return bytes.Compare(a.Name(key), b.Name(key)) }
	isSorted := slices.IsSortedFunc(members, byName)
	if !isSorted {
		slices.SortFunc(members, byName)
	}
	for i, m := range members {
		if key[m.From] == '{' || key[m.From] == '[' || !jsonscan.IsPlain(m.Name(key)) || i > 0 && byName(members[i-1], m) == 0 {
			return nil, false
		}
	}
	if isSorted {
		s.head = append(s.head[:0], head...)
		return key, true
	}
	s.sorted = s.sorted[:0]
	for i, m := range members {
		s.sorted = append(append(s.sorted, "{,"[min(i, 1)]), key[m.NameFrom:m.To]...)
	}
	s.sorted = append(s.sorted, '}')
	return s.sorted, true
}
