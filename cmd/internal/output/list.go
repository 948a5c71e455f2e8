package output

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// List prints names and values, one pair on a line.
type List struct {
	w     io.Writer
	now   time.Time
	lines [][2]string

	omitted string
}

// NewList returns a list that is printed to w.
func NewList(w io.Writer) *List { return &List{w: w} }

// At makes the list say how long before now each time was.
func (l *List) At(now time.Time) *List {
	l.now = now
	return l
}

// Omit makes AddFields leave out the plain values with a name.
func (l *List) Omit(name string) { l.omitted = name }

// Add adds a line.
func (l *List) Add(name string, value any) {
	l.lines = append(l.lines, [2]string{name, Escape(Text(value))})
}

// Close prints the list.
func (l *List) Close() error {
	width := 0
	for _, line := range l.lines {
		width = max(width, len(line[0]))
	}
	for _, line := range l.lines {
		if _, err := fmt.Fprintln(l.w, strings.TrimRight(fmt.Sprintf("%-*s  %s", width, line[0], line[1]), " ")); err != nil {
			return err
		}
	}
	return nil
}

// AddFields adds the fields of a struct with their names in JSON. The fields of an inner struct
// are indented, and each element of a list has its own line.
func (l *List) AddFields(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return l.addObject("", jsontext.NewDecoder(bytes.NewReader(text)))
}

func (l *List) addObject(indent string, d *jsontext.Decoder) error {
	if _, err := d.ReadToken(); err != nil { // {
		return err
	}
	for d.PeekKind() != '}' {
		name, err := d.ReadToken()
		if err != nil {
			return err
		}
		if err := l.addValue(indent, name.String(), d); err != nil {
			return err
		}
	}
	_, err := d.ReadToken()
	return err
}

func (l *List) addValue(indent, name string, d *jsontext.Decoder) error {
	switch d.PeekKind() {
	case '{':
		l.Add(indent+name, "")
		return l.addObject(indent+"  ", d)
	case '[':
		if _, err := d.ReadToken(); err != nil {
			return err
		}
		if d.PeekKind() == ']' {
			l.Add(indent+name, "none")
		}
		for d.PeekKind() != ']' {
			if err := l.addValue(indent, name, d); err != nil {
				return err
			}
		}
		_, err := d.ReadToken()
		return err
	}
	value, err := d.ReadToken()
	if err != nil || name == l.omitted {
		return err
	}
	text := value.String()
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && value.Kind() == '0' {
		text = humanize.Comma(n)
		if strings.HasSuffix(name, "bytes") {
			text = humanize.IBytes(uint64(n))
		}
	}
	if value.Kind() == '"' {
		text = textOf(text, l.now)
	}
	l.Add(indent+name, text)
	return nil
}
