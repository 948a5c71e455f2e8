package mapping

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Dropper removes columns from rows. It removes every member that a path can mean: one with a similar name, the
// base64 form of a column of bytes, and the member of each element of a list.
type Dropper struct {
	names     []string
	steps     []*step
	isMatched []bool // of each name
	findings  *Findings
	hasRows   bool

	atAnyDepth bool      // see NewRedactor
	removed    []removal // from the last row

	scanner jsonscan.Lenient
	members []jsonscan.Member // a stack, with those of each object that is open
	inner   []*step           // likewise
	name    []byte
}

// removal is a value that was removed from a row.
type removal struct {
	index int // in Dropper.names
	value []byte
}

// step is the rest of a path.
type step struct {
	first []byte
	whole []byte // all its names with dots, as a flat table has them
	next  *step  // nil if first is the last name
	index int    // in Dropper.names
}

func stepOf(p Path, index int) *step {
	if len(p) == 0 {
		return nil
	}
	return &step{first: []byte(p[0]), whole: []byte(p.String()), next: stepOf(p[1:], index), index: index}
}

// CheckDrop returns an error if a name is no path, or if the key or the value would store its column.
func CheckDrop(names []string, rules Rules) error {
	for _, name := range names {
		p, err := ParsePath(name)
		if err != nil || len(p) == 0 {
			return fmt.Errorf("the column to drop is %q, want a path as in email or address.street", name)
		}
		if rules.Value.beginsWith(p) {
			return fmt.Errorf("the column %q cannot be dropped, because it holds the whole value", name)
		}
		for _, key := range rules.Key {
			if key.overlaps(p) || key.overlaps(slices.Concat(rules.Value, p)) {
				return fmt.Errorf("the column %q cannot be dropped, because the key has it", name)
			}
		}
	}
	return nil
}

// overlaps reports whether two paths are the same, or one leads into the other.
func (p Path) overlaps(other Path) bool { return p.beginsWith(other) || other.beginsWith(p) }

func (p Path) beginsWith(prefix Path) bool {
	return len(p) >= len(prefix) && slices.EqualFunc(p[:len(prefix)], prefix, func(a, b string) bool { return colname.Finds(a, b) })
}

// DroppedPaths returns what valid names to drop can mean in a row of which the path value is stored.
func DroppedPaths(value Path, names ...string) (paths []Path) {
	for _, name := range names {
		p, _ := ParsePath(name)
		paths = append(paths, slices.Concat(value, p))
		if len(value) > 0 && len(p) > len(value) && p.beginsWith(value) {
			paths = append(paths, p)
		}
	}
	return paths
}

// NewDropper returns a Dropper for valid names. It gets what the rows have at the path value, and a name may begin
// with that path or below it. The names that it finds are added to findings.
func NewDropper(names []string, value Path, findings *Findings) *Dropper {
	d := &Dropper{names: names, isMatched: make([]bool, len(names)), findings: findings}
	for i, name := range names {
		for _, p := range DroppedPaths(value, name) {
			d.steps = append(d.steps, stepOf(p[len(value):], i))
		}
	}
	return d
}

// NewRedactor returns a Dropper for records whose layout is not known, such as bad ones. They may have the row in an
// envelope, and also its older values. So it removes the last name of each path at any depth, and the texts that
// may hold a whole row; see mayHoldRow.
func NewRedactor(names []string) *Dropper {
	d := NewDropper(names, nil, new(Findings))
	d.atAnyDepth = true
	for i, name := range names {
		p, _ := ParsePath(name)
		d.steps = append(d.steps, stepOf(p[len(p)-1:], i))
	}
	return d
}

// Append adds a row without the columns to dst. It returns an error if the row is not a JSON object.
func (d *Dropper) Append(dst, row []byte) ([]byte, error) {
	d.removed = d.removed[:0]
	object, ok := d.scanner.Split(row)
	if !ok {
		return dst, errNoObject(row)
	}
	if !d.hasRows {
		d.hasRows = true
		d.findings.addRow(Names(object, d.scanner.Members))
	}
	return d.appendObject(dst, object, d.steps), nil
}

// AfterChange returns a changed row without the columns, so that the change brings none back. A row that had one of them before was
// stored under earlier options, and keeps them all.
func (d *Dropper) AfterChange(before, after []byte) []byte {
	if len(d.steps) == 0 || bytes.Equal(before, after) {
		return after
	}
	without, err := d.Append(nil, after)
	if err != nil || len(d.removed) == 0 {
		return after
	}
	if _, err := d.Append(nil, before); err != nil || len(d.removed) > 0 {
		return after
	}
	return without
}

// appendObject adds the object that the scanner has just read.
func (d *Dropper) appendObject(dst, object []byte, steps []*step) []byte {
	firstMember, firstStep := len(d.members), len(d.inner)
	d.members = append(d.members, d.scanner.Members...)
	dst = append(dst, '{')
	begin := len(dst)
	for _, m := range d.members[firstMember:] {
		d.name, d.inner = d.name[:0], d.inner[:firstStep]
		name, value := jsonscan.Unquote(&d.name, object[m.NameFrom:m.NameTo]), m.Value(object)
		if by := d.follow(steps, name); by != nil {
			d.removed = append(d.removed, removal{by.index, value})
			continue
		}
		if d.atAnyDepth && mayHoldRow(name, value) {
			value = []byte("null")
		}
		if len(dst) > begin {
			dst = append(dst, ',')
		}
		inner := d.inner[firstStep:]
		if d.atAnyDepth {
			inner = steps
		}
		dst = append(append(dst, object[m.NameFrom:m.NameTo]...), ':')
		dst = d.appendValue(dst, value, inner)
	}
	d.members, d.inner = d.members[:firstMember], d.inner[:firstStep]
	return append(dst, '}')
}

// follow returns the step that drops a member, or nil. It pushes the paths that go on inside the member on d.inner.
func (d *Dropper) follow(steps []*step, name []byte) (droppedBy *step) {
	plain, isEncoded := bytes.CutSuffix(name, []byte(jsonvalue.BinarySuffix))
	for _, s := range steps {
		switch {
		case colname.Finds(name, s.whole), isEncoded && colname.Finds(plain, s.whole):
			droppedBy = s
			if !d.isMatched[s.index] {
				d.isMatched[s.index] = true
				d.findings.Add("", d.names[s.index])
			}
		case s.next != nil && (colname.Finds(name, s.first) || (isEncoded && colname.Finds(plain, s.first))):
			d.inner = append(d.inner, s.next)
		}
	}
	return droppedBy
}

// appendValue adds a valid value.
func (d *Dropper) appendValue(dst, value []byte, steps []*step) []byte {
	switch {
	case len(steps) == 0:
	case value[0] == '{':
		_, _ = d.scanner.Value(value)
		return d.appendObject(dst, value, steps)
	case value[0] == '[':
		dst = append(dst, '[')
		for rest := jsonscan.TrimStart(value[1:]); rest[0] != ']'; {
			n, _ := d.scanner.Value(rest)
			dst = d.appendValue(dst, rest[:n], steps)
			rest = jsonscan.TrimStart(rest[n:])
			if rest[0] == ',' {
				dst, rest = append(dst, ','), jsonscan.TrimStart(rest[1:])
			}
		}
		return append(dst, ']')
	case d.atAnyDepth && mayHoldRow(nil, value):
		return append(dst, "null"...)
	}
	return append(dst, value...)
}

// Type returns the type of the rows without the columns. A column that a type declares counts as found, even if all
// rows lack it.
func (d *Dropper) Type(row declared.Type) declared.Type { return d.typeWithout(row, d.steps) }

func (d *Dropper) typeWithout(t declared.Type, steps []*step) declared.Type {
	fields := t.Fields
	t.Fields = nil
	for _, f := range fields {
		inner := steps // of the elements of a list
		switch t.Kind {
		case declared.Map:
			inner = nil // its values share one type, which the others still need
		case declared.Struct:
			isDropped := d.follow(steps, []byte(f.Name)) != nil
			if f.Type.Kind == declared.Binary && !isDropped {
				isDropped = d.follow(steps, []byte(f.Name+jsonvalue.BinarySuffix)) != nil
			}
			inner, d.inner = d.inner, nil
			if isDropped {
				continue
			}
		}
		if len(inner) > 0 {
			f.Type = d.typeWithout(f.Type, inner)
		}
		t.Fields = append(t.Fields, f)
	}
	return t
}

// DropsColumn reports whether a whole column is dropped.
func (d *Dropper) DropsColumn(name string) bool {
	isDropped := d.follow(d.steps, []byte(name)) != nil
	d.inner = d.inner[:0]
	return isDropped
}
