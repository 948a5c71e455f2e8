// Package schema makes JSON of keys and values that are written with a schema: in Avro, in
// Protobuf, and in the JSON of Kafka Connect.
//
//	a record or message      an object; all of its fields are there, but those that were not set
//	a decimal                a number with all of its digits: 12.50
//	a time                   "2026-01-02T03:04:05.678Z", without Z if it has no zone; "2026-01-02"; "03:04:05"
//	bytes                    base64; the field photo is the member photo_base64
//
// To read the code: reader.go finds the schema of a message. avro.go, protobuf.go and connect.go
// have a format each, and writer.go what their JSON has in common.
package schema

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/evolution"
)

// ErrData says that a schema does not describe the bytes of a message.
var ErrData = errors.New("it does not have its schema")

// decoder writes the JSON of bytes, and returns its type if it knows it.
// The index says which message of a Protobuf schema they are: the number
// of a message in the file, then that of one inside it, and so on.
type decoder interface {
	decode(w *writer, data []byte, index []int) *declared.Type
}

// Text is a schema as a registry has it.
type Text struct {
	Type       string // AVRO, PROTOBUF, JSON, or Pulsar's PROTOBUF_NATIVE; "" is AVRO
	Text       string
	References []Reference // those that it needs, after what they need themselves
}

// Reference is a schema that another one imports.
type Reference struct{ Name, Text string }

// Registry has the requests to a schema registry. Only ByID is needed. Their error is ErrData if the registry
// says that there is no such schema. Other errors are returned as they are, and blame no message.
type Registry struct {
	ByID     func(id int) (Text, error)
	ByGUID   func(guid string) (Text, error)
	Subjects func(id int) ([]string, error) // that have a schema; none if the registry does not tell
}

// Decoder makes JSON of keys and values. Several goroutines can use it.
type Decoder struct {
	file     decoder // of all values; nil: messages have the ids of their schemas
	registry Registry

	mu       sync.Mutex
	known    map[schemaID]fetched
	subjects map[int][]string
}

// fetched is a schema of the registry, or why it has none.
type fetched struct {
	decoder
	err error
}

// Registered is FromRegistry for a registry that has only schemas by their ids.
func Registered(fetch func(id int) (Text, error)) *Decoder {
	return FromRegistry(Registry{ByID: fetch})
}

// FromRegistry returns a decoder for messages that name their schema as Confluent's serializers do: in their first
// bytes, or in a header.
func FromRegistry(r Registry) *Decoder {
	return &Decoder{registry: r, known: make(map[schemaID]fetched), subjects: make(map[int][]string)}
}

// Open reads the schema of all values from a file: Avro, as order.avsc, or Protobuf, as shop.proto. If
// a .proto file has several messages, the name of one follows it, as in shop.proto:Order.
func Open(path string) (*Decoder, error) {
	file, message := path, ""
	if name, after, ok := strings.Cut(path, ".proto:"); ok {
		file, message = name+".proto", after
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var d decoder
	if filepath.Ext(file) == ".proto" {
		d, err = openProtobuf(file, message)
	} else {
		d, err = newAvro(Text{Text: string(text)})
	}
	if err != nil {
		return nil, fmt.Errorf("schema %s: %w", file, err)
	}
	return &Decoder{file: d}, nil
}

// AvroTypes returns the types that a schema of Avro declares. The error says what is wrong with its text.
func AvroTypes(text string) (*declared.Type, error) {
	d, err := newAvro(Text{Text: text})
	if err != nil {
		return nil, err
	}
	return &d.types, nil
}

// Value returns the JSON of a value, with Style.BytesByContent. A Reader has the other styles, and reads headers.
func (d *Decoder) Value(data []byte) ([]byte, error) {
	r := Reader{Decoder: d, Style: Style{BytesByContent: true}}
	v, err := r.Value(data, nil)
	return v.JSON, err
}

// Key returns the JSON of a key, or false if it has no schema. A Reader tells that better.
func (d *Decoder) Key(data []byte) (json []byte, ok bool, err error) {
	r := Reader{Decoder: d}
	k, err := r.Key(data, nil, nil)
	return k.JSON, k.JSON != nil || err != nil, err
}

// Meaning is for the packages of this module. It returns what the schema behind some Decoded.Types says beyond its values: how it reads
// those of earlier schemas, or nil; and whether Style.IsFormer would write them otherwise.
func (d *Decoder) Meaning(types *declared.Type) (_ *evolution.Schema, isReshaped bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := map[schemaID]fetched{{}: {decoder: d.file}}
	maps.Copy(all, d.known)
	for id, one := range all {
		switch known := one.decoder.(type) {
		case jsonSchema:
			isReshaped = isReshaped || types == &known.root.declared
		case *avroDecoder:
			if known == nil || types != &known.types {
				continue
			}
			s := &evolution.Schema{Name: shortName(known.root.name), ID: id.number, Rules: known.root.rules(nil)}
			if known.hasTags {
				s.WithBranches = known.root.withBranches
			}
			for _, f := range known.root.fields {
				s.Fields = append(s.Fields, f.name)
			}
			for _, alias := range known.root.aliases {
				s.FormerNames = append(s.FormerNames, shortName(alias))
			}
			return s, known.hasTags
		}
	}
	return nil, isReshaped
}

// Digest returns a checksum of the schema of Avro that the registry has under an id, or 0 if it has none. It is for the packages of this
// module.
func (d *Decoder) Digest(id int) (uint32, error) {
	found, err := d.schema(schemaID{number: id}, true)
	if err != nil && !errors.Is(err, ErrData) && !errors.Is(err, errUnreadable) {
		return 0, err
	}
	avro, isAvro := found.(*avroDecoder)
	if err != nil || !isAvro {
		return 0, nil
	}
	registered, _ := d.Meaning(&avro.types)
	registered.SetDigest(avro.types)
	return registered.Digest, nil
}

// schema returns a schema of the registry, which it asks once.
func (d *Decoder) schema(id schemaID, mayAsk bool) (decoder, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	found, ok := d.known[id]
	if ok {
		return found.decoder, found.err
	}
	var text Text
	switch {
	case !mayAsk:
		found.err = errNotAhead
	case id.number > 0:
		text, found.err = d.registry.ByID(id.number)
	case d.registry.ByGUID != nil:
		text, found.err = d.registry.ByGUID(id.String())
	default:
		found.err = fmt.Errorf("schema %s: the program looks up no GUID", id)
	}
	if found.err != nil {
		return nil, found.err // it may be there later
	}
	if found.decoder, found.err = newDecoder(text); found.err != nil {
		found.err = fmt.Errorf("schema %s: %w: %w", id, errUnreadable, found.err)
	}
	d.known[id] = found
	return found.decoder, found.err
}

// errUnreadable says that the registry has a schema, whose text is wrong.
var errUnreadable = errors.New("its text cannot be read")

// subjectsOf returns the subjects that have a schema, if the registry tells them.
func (d *Decoder) subjectsOf(id int) (subjects []string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	subjects, ok := d.subjects[id]
	if !ok && d.registry.Subjects != nil && id > 0 {
		if subjects, err = d.registry.Subjects(id); err == nil {
			d.subjects[id] = subjects
		}
	}
	return subjects, err
}

func newDecoder(t Text) (decoder, error) {
	switch t.Type {
	case "", "AVRO":
		d, err := newAvro(t)
		if err == nil {
			d.isRegistered = true
		}
		return d, err
	case "PROTOBUF":
		return newProtobuf(t)
	case "PROTOBUF_NATIVE":
		return newNativeProtobuf(t)
	case "JSON":
		return newJSONSchema(t.Text), nil
	}
	return nil, fmt.Errorf("unknown type %q; want AVRO, PROTOBUF or JSON", t.Type)
}

// plain is JSON already.
type plain struct{}

func (plain) decode(w *writer, data []byte, _ []int) *declared.Type {
	w.out = append(w.out, data...)
	if err := (*jsontext.Value)(&w.out).Compact(); err != nil {
		w.fail("%w", err)
	}
	return nil
}
