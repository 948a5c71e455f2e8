package schema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/avro"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// avroType is a type of Avro, ready to decode. It can be a part of itself.
type avroType struct {
	kind    string // as the specification names it
	scalar  avroScalar
	name    string // of a record, an enum or a fixed type, with its namespace
	aliases []string
	logical string // decimal, big-decimal, uuid, duration, or the name of Kafka Connect for the type
	time    numericTime

	precision, scale, size int

	fields    []avroField
	nameBytes int  // of all fields, with their quotes
	hasBytes  bool // some field is member.isBytes

	inner    *avroType   // of an array or a map
	branches []*avroType // of a union
	tags     []string    // the members that stand for them, if the values alone do not tell them apart
	symbols  []string
}

// avroScalar stands for the kinds that most values have, which are told apart without comparing names.
type avroScalar uint8

const (
	avroOther avroScalar = iota
	avroNull
	avroLong
	avroString
)

var avroScalars = map[string]avroScalar{"null": avroNull, "long": avroLong, "string": avroString}

type avroField struct {
	member
	lead []byte // its name with a colon, and a comma in front unless it is the first
	name string
	typ  *avroType

	aliases  []string
	fallback any // its default, as encoding/json reads it with json.Number
}

// avroTimes are the logical types that are times, each after the type that it needs.
var avroTimes = map[string]numericTime{
	"int date":                    timeOf(declared.Date, days),
	"int time-millis":             timeOfDay(time.Millisecond),
	"long time-micros":            timeOfDay(time.Microsecond),
	"long timestamp-millis":       timeOf(declared.Timestamp, time.UnixMilli),
	"long timestamp-micros":       timeOf(declared.Timestamp, time.UnixMicro),
	"long timestamp-nanos":        timeOf(declared.Timestamp, unixNano),
	"long local-timestamp-millis": timeOf(declared.LocalTimestamp, time.UnixMilli),
	"long local-timestamp-micros": timeOf(declared.LocalTimestamp, time.UnixMicro),
	"long local-timestamp-nanos":  timeOf(declared.LocalTimestamp, unixNano),
}

func newAvro(t Text) (*avroDecoder, error) {
	var all avro.SchemaCache
	var root *avroType
	named := make(avroNames)
	for _, s := range append(t.References[:len(t.References):len(t.References)], Reference{Text: t.Text}) {
		parsed, err := all.Parse(withoutChecks(s.Text), avro.WithLaxNames(func(string) error { return nil }))
		if err == nil {
			root, err = named.compile(parsed.Root(), "")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", cmp.Or(s.Name, "Avro"), err)
		}
	}
	d := &avroDecoder{root: root, types: root.declare(newDeclaring())}
	former := newDeclaring()
	former.isFormer = true
	d.formerTypes = root.declare(former)
	d.hasTags = !reflect.DeepEqual(d.types, d.formerTypes)
	return d, nil
}

// unchecked begins the names of the attributes that withoutChecks hides from the parser.
const unchecked = "ledgerfold."

// withoutChecks returns a schema without what a parser may refuse although the data can be read. A registry
// checks only new schemas, so it has old ones with wrong defaults; and a wrong logical type is to be ignored.
func withoutChecks(text string) string {
	var strip func(any)
	strip = func(v any) {
		switch v := v.(type) {
		case []any:
			for _, element := range v {
				strip(element)
			}
		case map[string]any:
			for _, name := range []string{"default", "aliases"} {
				if v[name] != nil {
					text, _ := json.Marshal(v[name]) // it was JSON
					v[unchecked+name] = string(text)
				}
			}
			for _, name := range []string{"default", "aliases", "order", "doc"} {
				delete(v, name)
			}
			for _, name := range []string{"logicalType", "precision", "scale"} {
				if v[name] != nil {
					v[unchecked+name] = fmt.Sprint(v[name])
				}
				delete(v, name)
			}
			for _, name := range []string{"type", "fields", "items", "values"} {
				strip(v[name])
			}
		}
	}
	var schema any
	if decodeExactly(text, &schema) != nil {
		return text // the parser says what is wrong
	}
	strip(schema)
	stripped, _ := json.Marshal(schema) // it was JSON
	return string(stripped)
}

// decodeExactly decodes JSON with all digits of its numbers.
func decodeExactly(text string, into any) error {
	if !json.Valid([]byte(text)) {
		return errors.New("it is no JSON")
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	return d.Decode(into)
}

// hidden decodes an attribute that withoutChecks has hidden. One that is absent or wrong leaves into as it is.
func hidden(attributes map[string]any, name string, into any) {
	if text, ok := attributes[unchecked+name].(string); ok {
		_ = decodeExactly(text, into)
	}
}

// avroNames are the records, enums and fixed types of a schema, by their full names.
type avroNames map[string]*avroType

func (named avroNames) compile(n *avro.SchemaNode, namespace string) (_ *avroType, err error) {
	t, name := &avroType{kind: n.Type, scalar: avroScalars[n.Type], size: n.Size, symbols: n.Symbols}, n.Name
	switch n.Type {
	case "record", "error", "enum", "fixed":
		if n.Namespace != "" && !strings.Contains(name, ".") {
			name = n.Namespace + "." + name
		}
		named[name], namespace = t, name[:max(0, strings.LastIndexByte(name, '.'))]
		t.name = name
		hidden(n.Props, "aliases", &t.aliases)
	case "array":
		t.inner, err = named.compile(n.Items, namespace)
	case "map":
		t.inner, err = named.compile(n.Values, namespace)
	case "union":
		t.branches = make([]*avroType, len(n.Branches))
		for i := 0; i < len(n.Branches) && err == nil; i++ {
			t.branches[i], err = named.compile(&n.Branches[i], namespace)
		}
	case "null", "boolean", "int", "long", "float", "double", "string", "bytes":
	default:
		if t = cmp.Or(named[namespace+"."+n.Type], named[strings.TrimPrefix(n.Type, ".")]); t == nil {
			return nil, fmt.Errorf("the type %q is not defined", n.Type)
		}
		return t, nil
	}
	if err != nil {
		return nil, err
	}
	t.annotate(n.Props)
	t.tags = tagsOf(t.branches)
	if len(n.Fields) > limits.Columns {
		return nil, limits.ErrColumns
	}
	isTaken := make(map[string]bool)
	for _, f := range n.Fields {
		isTaken[f.Name] = true
	}
	for _, f := range n.Fields {
		typ, err := named.compile(&f.Type, namespace)
		if err != nil {
			return nil, err
		}
		m := member{jsonvalue.AppendText(nil, f.Name), typ.isBytes() && !isTaken[f.Name+jsonvalue.BinarySuffix]}
		field := avroField{member: m, name: f.Name, typ: typ}
		if len(t.fields) > 0 {
			field.lead = []byte(",")
		}
		field.lead = append(append(field.lead, m.quoted...), ':')
		t.nameBytes += len(m.quoted)
		t.hasBytes = t.hasBytes || m.isBytes
		hidden(f.Props, "aliases", &field.aliases)
		hidden(f.Props, "default", &field.fallback)
		t.fields = append(t.fields, field)
	}
	if name == variableDecimal && len(t.fields) == 2 && t.fields[0].typ.kind == "int" && t.fields[1].typ.kind == "bytes" {
		t.logical = variableDecimal
	}
	return t, nil
}

// tagsOf returns the names of the branches of a union with several named types, and nil for any other. Two records can have the same
// fields, and two enums the same symbols. A name has its namespace only if it needs that.
func tagsOf(branches []*avroType) (tags []string) {
	named, count := 0, make(map[string]int)
	for _, b := range branches {
		if b.name != "" {
			named++
		}
		tags = append(tags, cmp.Or(shortName(b.name), b.kind))
		count[tags[len(tags)-1]]++
	}
	if named < 2 {
		return nil
	}
	for i, b := range branches {
		if count[tags[i]] > 1 {
			tags[i] = cmp.Or(b.name, b.kind)
		}
	}
	return tags
}

func shortName(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// annotate gives a type the logical type of its attributes, if that fits it.
func (t *avroType) annotate(attributes map[string]any) {
	text := func(name string) string {
		s, _ := attributes[name].(string)
		return s
	}
	logical, connect := text(unchecked+"logicalType"), text("connect.name")
	t.precision, _ = strconv.Atoi(text(unchecked + "precision"))
	t.scale, _ = strconv.Atoi(text(unchecked + "scale"))
	switch {
	case t.kind == "int" || t.kind == "long":
		if t.time = avroTimes[t.kind+" "+logical]; t.time.append == nil {
			t.time = connectTimes[connect]
		}
	case logical == "decimal" && (t.kind == "bytes" || t.kind == "fixed"), logical == "big-decimal" && t.kind == "bytes",
		logical == "uuid" && t.kind == "fixed" && t.size == 16, logical == "duration" && t.kind == "fixed" && t.size == 12:
		t.logical = logical
	case textTimes[connect] != declared.Any && t.kind == "string":
		t.logical = connect
	}
}

// nonNull is the other branch of a union with null, and else the type itself.
func (t *avroType) nonNull() *avroType {
	switch b := t.branches; {
	case len(b) == 1, len(b) == 2 && b[1].kind == "null":
		return b[0]
	case len(b) == 2 && b[0].kind == "null":
		return b[1]
	}
	return t
}

// isBytes reports whether the values are plain bytes, or lists or maps of them.
func (t *avroType) isBytes() bool {
	if t = t.nonNull(); t.inner != nil {
		return t.inner.isBytes()
	}
	return (t.kind == "bytes" || t.kind == "fixed") && t.logical == ""
}

var avroKinds = map[string]declared.Kind{
	"boolean": declared.Boolean, "int": declared.Int, "long": declared.Long, "float": declared.Float, "double": declared.Double,
	"string": declared.String, "enum": declared.String, "bytes": declared.Binary, "fixed": declared.Binary,
	"uuid": declared.String, "duration": declared.String,
}

func (t *avroType) declare(d *declaring) declared.Type {
	switch t = t.nonNull(); {
	case t.time.append != nil:
		return declared.Type{Kind: t.time.kind}
	case textTimes[t.logical] != declared.Any:
		return declared.Type{Kind: textTimes[t.logical]}
	case t.logical == "decimal":
		return decimalOf(t.precision, t.scale)
	case t.logical == "big-decimal", t.logical == variableDecimal:
		return anyDecimal
	case t.tags != nil && !d.isFormer:
		tagged := d.structOf(t, len(t.tags), func(i int) (string, declared.Type) { return t.tags[i], t.branches[i].declare(d) })
		if at := slices.IndexFunc(t.branches, func(b *avroType) bool { return b.kind == "null" }); at >= 0 && tagged.Fields != nil {
			tagged.Fields = slices.Delete(tagged.Fields, at, at+1)
		}
		return tagged
	case t.kind == "array":
		return listOf(t.inner.declare(d))
	case t.kind == "map":
		return mapOf(t.inner.declare(d))
	case t.kind == "record", t.kind == "error":
		return d.structOf(t, len(t.fields), func(i int) (string, declared.Type) { return t.fields[i].name, t.fields[i].typ.declare(d) })
	}
	return declared.Type{Kind: avroKinds[cmp.Or(t.logical, t.kind)]}
}
