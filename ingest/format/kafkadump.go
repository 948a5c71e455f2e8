package format

import (
	"bufio"
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/segments"
)

// dump is what kcat and rpk have in common: they print the records of all partitions
// that they were asked for, and a topic is one partition.
type dump struct {
	chosen segments.Null[int32]
	json   jsonText

	begun     bool
	topic     string
	partition segments.Null[int32]
	name      string // of both, as in "orders-0"

	printed    printed // that was read last, as far as it could be read
	message    [1]segments.Message
	properties []segments.Property
}

// printed is what a tool prints of one record, beside its properties.
type printed struct {
	topic     []byte
	partition segments.Null[int32]
	offset    segments.Null[int64]
	millis    int64
	key       []byte
	value     []byte
}

// noTimestamp is what Kafka has for a record without a time.
const noTimestamp = -1

// record reads a printed record. headers and member read what the tools print differently.
func (d *dump) record(text []byte, options []jsontext.Options, names []string, headers func() error,
	member func(p *printed, name string, v jsontext.Value) error) (p printed, err error) {
	d.json.reset(text, options)
	d.properties = d.properties[:0]
	p.millis = noTimestamp
	err = d.json.object(names, func(name string) error {
		if name == "headers" {
			return headers()
		}
		v, err := d.json.value()
		if err != nil {
			return err
		}
		return member(&p, name, v)
	})
	d.printed = p
	return p, err
}

// badRecord is bad, which is the error for a record. It sets rec to the place of the record, if that could
// be read, or returns nil if the record is of a partition that was not chosen.
func (d *dump) badRecord(rec *Record, text []byte, bad error) error {
	p := &d.printed
	switch {
	case errors.As(bad, new(record.WrongInput)):
		return bad
	case d.chosen.Valid && p.partition.Valid && p.partition != d.chosen:
		return nil
	}
	*rec = Record{Text: text}
	if p.offset.Valid && 0 <= p.offset.V && p.offset.V < math.MaxInt64 {
		rec.Line, rec.Offset, rec.Partition = p.offset.V+1, p.offset, d.name
	}
	return bad
}

// common reads a member that both tools print by the same name.
func (d *dump) common(p *printed, name string, v jsontext.Value) (err error) {
	switch name {
	case "topic":
		p.topic, err = d.json.string(v)
	case "partition":
		var n int64
		n, err = d.json.int(v, 32)
		p.partition = segments.Some(int32(n))
	case "offset":
		p.offset.Valid = true
		p.offset.V, err = d.json.int(v, 64)
	}
	return err
}

// take makes rec of what was printed, or reports false if it is of a partition that
// was not chosen.
func (d *dump) take(p *printed, rec *Record) (bool, error) {
	if d.chosen.Valid && !p.partition.Valid {
		return false, errors.New(`no "partition"`)
	}
	if d.chosen.Valid && p.partition != d.chosen {
		return false, nil
	}
	if !d.begun {
		d.begun, d.topic, d.partition = true, string(p.topic), p.partition
		if d.topic != "" && d.partition.Valid {
			d.name = fmt.Sprintf("%s-%d", d.topic, d.partition.V)
		}
	}
	switch {
	case string(p.topic) != d.topic:
		return false, record.WrongInput{Err: fmt.Errorf("it is of topic %q, and those before it are of %q; a topic is one partition", p.topic, d.topic)}
	case p.partition != d.partition:
		return false, errPartition(p.partition.V, d.partition.V)
	case !p.offset.Valid:
		return false, lacks(errors.New(`no "offset"`), d.json.text)
	case p.offset.V < 0 || p.offset.V == math.MaxInt64: // no number would follow
		return false, fmt.Errorf("there is no offset %d", p.offset.V)
	}
	m := &d.message[0]
	*m = segments.Message{Position: segments.None, BatchSize: 1, PublishTime: Untimed, Key: p.key, Value: p.value}
	if p.millis != noTimestamp {
		m.PublishTime = segments.Millis(p.millis)
	}
	if len(d.properties) > 0 {
		m.Properties = d.properties
	}
	*rec = Record{Line: p.offset.V + 1, Offset: p.offset, Partition: d.name, Text: d.json.text, Messages: d.message[:]}
	return true, nil
}

func errPartition(is, before int32) error {
	return record.WrongInput{Err: option.Errorf("it is of partition %d, and those before it are of %d; a topic is one partition, so choose one with {partition}", is, before)}
}

// addHeader keeps a header. Its name must be text.
func (d *dump) addHeader(key, value []byte) error {
	if !utf8.Valid(key) {
		return errors.New("the name of a header is not UTF-8")
	}
	d.properties = append(d.properties, segments.Property{Key: string(key), Value: value})
	return nil
}

// kcat is the format of kcat -J: a record a line.
//
//	{"topic":"t","partition":0,"offset":5,"tstype":"create","ts":1700000000123,"broker":1,
//	 "headers":["a","1","a","2","b",null],"key":"k","payload":"v"}
//
// Kcat writes keys, payloads and headers as the bytes they are, and escapes only what
// would end the string. So they need not be UTF-8. If it decodes Avro it writes JSON
// values in their place, which are kept as compact JSON.
type kcat struct {
	lines lines
	dump
}

var kcatMembers = []string{"topic", "partition", "offset", "tstype", "ts", "headers", "key", "payload", "key_error", "payload_error"}

func newKcat(in *bufio.Reader, s *Settings) format {
	return &kcat{lines: lines{in: in, max: s.MaxLineBytes}, dump: dump{chosen: s.Partition, json: jsonText{keysAsWritten: s.KeysAsWritten}}}
}

func (f *kcat) Next(rec *Record) error {
	for {
		text, err := f.lines.next()
		if err != nil {
			return err
		}
		taken, err := f.line(text, rec)
		if err != nil {
			err = f.badRecord(rec, text, f.lines.badRecord(rec, text, err))
		}
		if err != nil {
			return err
		}
		if taken {
			return nil
		}
	}
}

func (f *kcat) line(text []byte, rec *Record) (taken bool, err error) {
	hasPayload, isTimed := false, true
	p, err := f.record(text, anyBytes, kcatMembers, f.headers, func(p *printed, name string, v jsontext.Value) (err error) {
		switch name {
		case "tstype":
			isTimed = string(v) != `"unknown"`
		case "ts":
			p.millis, err = f.json.int(v, 64)
		case "key":
			p.key, err = f.json.key(v)
		case "payload":
			hasPayload = true
			p.value, err = f.json.bytes(v)
		case "key_error", "payload_error":
			err = errors.New("kcat could not decode the key or the payload, and left it out")
		default:
			err = f.common(p, name, v)
		}
		return err
	})
	if err == nil {
		err = f.json.end()
	}
	if err == nil && !hasPayload { // a mistyped name must not delete a key
		err = lacks(errors.New(`no "payload"`), text)
	}
	if err != nil {
		return false, err
	}
	if !isTimed {
		p.millis = noTimestamp
	}
	return f.take(&p, rec)
}

// headers reads one flat list of names and values.
func (f *kcat) headers() error {
	if isNull, err := f.json.isNull(); isNull || err != nil {
		return err
	}
	return f.json.list(func() error {
		v, err := f.json.value()
		if err != nil {
			return err
		}
		key, err := f.json.string(v)
		if err != nil {
			return err
		}
		if f.json.decoder.PeekKind() == ']' {
			return errors.New("a name without a value")
		}
		if v, err = f.json.value(); err != nil {
			return err
		}
		value, err := f.json.bytes(v)
		if err != nil {
			return err
		}
		return f.addHeader(key, value)
	})
}

// rpk is the format of rpk topic consume -f json: objects one after another, on one line
// or on several.
//
//	{"topic":"t","key":"k","value":"v","headers":[{"key":"a","value":"1"}],
//	 "timestamp":1700000000123,"partition":0,"offset":5}
//
// It leaves out a key that is null or empty, and a value that is null. Bytes that are not
// UTF-8 are lost: it writes the escape \ufffd for them, and escapes nothing else so. Such a
// record is refused.
type rpk struct {
	in      *limited
	decoder *jsontext.Decoder
	dump
}

var rpkMembers = []string{"topic", "partition", "offset", "timestamp", "key", "value", "value_size", "headers"}

func newRpk(in *bufio.Reader, s *Settings) format {
	if mark, _ := in.Peek(len(byteOrderMark)); bytes.Equal(mark, byteOrderMark) {
		_, _ = in.Discard(len(mark))
	}
	r := &limited{in: in, max: s.MaxLineBytes}
	return &rpk{in: r, decoder: jsontext.NewDecoder(r, anyNames...), dump: dump{chosen: s.Partition}}
}

// limited reads an input that a decoder cuts into objects, and fails before an object
// takes too much memory.
type limited struct {
	in       *bufio.Reader
	max      int64
	read     int64 // since the last object
	newlines int64
	err      error // of reading, which the decoder does not tell from bad JSON
}

func (l *limited) Read(p []byte) (n int, err error) {
	if l.read > l.max {
		l.err = l.tooLong()
		return 0, l.err
	}
	n, err = l.in.Read(p)
	l.read += int64(n)
	l.newlines += int64(bytes.Count(p[:n], []byte("\n")))
	if err != io.EOF {
		l.err = err
	}
	return n, err
}

func (l *limited) tooLong() error {
	return corrupt{option.Errorf("longer than %d bytes; {max-line} allows more", l.max)}
}

func (f *rpk) Next(rec *Record) error {
	for {
		text, err := f.decoder.ReadValue()
		switch {
		case f.in.err != nil:
			return readError(f.line(nil), f.in.err)
		case err == io.EOF:
			return io.EOF
		case err != nil:
			return readError(f.line(nil), explained(err))
		case int64(len(text)) > f.in.max:
			return readError(f.line(text), f.in.tooLong())
		}
		f.in.read = 0
		taken, err := f.object(text, rec)
		if err != nil {
			err = f.badRecord(rec, text, record.BadAt(f.line(text), err))
		}
		if err != nil {
			return err
		}
		if taken {
			return nil
		}
	}
}

// line is the place where text begins, which was read last, or what follows it.
func (f *rpk) line(text []byte) string {
	rest := append(bytes.Clone(text), f.decoder.UnreadBuffer()...)
	rest = bytes.TrimLeft(rest, " \t\r\n")
	return fmt.Sprintf("line %d", 1+f.in.newlines-int64(bytes.Count(rest, []byte("\n"))))
}

func (f *rpk) object(text []byte, rec *Record) (taken bool, err error) {
	hasValue, hasSize := false, false
	p, err := f.record(text, anyNames, rpkMembers, f.headers, func(p *printed, name string, v jsontext.Value) (err error) {
		switch name {
		case "timestamp":
			p.millis, err = f.json.int(v, 64)
		case "key":
			p.key, err = f.bytes(v)
		case "value":
			hasValue = true
			p.value, err = f.bytes(v)
		case "value_size":
			hasSize = true
		default:
			err = f.common(p, name, v)
		}
		return err
	})
	if err == nil && hasSize && !hasValue {
		err = errors.New(`a "value_size" without a "value": it was printed with --meta-only, and would delete its key`)
	}
	if err == nil && !hasValue && len(f.json.unknown) > 0 { // it may be the value by another name
		err = lacks(errors.New(`no "value"`), text)
	}
	if err != nil {
		return false, err
	}
	return f.take(&p, rec)
}

// bytes is a string that rpk wrote for bytes, or a null.
func (f *rpk) bytes(v jsontext.Value) ([]byte, error) {
	if v.Kind() == 'n' {
		return nil, nil
	}
	text, err := f.json.string(v)
	if err == nil && bytes.Count(text, lost) > bytes.Count(v, lost) {
		err = errors.New("rpk replaced bytes that are not UTF-8; read the partition with kcat, or take its segments")
	}
	return text, err
}

// lost is what tools write for bytes that are not UTF-8.
var lost = []byte("\ufffd")

// headers reads [{"key":"a","value":"b"},...].
func (f *rpk) headers() error {
	if isNull, err := f.json.isNull(); isNull || err != nil {
		return err
	}
	return f.json.list(func() error {
		var key, value []byte
		err := f.json.object(propertyMembers, func(name string) error {
			v, err := f.json.value()
			switch {
			case err != nil:
			case name == "key":
				key, err = f.bytes(v)
			default:
				value, err = f.bytes(v)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("header %d: %w", len(f.properties), err)
		}
		return f.addHeader(key, value)
	})
}
