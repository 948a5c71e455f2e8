package shred

import (
	"bytes"
	"encoding/base64"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/internal/value/shred/integers"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Table makes a batch of an input that has columns already, such as CSV or Parquet. Its values are compact objects with the same
// members in the same order. Each member gets its leaves row by row, in any order with those of the others.
//
// The batch has the same values as if the rows had been written as JSON and shredded. The zero value is ready to use.
type Table struct {
	batch   Batch
	members []*Member // each object is followed by its own
	open    *Member   // the object that gets the next member; nil for the outermost
}

// Member collects the leaves of one member of a Table.
type Member struct {
	name   string
	number int // in the table
	rows   int // so far
	parent *Member

	// Of an object. Its runs have a nil piece where it is not null.
	isObject bool
	isListed bool // in the objects of the batch
	nulls    []int
	last     int // the number of its last member, or of the last one in that

	columns [kinds + 1]*Column // by kind, and the one for bytes that are not UTF-8
	pieces  []*batchPiece
	runs    []run

	// Of the last leaf that is not null.
	piece  *batchPiece
	vector *vector

	checked     int // bytes of the strings; see checkTexts
	hasSpecials bool

	calendar calendar
	scale    uint8 // that has held all doubles so far
	room     []byte
}

// encodedBytes stands for the kind of the texts that are the base64 of bytes. Their member has another name.
const encodedBytes = kinds

// run says that a member has a piece from a row on.
type run struct {
	row   int
	piece *batchPiece
}

// AddMember adds the next member. Its name is UTF-8.
func (t *Table) AddMember(name string) *Member {
	m := &Member{name: name, number: len(t.members), parent: t.open}
	t.members = append(t.members, m)
	return m
}

// use makes the next leaf one of a kind and a form, and returns its vector.
func (m *Member) use(kind Kind, form uint8) *vector {
	name, columnKind := m.name, kind
	if kind == encodedBytes {
		name, columnKind = name+jsonvalue.BinarySuffix, Text
	}
	if m.columns[kind] == nil {
		m.columns[kind] = &Column{Path: m.pathTo(name), Kind: columnKind, vector: newVector(columnKind, m.number)}
	}
	m.setPiece(name, m.columns[kind], form)
	m.vector = m.columns[kind].vector
	m.vector.spellOut()
	m.vector.resize(m.rows)
	return m.vector
}

// pieceOf returns the piece for a column, which is nil for a null.
func (m *Member) pieceOf(name string, column *Column, form uint8) *batchPiece {
	i := slices.IndexFunc(m.pieces, func(p *batchPiece) bool { return p.column == column && p.form == form })
	if i < 0 {
		text := []byte(",")
		if m.number == 0 || m.parent != nil && m.parent.number == m.number-1 {
			text[0] = '{'
		}
		p := &batchPiece{text: string(append(jsonvalue.AppendText(text, name), ':')), leaf: leafNull, form: form, column: column}
		if column != nil {
			p.leaf = leaf(column.Kind)
		}
		i, m.pieces = len(m.pieces), append(m.pieces, p)
	}
	return m.pieces[i]
}

// setPiece begins a run with the next row. Its arguments are those of pieceOf.
func (m *Member) setPiece(name string, column *Column, form uint8) {
	p := m.pieceOf(name, column, form)
	switch {
	case p == m.piece:
	case len(m.runs) == 0: // the nulls before the first leaf have its piece
		m.runs = append(m.runs, run{0, p})
	default:
		m.runs = append(m.runs, run{m.rows, p})
	}
	m.piece = p
}

// continues reports whether the next leaf can go to m.vector, as one of a kind with the current piece.
func (m *Member) continues(kind Kind) bool {
	if m.piece == nil || m.piece.column != m.columns[kind] || m.piece.column == nil || m.vector.book != nil {
		return false
	}
	if m.vector.length != m.rows {
		m.vector.resize(m.rows)
	}
	return true
}

// AddNull adds a null.
func (m *Member) AddNull() {
	if m.piece != nil && m.piece.column != nil && m.piece.column == m.columns[encodedBytes] {
		m.setPiece(m.name, nil, 0)
	}
	m.rows++
}

// AddText adds a string. If it is not UTF-8, Table.Finish fails.
func (m *Member) AddText(text []byte) {
	if !m.continues(Text) {
		m.use(Text, 0)
	}
	m.vector.addText(text)
	m.rows++
}

// AddTexts adds a string for every stride'th span of a text, from the first on. NoValue stands for null.
func (m *Member) AddTexts(text []byte, spans []Span, stride int) {
	if !m.continues(Text) {
		m.use(Text, 0)
	}
	m.vector.addTexts(text, spans, stride)
	m.checkTexts()
	m.rows = m.vector.length
}

// checkTexts looks for special bytes in the strings that were added since its last call, which are still in the cache.
func (m *Member) checkTexts() {
	texts := m.columns[Text].vector.data
	m.hasSpecials = m.hasSpecials || specials.IsIn(texts[m.checked:])
	m.checked = len(texts)
}

// AddTextsOfWidth adds strings that follow each other in a text, and all have a length above 0.
func (m *Member) AddTextsOfWidth(texts []byte, width int) {
	if len(texts) == 0 {
		return
	}
	if !m.continues(Text) {
		m.use(Text, 0)
	}
	v, end := m.vector, len(m.vector.data)
	v.data, v.offsets = append(grow.Room(v.data, len(texts)+wordRoom), texts...), grow.Room(v.offsets, len(texts)/width)
	for end += width; end <= len(v.data); end += width {
		v.offsets = append(v.offsets, int32(end))
	}
	v.length = len(v.offsets) - 1
	m.checkTexts()
	m.rows = v.length
}

// AddBytes adds bytes as a string. If they are not UTF-8, they become base64, under a name that says so.
func (m *Member) AddBytes(b []byte) {
	if utf8.Valid(b) {
		m.AddText(b)
		return
	}
	if m.piece == nil && m.rows > 0 {
		m.setPiece(m.name, nil, 0) // for the nulls so far
	}
	m.room = base64.StdEncoding.AppendEncode(m.room[:0], b)
	m.use(encodedBytes, 0).addText(m.room)
	m.rows++
}

// AddBool adds true or false.
func (m *Member) AddBool(b bool) {
	if !m.continues(Bool) {
		m.use(Bool, 0)
	}
	m.vector.addBool(b)
	m.rows++
}

// AddDecimal adds digits / 10^scale, with all its decimals. scale is at most 18.
func (m *Member) AddDecimal(digits int64, scale uint8) {
	if digits == math.MinInt64 { // which parseNumber does not read
		m.room, _ = appendNumber(m.room[:0], widen(digits), scale, scale)
		m.AddJSON(m.room)
		return
	}
	m.addNumber(number{digits, scale}, scale)
}

func (m *Member) addNumber(n number, form uint8) {
	if !m.continues(Number) || m.piece.form != form {
		m.use(Number, form)
	}
	m.vector.addNumber(n)
	m.rows++
}

// AddDecimals is AddDecimal for many numbers.
func (m *Member) AddDecimals(numbers []int64, scale uint8) {
	if len(numbers) == 0 {
		return
	}
	if integers.Bits(numbers) == 63 && slices.Contains(numbers, math.MinInt64) {
		for _, n := range numbers {
			m.AddDecimal(n, scale)
		}
		return
	}
	if !m.continues(Number) || m.piece.form != scale {
		m.use(Number, scale)
	}
	v := m.vector
	v.numbers, v.decimals = append(grow.Room(v.numbers, len(numbers)), numbers...), padded(v.decimals, v.length+len(numbers))
	for i := v.length; scale > 0 && i < len(v.decimals); i++ {
		v.decimals[i] = scale
	}
	v.length = len(v.numbers)
	m.rows += len(numbers)
}

// AddDouble adds a double as jsonvalue.AppendFloat writes it.
//
// A decimal of at most 15 digits is the shortest text of the double that is nearest to it. So a division can confirm the digits of
// the many doubles that are prices or measurements, and only others are printed.
func (m *Member) AddDouble(f float64) {
	const maxScale, limit = 6, 1e15 // smaller numbers than 10^-6 get an exponent
	for scale := m.scale; scale <= maxScale && (f != 0 || !math.Signbit(f)); scale++ {
		unit := float64(powersOfTen[scale])
		scaled := float64(f * unit)
		if !(math.Abs(scaled) < limit) { // also NaN
			break
		}
		digits := int64(scaled + math.Copysign(0.5, f))
		if float64(digits)/unit == f {
			m.scale = scale
			m.addNumber(number{digits, scale}, 0)
			return
		}
		if scale == m.scale && math.Abs(f) < limit/1e6 && math.RoundToEven(f*1e6)/1e6 != f { // no scale up to maxScale holds it
			break
		}
	}
	m.room = jsonvalue.AppendFloat(m.room[:0], f, 64)
	m.AddJSON(m.room)
}

// AddJSON adds any value, which is valid and compact JSON of a few levels. An object gets no columns for its members.
func (m *Member) AddJSON(json []byte) {
	switch json[0] {
	case 'n':
		m.AddNull()
		return
	case 't', 'f':
		m.AddBool(json[0] == 't')
		return
	case '"':
		var room []byte
		if content, length := readText(&room, json, escapesRequired); length != wrong {
			m.AddText(content)
			return
		}
	default:
		if n, length := parseNumber(json); length != wrong {
			form := n.form()
			if m.continues(Number) && n.hasForm(m.piece.form) {
				form = m.piece.form
			}
			m.addNumber(n, form)
			return
		}
	}
	if !m.continues(JSON) {
		m.use(JSON, 0)
	}
	m.vector.addText(json)
	m.rows++
}

// Bytes returns the size of the member's texts so far.
func (m *Member) Bytes() (n int) {
	for _, c := range m.columns {
		if c != nil {
			n += len(c.vector.data) + c.vector.codedBytes
		}
	}
	return n
}

// Release frees the memory of a table that is not finished.
func (t *Table) Release() {
	t.collectColumns()
	t.batch.Release()
}

func (t *Table) collectColumns() {
	for _, m := range t.members {
		for _, c := range m.columns {
			if c != nil {
				t.batch.Columns = append(t.batch.Columns, c)
			}
		}
		clear(m.columns[:])
	}
}

// Finish returns the batch of members that have equally many rows, and ends the table. It returns nil if Shred would not make
// columns of such values, or if a string is not UTF-8.
func (t *Table) Finish(maxColumns int) *Batch {
	if !t.isShreddable() || t.isTooSparse() {
		t.Release()
		return nil
	}
	b := &t.batch
	b.isTable = true
	t.collectColumns()
	hasShapes := t.makeShapes()
	b.finishColumns()
	if !hasShapes || !new(Schema).hasRoom(b, maxColumns) {
		b.Release()
		return nil
	}
	return b
}

// isShreddable checks the members, and completes their pieces.
func (t *Table) isShreddable() bool {
	b := &t.batch
	if !t.listMembers() {
		return false
	}
	b.Rows = t.members[len(t.members)-1].rows
	for _, m := range t.members {
		if m.isObject {
			if m.last <= m.number || len(m.pathTo(m.name)) >= maxDepth {
				return false
			}
			continue
		}
		if m.rows == 0 || m.rows != b.Rows || m.hidesLeaf() {
			return false
		}
		if m.piece == nil {
			m.setPiece(m.name, nil, 0)
		}
		for _, p := range m.pieces {
			if p.column == nil || p.column != m.columns[Text] {
				continue
			}
			m.checkTexts()
			if m.hasSpecials && !p.setTextForm() {
				return false
			}
		}
	}
	return true
}

// listMembers sets the members of the batch. It reports whether there is one, and no object has a name twice.
func (t *Table) listMembers() bool {
	names := make(map[*Member][]string) // by object
	for _, m := range t.members {
		names[m.parent] = append(names[m.parent], m.name)
		if m.columns[encodedBytes] != nil {
			names[m.parent] = append(names[m.parent], m.name+jsonvalue.BinarySuffix)
		}
	}
	for _, list := range names {
		slices.Sort(list)
		if len(slices.Compact(list)) < len(list) {
			return false
		}
	}
	t.batch.members = names[nil]
	return len(t.members) > 0
}

// setTextForm gives a piece the form of the strings in its column, which have special bytes. It reports whether these are UTF-8.
func (p *batchPiece) setTextForm() bool {
	v := p.column.vector
	if bytes.IndexByte(v.data, '"') >= 0 || bytes.IndexByte(v.data, '\\') >= 0 || slices.Min(v.data) < ' ' {
		p.form = escapesRequired
	}
	splitsRune := func(offset int32) bool { return int(offset) < len(v.data) && !utf8.RuneStart(v.data[offset]) }
	return utf8.Valid(v.data) && !slices.ContainsFunc(v.offsets, splitsRune)
}
