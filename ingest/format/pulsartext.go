package format

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/segments"
)

// pulsarText is the format of what pulsar-client consume and read print. Every
// message follows a line of its own:
//
//	----- got message -----
//	publishTime:[1700000000123], eventTime:[0], key:[k], properties:[a=b, c=d], content:v
//
// and with --print-metadata goes on where its content ends:
//
//	, publish-time:..., event-time:..., message-id:3:0:-1, producer-name:p, sequence-id:7,
//	replicated-from:, redelivery-count:0, ordering-key:, schema-version:
//
// Nothing is escaped. So a text is taken apart from its front, and its metadata
// from its end; what could be two things is refused, unless one of them is absurd.
// The log of pulsar-client is on its standard output too: behind metadata it does
// not matter, and behind a bare content it could be part of it.
type pulsarText struct {
	lines  lines
	most   int64 // bytes of the properties of a message
	null   string
	chosen segments.Null[int32]

	inside    bool // the line in front of a message was read
	any       bool // and any before
	known     bool // whether they have metadata, and of which partition they are
	detailed  bool
	partition int32

	held  *printedMessage   // read, and not of the batch that ended before it
	ready []*printedMessage // of a batch; its size is known when the next entry comes
	size  int32
	one   [1]segments.Message
	count int64 // messages so far
}

// printedMessage is one that was printed. A source counts messages: how many lines
// stand between them is the log's affair, which differs from run to run.
type printedMessage struct {
	count int64 // from 1
	line  int64
	text  []byte // as it was printed
	wrong error  // nil if it could be read
	at    segments.Null[segments.Position]
	segments.Message
}

const messageBoundary = "----- got message -----"

func newPulsarText(in *bufio.Reader, s *Settings) format {
	return &pulsarText{lines: lines{in: in, max: s.MaxLineBytes}, most: s.MaxInflateBytes, null: s.Null, chosen: s.Partition}
}

func (f *pulsarText) Next(rec *Record) error {
	if len(f.ready) == 0 {
		if err := f.gather(); err != nil {
			return err
		}
	}
	m := f.ready[0]
	f.ready = f.ready[1:]
	if m.wrong != nil {
		*rec = Record{Line: m.count, Text: m.text}
		return record.BadAt(fmt.Sprintf("line %d", m.line), m.wrong)
	}
	f.one[0] = m.Message
	f.one[0].BatchSize = f.size
	*rec = Record{Line: m.count, ID: m.at, Text: m.text, Messages: f.one[:]}
	return nil
}

// gather reads the messages of the next entry. How many a batch had is not
// printed: it is taken to end with its last message.
func (f *pulsarText) gather() error {
	m, err := f.held, error(nil)
	if f.held = nil; m == nil {
		if m, err = f.read(); err != nil {
			return err
		}
	}
	f.ready, f.size = append(f.ready[:0], m), 1
	if !m.at.Valid || m.at.V.Batch < 0 {
		return nil
	}
	for size := m.Bytes(); ; {
		next, err := f.read()
		if err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		if next.wrong == nil && next.at.V.EntryPosition() != m.at.V.EntryPosition() {
			f.held = next
			break
		}
		if size += next.Bytes(); size > f.lines.max {
			return badLine(next.line, option.Errorf("the batch %s is longer than %d bytes; {max-line} allows more", m.at.V.EntryPosition(), f.lines.max))
		}
		f.ready = append(f.ready, next)
	}
	for _, m := range f.ready {
		f.size = max(f.size, m.at.V.Batch+1)
	}
	return nil
}

// read reads the next message of the partition.
func (f *pulsarText) read() (*printedMessage, error) {
	for {
		text, line, err := f.text()
		if err != nil {
			return nil, err
		}
		m := &printedMessage{line: line, text: text, Message: segments.Message{Position: segments.None, PublishTime: Untimed}}
		taken, err := f.message(text, m)
		if m.wrong = err; err != nil {
			m.at = segments.Null[segments.Position]{}
		}
		if taken || err != nil {
			f.count++
			m.count = f.count
			return m, nil
		}
	}
}

// text is what stands between two boundaries, and the line where it begins.
// What stands before the first is the log.
func (f *pulsarText) text() (text []byte, first int64, err error) {
	for !f.inside {
		line, err := f.lines.line()
		switch {
		case err == io.EOF && f.lines.read > 0 && !f.any:
			return nil, 0, f.lines.bad(fmt.Errorf("the input ends, and there was no %q", messageBoundary))
		case err != nil:
			return nil, 0, err
		}
		if f.lines.read == 1 {
			line = bytes.TrimPrefix(line, byteOrderMark)
		}
		if f.inside, err = f.isBoundary(line); err != nil {
			return nil, 0, err
		}
	}
	f.any, first = true, f.lines.read+1
	for {
		line, err := f.lines.line()
		if f.inside = false; err == nil {
			f.inside, err = f.isBoundary(line)
		}
		if f.inside || err == io.EOF {
			break
		}
		if err != nil {
			return nil, 0, err
		}
		if int64(len(text)+len(line)) > f.lines.max {
			return nil, 0, badLine(first, option.Errorf("longer than %d bytes; {max-line} allows more", f.lines.max))
		}
		text = append(append(text, line...), '\n')
	}
	return bytes.TrimSuffix(text, []byte("\n")), first, nil
}

// isBoundary reports whether a line stands in front of a message. One that has more than
// the boundary is refused: either a message or a part of a content would be lost.
func (f *pulsarText) isBoundary(line []byte) (bool, error) {
	if string(line) == messageBoundary {
		return true, nil
	}
	if bytes.Contains(line, []byte(messageBoundary)) {
		return false, f.lines.bad(fmt.Errorf("%q has more on its line, as other text or a carriage return; take that out", messageBoundary))
	}
	return false, nil
}

// printedMetadata is what --print-metadata adds, from the message id on. That of
// a message in chunks begins with the id of the first. What follows its line is
// the log.
var printedMetadata = lazy.Regexp(`(?s)^, message-id:(?:[-0-9:]+;)?(-?[0-9]+):(-?[0-9]+)(?::(-?[0-9]+))?(?::(-?[0-9]+))?` +
	`, producer-name:(.*?), sequence-id:(-?[0-9]+), replicated-from:.*?, redelivery-count:[0-9]+` +
	`(?:, ordering-key:(.*?), schema-version:.*?(?:, index:[0-9]+)?)?(?:\n|$)`)

// printedLog is how a line of pulsar-client's log begins.
var printedLog = lazy.Regexp(`(?m)^(?:[0-9]{4}-[0-9]{2}-[0-9]{2}T)?[0-9]{2}:[0-9]{2}:[0-9]{2}[.,][0-9]{3}\S* \[[^\]\n]*\] [A-Z]+ +org\.apache\.pulsar\.`)

// printedHex is how content begins that was printed with --hex.
var printedHex = lazy.Regexp(`^00000000 (?:[0-9A-F]{2} |   ){16}`)

// message makes m of a text, or reports false if it is of a partition that was not
// chosen.
func (f *pulsarText) message(text []byte, m *printedMessage) (taken bool, err error) {
	rest := text
	if part, ok := between(&rest, "publishTime:[", "], "); ok {
		if m.PublishTime, err = printedTime(part); err != nil {
			return false, fmt.Errorf("publishTime: %w", err)
		}
		part, ok = between(&rest, "eventTime:[", "], ")
		if !ok {
			return false, errors.New("no eventTime follows the publishTime")
		}
		if string(part) != "0" && string(part) != "null" {
			at, err := printedTime(part)
			if err != nil {
				return false, fmt.Errorf("eventTime: %w", err)
			}
			m.EventTime = segments.Some(at)
		}
	}
	key, hasKey := between(&rest, "key:[", "], properties:[")
	properties, hasProperties := between(&rest, "", "], content:")
	if !hasKey || !hasProperties {
		return false, errors.New("it does not begin as pulsar-client prints a message, with publishTime:[], eventTime:[], key:[], properties:[] and a content")
	}
	if string(key) != "null" {
		m.Key = key
	}
	content, err := f.metadata(rest, m)
	if err != nil || f.chosen.Valid && f.partition != f.chosen.V {
		return false, err
	}
	if m.Properties, err = printedProperties(properties, f.most); err != nil {
		return false, err
	}
	switch {
	case bytes.Contains(key, lost), bytes.Contains(properties, lost), bytes.Contains(content, lost), bytes.Contains(m.OrderingKey, lost):
		return false, errors.New("pulsar-client has replaced bytes that are not UTF-8; take the ledgers of the topic, as pulsar-offload")
	case printedHex().Match(content):
		return false, errors.New("its content was printed with --hex; print it without")
	case string(content) == "null" && f.null == "":
		return false, option.Errorf("its content is null, which is printed for a null value, a delete, and for a text of these letters; say which by {null delete} or {null text}")
	case string(content) == "null" && f.null == nullDeletes:
	default:
		m.Value = content
	}
	return true, nil
}

// metadata takes the metadata off the end of a message, and is the content. All
// messages have some, or none has.
func (f *pulsarText) metadata(b []byte, m *printedMessage) (content []byte, err error) {
	begin := max(bytes.LastIndex(b, []byte(", message-id:")), 0)
	found := printedMetadata().FindSubmatch(b[begin:])
	switch {
	case f.known && f.detailed != (found != nil):
		return nil, errors.New("some messages have metadata behind their content, and some have none")
	case found == nil && f.chosen.Valid:
		return nil, errors.New("its partition is not printed; --print-metadata does")
	case found == nil && f.lines.cut:
		return nil, record.WrongInput{Err: errors.New("the input ends within it")}
	case found == nil && bytes.Contains(b, []byte(" org.apache.pulsar.")) && printedLog().Match(b):
		return nil, errors.New("a line of pulsar-client's log follows, or is a part of it; take such lines out, or print with --print-metadata, which tells where a message ends")
	case found == nil:
		f.known = true
		return b, nil
	}
	var at [4]int64
	for i := range at {
		at[i] = -1
		if text := found[1+i]; text != nil {
			if at[i], err = strconv.ParseInt(string(text), 10, 64); err != nil {
				return nil, fmt.Errorf("message-id: %w", err)
			}
		}
	}
	if at[0] < 0 || at[1] < 0 || at[2] != int64(int32(at[2])) || at[3] < -1 || at[3] > math.MaxInt32-1 {
		return nil, fmt.Errorf("there is no message id %d:%d:%d:%d", at[0], at[1], at[2], at[3])
	}
	partition := int32(at[2])
	if f.known && !f.chosen.Valid && partition != f.partition {
		return nil, errPartition(partition, f.partition)
	}
	f.known, f.detailed, f.partition = true, true, partition
	m.at = segments.Some(segments.Position{Ledger: at[0], Entry: at[1], Batch: int32(at[3])})
	if !utf8.Valid(found[5]) {
		return nil, errors.New("the name of its producer is not UTF-8")
	}
	m.Producer = segments.Some(string(found[5]))
	if n, err := strconv.ParseInt(string(found[6]), 10, 64); err == nil && n >= 0 {
		m.Sequence = segments.Some(n)
	}
	if len(found[7]) > 0 {
		m.OrderingKey = found[7]
	}
	content = cutLast(cutLast(b[:begin], ", event-time:"), ", publish-time:")
	if bytes.Contains(content, []byte(", encryption-keys:, name:")) {
		return nil, errors.New("it was encrypted, and what is printed of its keys cannot be told from its content; print it without --print-metadata")
	}
	return content, nil
}

// cutLast takes off what begins with a name, and is one field.
func cutLast(b []byte, name string) []byte {
	i := bytes.LastIndex(b, []byte(name))
	if i < 0 || bytes.ContainsAny(b[i+len(name):], ",\n") {
		return b
	}
	return b[:i]
}

// printedTime reads milliseconds, or what newer clients print.
func printedTime(b []byte) (segments.Millis, error) {
	if n, err := strconv.ParseInt(string(b), 10, 64); err == nil {
		return segments.Millis(n), nil
	}
	return segments.ParseMillis(b)
}

// printedProperties takes "a=b, c=d" apart. A value may have a comma, and then the
// part behind it has no name.
func printedProperties(b []byte, most int64) (list []segments.Property, err error) {
	for begin := 0; begin < len(b); {
		end := len(b)
		if i := bytes.Index(b[begin:], []byte(", ")); i >= 0 {
			end = begin + i
		}
		name, value, ok := bytes.Cut(b[begin:end], []byte("="))
		switch {
		case !ok && len(list) == 0:
			return nil, fmt.Errorf("properties: %q has no value", name)
		case !ok:
			last := &list[len(list)-1].Value
			*last = b[end-len(name)-len(", ")-len(*last) : end]
		case !utf8.Valid(name):
			return nil, errors.New("the name of a property is not UTF-8")
		case int64(len(list)+1)*propertyBytes > most:
			return nil, errors.New("it has more properties than are allowed")
		default:
			list = append(list, segments.Property{Key: string(name), Value: value})
		}
		begin = end + len(", ")
	}
	return list, nil
}

// between takes what stands between two marks off the front of b.
func between(b *[]byte, from, to string) (part []byte, ok bool) {
	rest, ok := bytes.CutPrefix(*b, []byte(from))
	if !ok {
		return nil, false
	}
	part, rest, ok = bytes.Cut(rest, []byte(to))
	if ok {
		*b = rest
	}
	return part, ok
}
