package format

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// documents reads the keys or the values of Kafka Connect's JSON for eventParser. It does the work of unwrap and
// schema.Connect.Plain in one pass. A schema is most of its record and seldom changes, so it is only compared.
type documents struct {
	paths [][]string // of the members that are needed; an empty one, which comes last, is the whole payload
	keep  func(jsontext.Value) bool

	// Of the last document.
	values  [][]byte // at each path, compact and plain, or nil
	wrapper *wrapper

	bare     *wrapper // for documents without one
	wrappers []*wrapper
	size     int // of their schemas
	changes  []plainValue
	made     []byte
}

// wrapper is what documents with the same schema have in common.
type wrapper struct {
	head   []byte // through "payload":
	schema []byte // nil if it is null
	picker jsonscan.Picker[memberUse]
	types  *declared.Type // belongs to the goroutine of events
}

// memberUse says what a member is needed for.
type memberUse struct {
	path    int                                     // its index, or -1
	isOuter bool                                    // paths go through it
	plain   func(dst, value []byte) ([]byte, error) // nil: it stays as it is
}

// plainValue replaces a part of a document.
type plainValue struct {
	from, to int
	value    []byte
}

var null = []byte("null")

// behind returns what follows some tokens, without white space in front.
func behind(text []byte, tokens ...string) (rest []byte, ok bool) {
	for i := 0; ; i++ {
		for len(text) > 0 && jsonscan.IsSpace(text[0]) {
			text = text[1:]
		}
		if i == len(tokens) {
			return text, true
		}
		if n := len(tokens[i]); len(text) < n || string(text[:n]) != tokens[i] {
			return nil, false
		}
		text = text[len(tokens[i]):]
	}
}

// read reads the document with which text begins, and returns what follows it. It may decline a valid one.
func (d *documents) read(text []byte) (rest []byte, ok bool) {
	if len(text) > workerBytes { // its memory would be kept, and it may exceed the limits that checkLimits guards
		return nil, false
	}
	w := d.wrapperOf(text)
	if d.wrapper = w; w == nil {
		return nil, false
	}
	end, ok := w.picker.Value(text, len(w.head))
	if !ok {
		return nil, false
	}
	clear(d.values)
	d.changes, d.made = d.changes[:0], d.made[:0]
	for _, p := range w.picker.Picked {
		switch use := p.Mark; {
		case use.isOuter:
			if use.plain != nil || text[p.From] != '{' && text[p.From] != 'n' {
				return nil, false
			}
		case use.plain != nil:
			made, err := use.plain(d.made, text[p.From:p.To])
			if err != nil {
				return nil, false
			}
			d.changes, d.made = append(d.changes, plainValue{p.From, p.To, made[len(d.made):]}), made
		}
		if p.Mark.path >= 0 {
			d.values[p.Mark.path] = d.plain(text, p.From, p.To)
		}
	}
	if last := len(d.paths) - 1; len(d.paths[last]) == 0 {
		d.values[last] = d.plain(text, len(w.head), end)
	}
	if w == d.bare {
		return behind(text[end:])
	}
	return behind(text[end:], "}")
}

// plain returns the value that was read last, compact and with its changes.
func (d *documents) plain(text []byte, from, to int) []byte {
	first := len(d.changes)
	for first > 0 && d.changes[first-1].from >= from {
		first--
	}
	if first == len(d.changes) && !d.wrapper.picker.IsSpaced {
		return text[from:to]
	}
	begin := len(d.made)
	for _, c := range d.changes[first:] {
		d.made, from = append(append(d.made, text[from:c.from]...), c.value...), c.to
	}
	if d.made = append(d.made, text[from:to]...); d.wrapper.picker.IsSpaced {
		d.made = jsonscan.AppendCompact(d.made[:begin], d.made[begin:])
	}
	return d.made[begin:]
}

// wrapperOf returns the wrapper with which a document begins, or nil if that is unusual.
func (d *documents) wrapperOf(text []byte) *wrapper {
	if d.bare == nil {
		d.bare, d.values = d.newWrapper(nil, nil), make([][]byte, len(d.paths))
	}
	rest, isWrapped := behind(text, "{", `"schema"`, ":")
	if !isWrapped {
		return d.bare
	}
	for _, w := range slices.Backward(d.wrappers) {
		if bytes.HasPrefix(text, w.head) {
			return w
		}
	}
	itsSchema, err := jsontext.NewDecoder(bytes.NewBuffer(rest)).ReadValue()
	payload, ok := behind(rest[len(itsSchema):], ",", `"payload"`, ":")
	if err != nil || !ok || bytes.Count(itsSchema, []byte("{"))+bytes.Count(itsSchema, []byte("[")) > limits.Depth/2 {
		return nil
	}
	if isNull(itsSchema) {
		itsSchema = nil
	}
	w := d.newWrapper(bytes.Clone(text[:len(text)-len(payload)]), itsSchema.Clone())
	if w == nil {
		return nil
	}
	const maxWrappers = 32
	if d.size += len(w.head); d.size > workerBytes || len(d.wrappers) == maxWrappers {
		d.wrappers, d.size = nil, len(w.head)
	}
	d.wrappers = append(d.wrappers, w)
	return w
}

func (d *documents) newWrapper(head, itsSchema []byte) *wrapper {
	connect := &schema.Connect{Keep: d.keep}
	if itsSchema != nil {
		if _, err := connect.Plain(itsSchema, null); err != nil || connect.Member(nil) != nil {
			return nil
		}
	}
	w := &wrapper{head: head, schema: itsSchema}
	w.picker.Mark = func(path []string) (memberUse, bool) {
		use := memberUse{
			path:    slices.IndexFunc(d.paths, func(p []string) bool { return slices.Equal(p, path) }),
			isOuter: slices.ContainsFunc(d.paths, func(p []string) bool { return len(p) > len(path) && slices.Equal(p[:len(path)], path) }),
			plain:   connect.Member(path),
		}
		return use, use.path >= 0 || use.isOuter || use.plain != nil
	}
	return w
}
