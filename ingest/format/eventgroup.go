package format

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/value/headers"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// eventGroup is the events of a chunk that the eventDecoder treats alike; see eventbatch.go.
type eventGroup struct {
	change     // of the sample, in memory of its own
	first  int // the row of the sample

	outline *shred.Outline
	texts   [][]byte // of the deciding leaves of the outline

	// Where the outline has the parts of a message.
	row                   []byte // its value; nil for a delete
	numbers               [eventNumbers]*shred.Leaf
	keyNames              []string
	keyPaths, oldKeyPaths []mapping.Path // by name; the second are nil unless an update could change the key
}

// The numbers of an event.
const (
	publishNumber = iota
	millisNumber
	microsNumber
	nanosNumber
	lsnNumber
	posNumber
	eventNumbers
)

// envelopePaths says where the members of a form of events are, in the value of a record.
type envelopePaths struct {
	deciding [][]string               // the members whose texts the eventDecoder looks at
	numbers  [eventNumbers][][]string // of each, the first that the event has
}

var (
	wholeEvents = envelopePaths{
		deciding: [][]string{
			{"op"}, {"before"}, {"after"}, {"source"}, {"source", "snapshot"}, {"source", "connector"}, {"source", "file"},
			{"source", "name"}, {"source", "db"}, {"source", "schema"}, {"source", "table"},
		},
		numbers: [...][][]string{
			publishNumber: {{"ts_ms"}}, millisNumber: {{"source", "ts_ms"}}, microsNumber: {{"source", "ts_us"}},
			nanosNumber: {{"source", "ts_ns"}}, lsnNumber: {{"source", "lsn"}}, posNumber: {{"source", "pos"}},
		},
	}
	unwrappedEvents = envelopePaths{
		deciding: [][]string{{"__deleted"}, {"__op"}, {"__source_snapshot"}, {"__table"}, {"__source_table"}},
		numbers: [eventNumbers][][]string{
			publishNumber: {{"__ts_ms"}}, millisNumber: {{"__source_ts_ms"}}, microsNumber: {{"__source_ts_us"}},
			nanosNumber: {{"__source_ts_ns"}}, lsnNumber: {{"__source_lsn"}, {"__lsn"}},
		},
	}
)

func (t *eventChunk) paths() *envelopePaths {
	if t.decoder.isUnwrapped {
		return &unwrappedEvents
	}
	return &wholeEvents
}

// mostGroups bounds the samples of a chunk.
const mostGroups = 256

// findGroups divides the rows into groups, or returns why some or all must be read one by one.
func (t *eventChunk) findGroups() record.Reason {
	outlines := t.lines.Values.Outlines()
	deciding, groupsOf := make([][]*shred.Leaf, len(outlines.All)), make([][]int32, len(outlines.All))
	for i := range outlines.All {
		deciding[i] = t.decidingLeaves(&outlines.All[i])
	}

	t.groupOf = make([]int32, len(outlines.OfRow))
	var room []byte
	for row, outline := range outlines.OfRow {
		leaves := deciding[outline]
		isOfRow := func(group int32) bool {
			for i, text := range t.groups[group].texts {
				own := leaves[i].Text(row, &room)
				if !bytes.Equal(own, text) || (own == nil) != (text == nil) {
					return false
				}
			}
			return true
		}
		if i := slices.IndexFunc(groupsOf[outline], isOfRow); i >= 0 {
			t.groupOf[row] = groupsOf[outline][i]
			continue
		}

		g, why := t.sample(row, &outlines.All[outline])
		if why == record.OddEvent || why == record.UnsentColumns {
			t.odd.add(row, why)
			continue
		}
		if why != "" || len(t.groups) == mostGroups {
			return cmp.Or(why, record.NoColumns)
		}
		for _, leaf := range leaves {
			g.texts = append(g.texts, bytes.Clone(leaf.Text(row, &room)))
		}
		t.groupOf[row] = int32(len(t.groups))
		t.groups, groupsOf[outline] = append(t.groups, g), append(groupsOf[outline], t.groupOf[row])
	}
	return t.odd.why
}

// decidingLeaves returns the leaves of an outline that may put its rows into different groups. Whether a line is a key and a value, or only
// a value, is among the decisions.
func (t *eventChunk) decidingLeaves(o *shred.Outline) (leaves []*shred.Leaf) {
	add := func(json []byte) {
		if leaf := leafOf(o, json); leaf != nil && !leaf.IsConstant() {
			leaves = append(leaves, leaf)
		}
	}
	key, value := splitLine(o.JSON, false)
	if len(value) < len(o.JSON) {
		add(key)
		add(value)
	}
	for _, p := range t.paths().deciding {
		add(memberAt(value, p))
	}
	return leaves
}

// leafOf returns the leaf that a member of an outline is, or nil if it is an object or missing.
func leafOf(o *shred.Outline, json []byte) *shred.Leaf {
	if len(json) == 0 {
		return nil
	}
	return o.LeafOf(json)
}

// memberAt returns what an object has at a path, or nil.
func memberAt(json []byte, path []string) []byte {
	for _, name := range path {
		if !isObject(json) {
			return nil
		}
		json = memberOf(json, name)
	}
	return json
}

// sample returns the group that begins with a row, without its texts, or why it must be read one by one.
func (t *eventChunk) sample(row int, o *shred.Outline) (*eventGroup, record.Reason) {
	line := t.lines.Values.Value(row)
	g := &eventGroup{first: row, outline: o}
	g.message = lineMessage
	g.message.Key, g.message.Value = splitLine(line, t.decoder.isUnwrapped)
	isPair := len(g.message.Value) < len(line)
	if err := t.decoder.decode(&g.change); err != nil {
		return nil, record.OddRow
	}

	var key []byte
	var inLine mapping.Path
	value := o.JSON
	if isPair {
		key, value, inLine = memberOf(o.JSON, "key"), memberOf(o.JSON, "value"), mapping.Path{"value"}
	}
	hasSchema := func(json []byte) bool {
		return memberAt(json, []string{"schema"}) != nil && memberAt(json, []string{"payload"}) != nil
	}
	switch {
	case hasSchema(key), hasSchema(value):
		return nil, record.WithSchema
	case g.omission != nil:
		return nil, record.UnsentColumns
	case g.kind != rowChange, g.oldKey != nil, g.event > StreamedEvent:
		return nil, record.OddEvent
	}
	g.message, g.addedTable = g.message.Clone(), bytes.Clone(g.addedTable)

	for i, paths := range &t.paths().numbers {
		for _, p := range paths {
			if json := memberAt(value, p); json != nil {
				g.numbers[i] = leafOf(o, json)
				break
			}
		}
	}
	for _, i := range [...]int{lsnNumber, posNumber} {
		if leaf := g.numbers[i]; leaf != nil && !leaf.Is(shred.Number) && !leaf.Is(shred.JSON) {
			g.numbers[i] = nil // only numbers are change ids
		}
	}
	if g.binlogFile == 0 {
		g.numbers[posNumber] = nil
	}

	var rowPath mapping.Path
	switch {
	case t.decoder.isUnwrapped:
	case g.message.Value == nil:
		rowPath = mapping.Path{"before"}
	default:
		rowPath = mapping.Path{"after"}
	}
	if g.message.Value != nil {
		g.row = memberAt(value, rowPath)
		if !isObject(g.row) {
			return nil, record.NoColumns
		}
	}

	if isObject(key) {
		g.keyNames = slices.Sorted(slices.Values(namesOf(key)))
		for _, name := range g.keyNames {
			g.keyPaths = append(g.keyPaths, mapping.Path{"key", name})
		}
		return g, ""
	}
	hasOldRow := !t.decoder.isUnwrapped && g.row != nil && isObject(memberOf(value, "before"))
	byName := func(a, b mapping.Path) int { return strings.Compare(a[len(a)-1], b[len(b)-1]) }
	for _, p := range slices.SortedFunc(slices.Values(t.decoder.keyColumns), byName) {
		g.keyNames, g.keyPaths = append(g.keyNames, p[len(p)-1]), append(g.keyPaths, slices.Concat(inLine, rowPath, p))
		if hasOldRow {
			g.oldKeyPaths = append(g.oldKeyPaths, slices.Concat(inLine, mapping.Path{"before"}, p))
		}
	}
	return g, ""
}

// lsnOf returns the LSN in the change id of a row that has some numbers. The sample has an id.
func (g *eventGroup) lsnOf(numbers *[eventNumbers]int64) int64 {
	switch lsn := g.message.Change.LSN; {
	case lsn > 0:
		return numbers[lsnNumber]
	case g.binlogFile != 0:
		return record.BinlogLSN(g.binlogFile, numbers[posNumber])
	default:
		return lsn
	}
}

// isIn reports whether a draft has the message of the sample.
func (g *eventGroup) isIn(d *mapping.Draft) bool {
	m, h, row := &g.message, &d.Headers, g.first
	var event segments.Message
	if h.Events != nil && h.Events[row] != headers.None {
		event.EventTime = segments.Some(segments.Millis(h.Events[row]))
	}
	if h.EventNanos != nil {
		event.EventNanos = h.EventNanos[row]
	}
	if h.LSNs != nil {
		event.Change = segments.ChangeID{Time: segments.Millis(h.ChangeTimes[row]), LSN: h.LSNs[row]}
	}
	hasHeaders := int64(m.PublishTime) == h.Published[row] && m.EventTime == event.EventTime && m.EventNanos == event.EventNanos && m.Change == event.Change
	return hasHeaders && bytes.Equal(m.Key, d.Keys.Text(row)) && (m.Value == nil || bytes.Equal(m.Value, d.Values.Value(row)))
}

// record returns the record of the sample, which is on a line.
func (g *eventGroup) record(line int64) Record {
	rec := Record{Line: line, Messages: []segments.Message{g.message}}
	alone := events{decoder: new(eventDecoder), findings: new(mapping.Findings)}
	alone.accept(&rec, &g.change)
	rec.Former = rec.Messages
	return rec
}
