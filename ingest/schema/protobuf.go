package schema

import (
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// protobuf decodes the messages of a .proto file.
type protobuf struct {
	*protoFiles
	file     protoreflect.FileDescriptor
	types    protoTypes // for google.protobuf.Any
	index    []int      // of the message, if the data does not say it
	declared sync.Map   // the *declared.Type of each message and style
}

// protoTypes finds the messages and extensions of a schema.
type protoTypes interface {
	protoregistry.MessageTypeResolver
	protoregistry.ExtensionTypeResolver
}

func (p *protobuf) decode(w *writer, data []byte, index []int) *declared.Type {
	if index == nil {
		index = p.index
	}
	var message protoreflect.MessageDescriptor
	for all := p.file.Messages(); len(index) > 0; all, index = message.Messages(), index[1:] {
		if message = messageAt(all, index[0]); message == nil {
			w.fail("there is no message with its number")
			return nil
		}
	}
	return p.decodeAs(w, data, message)
}

func (p *protobuf) decodeAs(w *writer, data []byte, message protoreflect.MessageDescriptor) *declared.Type {
	if most := max(w.MaxBytes, minMemory); int64(len(data))*messageMemory > most && memoryFor(data, message, 0) > most {
		w.refuse(option.Errorf("its fields would take more than %d bytes of memory; {max-line} allows more", most))
		return nil
	}
	m := dynamicpb.NewMessage(message)
	if err := (proto.UnmarshalOptions{Resolver: p.types, RecursionLimit: limits.Depth}).Unmarshal(data, m); err != nil {
		w.fail("%w", err)
		return nil
	}
	p.message(w, m)
	key := [2]any{message.FullName(), w.BytesByContent}
	t, ok := p.declared.Load(key)
	if !ok {
		t, _ = p.declared.LoadOrStore(key, new(p.declare(newDeclaring(), &w.Style, message)))
	}
	return t.(*declared.Type)
}

// What the library takes for a message and for another value, about, and what it may always take.
const (
	messageMemory = 256
	valueMemory   = 48
	minMemory     = 64 << 20
)

// memoryFor estimates the bytes that a message takes when it is decoded, beside those of its texts. Two bytes of
// data can be a message. It ends where the data is wrong, as the decoder does.
func memoryFor(data []byte, m protoreflect.MessageDescriptor, depth int) int64 {
	sum := int64(messageMemory)
	for len(data) > 0 && depth <= limits.Depth {
		number, kind, size := protowire.ConsumeField(data)
		if size < 0 {
			break
		}
		_, _, tag := protowire.ConsumeTag(data)
		sum += valueMemory
		switch f := m.Fields().ByNumber(number); {
		case kind == protowire.StartGroupType, f == nil && m.ExtensionRanges().Has(number), m.FullName() == "google.protobuf.Any":
			sum += int64(size) * valueMemory // its fields are not known here
		case f == nil || kind != protowire.BytesType:
		case f.Message() != nil:
			inner, _ := protowire.ConsumeBytes(data[tag:])
			sum += memoryFor(inner, f.Message(), depth+1)
		case f.Kind() == protoreflect.FloatKind, f.Kind() == protoreflect.DoubleKind:
			sum += int64(size) / 4 * valueMemory
		case f.Kind() != protoreflect.StringKind && f.Kind() != protoreflect.BytesKind: // packed
			sum += int64(size) * valueMemory
		}
		data = data[size:]
	}
	return sum
}

// messageAt returns a message by its number. As in Confluent's library for Java, the entries of maps, which
// are messages too, have none, unless the text has them as messages.
func messageAt(all protoreflect.MessageDescriptors, n int) protoreflect.MessageDescriptor {
	for i := range all.Len() {
		if all.Get(i).IsMapEntry() {
			continue
		}
		if n == 0 {
			return all.Get(i)
		}
		n--
	}
	return nil
}

// form is how a message is written.
type form int

const (
	asObject form = iota
	asDecimal
	asDate
	asTime
	asWrapped  // as its only field
	asStandard // as Protobuf's own JSON has it
)

func (p *protobuf) formOf(m protoreflect.MessageDescriptor, s *Style) form {
	name, fields := m.FullName(), m.Fields()
	has := func(kind protoreflect.Kind, names ...protoreflect.Name) bool {
		return !slices.ContainsFunc(names, func(name protoreflect.Name) bool {
			f := fields.ByName(name)
			return f == nil || f.Kind() != kind || f.IsList()
		})
	}
	// Keys and older topics have objects for such types, if their files were given.
	isPlain := !s.BytesByContent || p.isBuiltIn[m.ParentFile().Path()]
	switch {
	case (name == "confluent.type.Decimal" || isPlain && m.Name() == "VariableScaleDecimal" && fields.Len() == 2) &&
		has(protoreflect.BytesKind, "value") && has(protoreflect.Int32Kind, "scale"):
		return asDecimal
	case isPlain && name == "google.type.Date" && has(protoreflect.Int32Kind, "year", "month", "day"):
		return asDate
	case isPlain && name == "google.type.TimeOfDay" && has(protoreflect.Int32Kind, "hours", "minutes", "seconds", "nanos"):
		return asTime
	case name.Parent() != "google.protobuf":
		return asObject
	case strings.HasSuffix(string(name), "Value") && fields.Len() == 1 && fields.Get(0).Message() == nil && has(fields.Get(0).Kind(), "value"):
		return asWrapped
	}
	return asStandard
}

func (p *protobuf) message(w *writer, m protoreflect.Message) {
	if len(m.GetUnknown()) > 0 {
		w.fail("%s has fields that are not in its schema", m.Descriptor().FullName())
	}
	if !w.fits(0) {
		return
	}
	fields := m.Descriptor().Fields()
	number := func(name protoreflect.Name) int64 { return m.Get(fields.ByName(name)).Int() }
	switch p.formOf(m.Descriptor(), &w.Style) {
	case asDecimal:
		w.decimal(m.Get(fields.ByName("value")).Bytes(), int(number("scale")))
	case asDate:
		w.out = fmt.Appendf(w.out, `"%04d-%02d-%02d"`, number("year"), number("month"), number("day"))
	case asTime:
		seconds := (number("hours")*60+number("minutes"))*60 + number("seconds")
		w.out = jsonvalue.AppendTimeOfDay(w.out, time.Duration(seconds)*time.Second+time.Duration(number("nanos")))
	case asWrapped:
		p.value(w, fields.Get(0), m.Get(fields.Get(0)))
		w.base64At = -1 // by its content, a wrapper never changes the name of its member
	case asStandard:
		text, err := protojson.MarshalOptions{Resolver: p.types}.Marshal(m.Interface())
		if err == nil {
			err = (*jsontext.Value)(&text).Compact()
		}
		if w.out = append(w.out, text...); err != nil {
			w.fail("%w", err)
		}
	default:
		p.object(w, m)
	}
}

func (p *protobuf) object(w *writer, m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	w.open('{')
	for i := 0; i < fields.Len() && w.err == nil; i++ {
		f := fields.Get(i)
		name := member{jsonvalue.AppendText(nil, string(f.Name())), p.isBytes(f) && fields.ByName(f.Name()+jsonvalue.BinarySuffix) == nil}
		switch oneof := f.ContainingOneof(); {
		case !f.HasPresence() && !m.Has(f) && w.DefaultIsNull != nil && w.DefaultIsNull(string(f.Name())):
			w.write(name, w.null)
			w.isRevised = true
		case !f.HasPresence() || m.Has(f):
			w.write(name, func() { p.field(w, f, m.Get(f)) })
		case w.UnsetIsNull, w.IsMerged && w.depth == 1 && oneof != nil && m.WhichOneof(oneof) != nil:
			w.write(name, w.null)
			w.isRevised = true
		}
	}
	if m.Descriptor().ExtensionRanges().Len() > 0 {
		extensions := make(map[string]protoreflect.FieldDescriptor)
		for f := range m.Range {
			if f.IsExtension() {
				extensions[string(f.FullName())], w.isRevised = f, true
			}
		}
		for _, name := range slices.Sorted(maps.Keys(extensions)) {
			f := extensions[name]
			w.write(member{jsonvalue.AppendText(nil, "["+name+"]"), p.isBytes(f)}, func() { p.field(w, f, m.Get(f)) })
		}
	}
	w.close('}')
}

// isBytes reports whether a field has bytes, or a list or a map of them.
func (p *protobuf) isBytes(f protoreflect.FieldDescriptor) bool {
	if _, value := p.entryOf(f); value != nil {
		f = value
	}
	return f.Kind() == protoreflect.BytesKind || f.Message() != nil && f.Message().FullName() == "google.protobuf.BytesValue"
}

// field writes a map, a list or a value.
func (p *protobuf) field(w *writer, f protoreflect.FieldDescriptor, v protoreflect.Value) {
	switch key, value := p.entryOf(f); {
	case key != nil:
		values := make(map[string]protoreflect.Value)
		if f.IsMap() {
			for k, v := range v.Map().Range {
				values[k.String()] = v
			}
		} else {
			for i := range v.List().Len() {
				entry := v.List().Get(i).Message()
				values[entry.Get(key).String()] = entry.Get(value)
			}
		}
		w.open('{')
		for _, name := range slices.Sorted(maps.Keys(values)) {
			w.write(member{quoted: jsonvalue.AppendText(nil, name)}, func() { p.value(w, value, values[name]) })
		}
		w.close('}')
	case f.IsList():
		w.open('[')
		for i := 0; i < v.List().Len() && w.fits(0); i++ {
			w.next()
			p.value(w, f, v.List().Get(i))
		}
		w.close(']')
	default:
		p.value(w, f, v)
	}
}

func (p *protobuf) value(w *writer, f protoreflect.FieldDescriptor, value protoreflect.Value) {
	switch v := value.Interface().(type) {
	case bool:
		w.out = strconv.AppendBool(w.out, v)
	case int32, int64:
		w.out = strconv.AppendInt(w.out, value.Int(), 10)
	case uint32, uint64:
		w.out = strconv.AppendUint(w.out, value.Uint(), 10)
	case float32:
		w.out = jsonvalue.AppendFloat(w.out, float64(v), 32)
	case float64:
		w.out = jsonvalue.AppendFloat(w.out, v, 64)
	case string:
		w.text([]byte(v))
	case []byte:
		w.bytes(v)
	case protoreflect.EnumNumber:
		if known := f.Enum().Values().ByNumber(v); known != nil {
			w.out = jsonvalue.AppendText(w.out, string(known.Name()))
		} else {
			w.out = strconv.AppendInt(w.out, int64(v), 10)
		}
	default:
		p.message(w, value.Message())
	}
}
