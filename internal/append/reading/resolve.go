package reading

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Probe returns some of the first messages of an input, as a way reads them. Bad records are left out.
type Probe func(Way) []segments.Message

// ErrContradicts says that the options of an import contradict what its topic remembers.
var ErrContradicts = exit.RootCause(exit.Usage, "the options conflict with earlier imports into this topic",
	"nothing was added. Leave out the conflicting options, or use another topic. To use the new options from now on, add {reset-reading true}; existing messages do not change")

func contradicts(known, given Way, result string) error {
	return option.Errorf("%w: its inputs had %s, and this one has %s, so %s", ErrContradicts, known, given, result)
}

// Choice is how an input is read.
type Choice struct {
	Way
	Warnings []string

	// HasNewPaths says that the topic has had other inputs, and none with this key, value and event time. The probe must then have seen rows.
	HasNewPaths bool

	// refusal is returned before the first commit. So what is wrong with the input itself, as a
	// mistyped column, is told first, and a command that adds nothing can be repeated.
	refusal error
}

// Refusal returns the ErrContradicts with which the first commit would fail, or nil.
func (c *Choice) Refusal() error { return c.refusal }

func (c *Choice) warn(text string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf(text, args...))
}

// resolve completes the options of an import. probe is not called for a log.
func (m Memory) resolve(given Way, probe Probe) (c Choice) {
	switch {
	case len(m.Ways) == 0:
		return Choice{Way: given}
	case given.isLog() || given.decodes():
		c = m.decoding(given, probe)
	case probe == nil: // a database makes its own keys, however files were read into its topic
		return Choice{Way: given}
	default:
		c = m.undecoded(given, probe)
	}
	c.HasNewPaths = m.find(c.mapsAs) == nil
	switch err := m.checkKey(c.Way); {
	case err == nil:
	case !m.isRenamed(c.Way, probe):
		c.refusal = err
	case given.Key != "":
		c.warn("the topic has the key %q, which these rows lack; %q is taken for its new name", m.key(), c.Key)
	}
	return c
}

// undecoded resolves a file whose values are not decoded.
func (m Memory) undecoded(given Way, probe Probe) Choice {
	if log := m.envelopesIn(given, probe); log != nil {
		return Choice{Way: given.mappedAs(*log)}
	}
	if given.isRows() {
		return m.rows(given, probe)
	}
	return m.unnamed(given, probe)
}

// envelopesIn returns the way of a log whose rows are a part of each value, if a file has such values, as one of corrected
// rejects does. Otherwise it returns nil.
func (m Memory) envelopesIn(given Way, probe Probe) *Way {
	if given.Value != "" {
		return nil
	}
	return m.find(func(w Way) bool {
		hasSameKey := w.Key != "" && (given.Key == "" || isSamePath(given.Key, w.Key))
		return w.isLog() && w.hasEnvelope() && hasSameKey && len(given.at(w.Key, w.Value, probe)) > 0
	})
}

// mappedAs fills in the paths and conditions of another way.
func (w Way) mappedAs(known Way) Way {
	w.Key, w.Value, w.DeleteWhen = known.Key, known.Value, or(w.DeleteWhen, known.DeleteWhen)
	w.EventTime, w.TimeFormat = cmp.Or(w.EventTime, known.EventTime), cmp.Or(w.TimeFormat, known.TimeFormat)
	return w
}

// isRenamed reports whether rows have the one key column of the topic under another name, which is no part of its keys.
func (m Memory) isRenamed(w Way, probe Probe) bool {
	spelling, _ := keyspell.Parse(m.Spelling)
	_, fits := (&keyspell.Speller{Spelling: spelling}).Spell(keyspell.Key{Bytes: []byte("1"), Column: w.Key})
	return w.isRows() && fits && len(pathsOf(w.Key)) == 1 && len(pathsOf(m.key())) == 1 && len(w.at(m.key(), "", probe)) == 0
}

// checkKey returns an error if the key has other columns than before. Their order, their case and their
// place in a row do not matter.
func (m Memory) checkKey(w Way) error {
	if known := m.key(); known != "" && w.Key != "" && !hasSameColumns(known, w.Key) {
		return otherKey(known, w.Key)
	}
	return nil
}

func otherKey(known, given string) error {
	return contradicts(Way{Key: known}, Way{Key: given}, "its rows would not replace those that are there")
}

// decoding resolves a log, or a file whose values are decoded.
func (m Memory) decoding(given Way, probe Probe) Choice {
	c := Choice{Way: given}
	known := m.find(given.isLike)
	if known == nil && given.isPlain() { // as a topic of Kafka that was created again
		known = m.find(func(w Way) bool { return w.system() == given.system() })
	}
	if known != nil && (known.Unwrapped || !given.Unwrapped) { // other values need all their flags
		c.Way = given.decodedAs(*known)
	}
	if !given.isLog() {
		keyed := c.Way
		if keyed.hasEvents() {
			keyed.Key = cmp.Or(keyed.Key, m.key())
		}
		own := given
		own.EventTime, own.TimeFormat, own.DeleteWhen = c.EventTime, c.TimeFormat, c.DeleteWhen
		for _, w := range []Way{c.Way, keyed, own} {
			if known == nil && keyed.Key == given.Key || len(probe(w.unmapped())) > 0 {
				return Choice{Way: w}
			}
		}
	} else if known != nil && (c.hasEvents() != known.hasEvents() || c.hasSchema() && !known.hasSchema() && known.isBinary() || !c.mapsAs(*known)) {
		c.refusal = contradicts(*known, given, "its keys and values would not fit those that are there")
	}
	return c
}

// unmapped returns the way with its decoding alone. A probe chooses how a file is decoded, but never whether the remembered
// mapping applies: a row that does not fit the mapping is a bad record.
func (w Way) unmapped() Way {
	w.EventTime, w.TimeFormat, w.DeleteWhen = "", "", nil
	if !w.hasEvents() {
		w.Key, w.Value = "", ""
	}
	return w
}

// mapsAs reports whether a way takes the same key, value and event time from messages as an earlier one. An event time
// can be added, and change events have their own rules for keys.
func (w Way) mapsAs(known Way) bool {
	hasSameRows := w.hasEvents() || isSamePath(w.Key, known.Key) && isSamePath(w.Value, known.Value)
	return hasSameRows && (known.EventTime == "" || isSamePath(w.EventTime, known.EventTime))
}

// isBinary reports whether the format has the bytes of values. The programs that print the others can decode them.
func (w Way) isBinary() bool {
	return w.Format != format.Kcat && w.Format != format.Rpk && w.Format != format.Pulsar
}

// decodedAs fills in the decoding of another way.
func (w Way) decodedAs(known Way) Way {
	w.Key, w.Value, w.Unavailable = cmp.Or(w.Key, known.Key), cmp.Or(w.Value, known.Value), cmp.Or(w.Unavailable, known.Unavailable)
	w.EventTime, w.TimeFormat, w.DeleteWhen = cmp.Or(w.EventTime, known.EventTime), cmp.Or(w.TimeFormat, known.TimeFormat), or(w.DeleteWhen, known.DeleteWhen)
	w.Unwrapped = w.Unwrapped || known.Unwrapped
	if !w.hasSchema() && (w.isBinary() || w.Format == known.Format) {
		w.Schema, w.Registry = known.Schema, known.Registry
	}
	return w
}

// rowsLike returns the way of earlier rows: those of the same format, or else any.
func (m Memory) rowsLike(w Way) Way {
	return *cmp.Or(
		m.find(func(known Way) bool { return known.isRows() && known.system() == w.system() }),
		m.find(Way.isRows), &Way{Key: m.key()})
}

// bare returns the way without its paths. It finds the same rows in a file.
func (w Way) bare() Way {
	w.Key, w.Value, w.EventTime, w.TimeFormat, w.DeleteWhen = "", "", "", "", nil
	return w
}

// at returns messages with what the first rows have at some paths. There are none if they lack one of these.
func (w Way) at(key, value string, probe Probe) []segments.Message {
	w = w.bare()
	w.Key, w.Value = key, cmp.Or(value, ".")
	return probe(w)
}

// writtenAs fills in how earlier files of the format were written, if this one is written so, too.
func (c *Choice) writtenAs(known Way, probe Probe) {
	if known.system() != c.system() {
		return
	}
	c.NullText, c.DecimalMark = or(c.NullText, known.NullText), cmp.Or(c.DecimalMark, known.DecimalMark)
	key, same := cmp.Or(c.Key, known.Key), c.Way
	same.HeaderLine, same.Delimiter = cmp.Or(c.HeaderLine, known.HeaderLine), cmp.Or(c.Delimiter, known.Delimiter)
	if c.Key == "" { // little shows a wrong encoding, so a command that names its own key has its own
		same.Encoding = cmp.Or(c.Encoding, known.Encoding)
	}
	if len(known.Columns) > 0 && len(c.Columns) == 0 && c.HeaderLine == 0 {
		headless := same
		headless.Columns, headless.HeaderLine = known.Columns, 0
		names, fits := headless.firstLine(probe)
		if names < min(2, len(known.Columns)) && (fits || len(same.at(key, "", probe)) == 0) {
			if names > 0 && c.Key != "" {
				c.refusal = option.Errorf("%w: its files had no header, and this one may have one; add {header-line 1} or {columns}", ErrContradicts)
			} else if names > 0 {
				c.warn("a cell of the first line equals the name of a column; it is read as a row, as in the earlier files of the topic")
			}
			c.Way = headless
			return
		}
	}
	if !reflect.DeepEqual(same, c.Way) && (len(same.at(key, "", probe)) > 0 || len(c.at(key, "", probe)) == 0) {
		c.Way = same
	}
}

// firstLine reads the first line of a file as a row with Columns. It returns how many of their names its cells have.
// A single cell that equals a name makes no header.
func (w Way) firstLine(probe Probe) (names int, fits bool) {
	var cells map[string]string
	rows := w.at("", ".", probe)
	if len(rows) == 0 || json.Unmarshal(rows[0].Value, &cells) != nil {
		return 0, false
	}
	has := make(map[string]bool)
	for _, cell := range cells {
		has[colname.Key(cell)] = true
	}
	for _, name := range w.Columns {
		if has[colname.Key(name)] {
			names++
		}
	}
	return names, true
}

// rows resolves a file of rows. Exports and change files of one table have different columns. So a remembered
// path counts, both to fill a gap and to be contradicted, only if these rows have it.
func (m Memory) rows(given Way, probe Probe) Choice {
	known := m.rowsLike(given)
	c := Choice{Way: given}
	c.writtenAs(known, probe)
	has := func(key, value string) bool { return len(c.at(key, value, probe)) > 0 }
	c.Key = cmp.Or(c.Key, known.Key)
	if known.Key != "" && !c.findsSame(c.Key, known.Key, probe) && has(known.Key, "") {
		c.refusal = otherKey(known.Key, c.Key)
	}
	log := m.find(func(w Way) bool { return w.isLog() && w.EventTime != "" && !w.hasEnvelope() })
	if log != nil && m.find(Way.isRows) == nil && c.EventTime == "" && has("", log.EventTime) {
		c.EventTime, known.TimeFormat = log.EventTime, log.TimeFormat
	}
	isAsBefore := given.Key == "" && given.system() == known.system() // then a missing column is an error
	for _, p := range []struct {
		flag  string
		path  *string
		known string
	}{{"--value", &c.Value, known.Value}, {"--event-time", &c.EventTime, known.EventTime}} {
		switch {
		case p.known == "" || p.known == "." || c.findsSame(*p.path, p.known, probe):
		case *p.path == "" && (isAsBefore || has("", p.known)):
			*p.path = p.known
		case *p.path == "":
			c.warn("earlier inputs of the topic had `%s %s`; this one lacks the column, and is read without it", p.flag, shell.Quote(p.known))
		case has("", p.known):
			c.refusal = contradicts(known, given, "its messages would not fit those that are there")
		}
	}
	isNoRow := func(m segments.Message) bool { return len(m.Value) > 0 && m.Value[0] != '{' }
	if known.Key != "" && isSamePath(known.Value, ".") && !isSamePath(c.Value, ".") && slices.ContainsFunc(c.at("", c.Value, probe), isNoRow) {
		c.refusal = contradicts(known, given, "single columns would replace whole rows")
	}
	if c.EventTime != "" && c.TimeFormat == "" && known.TimeFormat != "" {
		c.timedAs(known.TimeFormat, probe)
	}
	isForRows := func(w Way) bool { return w.deletes() && (w.isRows() || !w.hasEnvelope()) }
	if other := m.find(isForRows); other != nil && c.Key != "" {
		c.DeleteWhen = or(c.DeleteWhen, or(known.DeleteWhen, other.DeleteWhen))
	}
	return c
}

// timedAs fills in how event times are written, unless they can only be read without that.
func (c *Choice) timedAs(timeFormat string, probe Probe) {
	without := probe(c.Way)
	c.TimeFormat = timeFormat
	switch with := probe(c.Way); {
	case len(without) == 0:
	case len(with) == 0:
		c.TimeFormat = ""
	case bytes.Equal(with[0].Value, without[0].Value) && with[0].EventTime != without[0].EventTime:
		c.refusal = option.Errorf("%w: its inputs had {time-format %s}, with which the first event time is %s, and else %s; say which with {time-format}",
			ErrContradicts, shell.Quote(timeFormat), with[0].EventTime.V, without[0].EventTime.V)
	}
}

// unnamed resolves a file of which the options say nothing. Its first records tell whether it has change
// events, message lines or rows.
func (m Memory) unnamed(given Way, probe Probe) Choice {
	if m.key() == "" && m.find(func(w Way) bool { return !w.isLog() }) == nil {
		return Choice{Way: given}
	}
	messages := probe(given)
	isOnlyDeletes := len(messages) > 0 && !slices.ContainsFunc(messages, func(m segments.Message) bool { return m.Value != nil })
	for _, known := range m.Ways {
		w := given.decodedAs(known)
		if known.Format == format.Debezium && given.Format == "" {
			w.Format = known.Format
		}
		if !known.decodes() || w.system() != known.system() {
			continue
		}
		// A delete can be both. If its key is a text, it is a message line: as an event it would keep its quotes.
		decoding := w
		if !isOnlyDeletes {
			decoding = w.unmapped()
		}
		if events := probe(decoding); len(events) > 0 && !(isOnlyDeletes && bytes.HasPrefix(events[0].Key, []byte(`"`))) {
			return Choice{Way: w}
		}
	}
	if log := m.find(func(w Way) bool { return w.isLog() && !w.isPlain() }); log != nil && slices.ContainsFunc(messages, isReject) {
		return Choice{Way: given, refusal: errRawRejects(*log)}
	}
	known := m.rowsLike(given)
	if known.Key != "" && given.Format == "" && slices.ContainsFunc(messages, isEnvelope) {
		events := given
		events.Format = format.Debezium
		if len(probe(events)) > 0 {
			return Choice{Way: given, refusal: option.Errorf("%w: it has rows, and these are change events; add {format debezium}, or {format ndjson} to store them as they are", ErrContradicts)}
		}
	}
	if !known.isRows() || isMessages(given, known, messages, probe) {
		c := Choice{Way: given}
		if known.isRows() && isSamePath(known.Key, "key") && !isSamePath(known.Value, "value") {
			c.warn("the input is read as message lines; if it has rows, as earlier inputs of the topic, add %s", known)
		}
		return c
	}
	return m.rows(given, probe)
}

func isReject(m segments.Message) bool {
	return slices.ContainsFunc(m.Properties, func(p segments.Property) bool { return p.Key == "reject.topic" })
}

// errRawRejects refuses the rejects of a log that is decoded or mapped. They have the keys and values of its records, which
// are not those of the topic's messages.
func errRawRejects(log Way) error {
	const problem = "%w: its log is read with %s, and these rejects are records as the log has them; "
	if log.decodes() {
		return option.Errorf(problem+"add these options", ErrContradicts, log)
	}
	return option.Errorf(problem+"add a file of their values instead, such as `jq -r .value FILE` prints", ErrContradicts, log)
}

// isEnvelope reports whether the value of a message may be a change event.
func isEnvelope(m segments.Message) bool {
	return bytes.Contains(m.Value, []byte(`"op":`)) && (bytes.Contains(m.Value, []byte(`"after":`)) || bytes.Contains(m.Value, []byte(`"before":`)))
}

// isMessages reports whether a file has message lines, in a topic that had rows. Rows can have columns named
// key and value, and message lines an id.
func isMessages(given, known Way, messages []segments.Message, probe Probe) bool {
	rows := given.at("", ".", probe)
	hasKey := known.Key != "" && len(given.at(known.Key, "", probe)) > 0
	if len(rows) == 0 {
		return len(messages) > 0
	}
	var members map[string]jsontext.Value
	_ = json.Unmarshal(jsonscan.MaskNumbers(rows[0].Value), &members, jsontext.AllowDuplicateNames(true))
	hasOthers := slices.ContainsFunc(slices.Collect(maps.Keys(members)), func(name string) bool { return !isMessageMember(name) })
	switch {
	case !hasKey:
		return !hasOthers || slices.ContainsFunc(messages, func(m segments.Message) bool { return m.Key != nil })
	case known.system() == given.system() && known.system() != format.NDJSON && members["id"] == nil:
		return false // the next file of a table
	}
	return !hasOthers && len(messages) > 0 && (messages[0].Key != nil || members["id"] != nil)
}

func isMessageMember(name string) bool {
	name = strings.TrimSuffix(name, "_base64")
	return slices.Contains([]string{"batch", "marker", "low_water_mark"}, name) || segments.Schema(segments.All).HasField(name) ||
		slices.Contains(ndjson.AllFields(), ndjson.Field(name))
}
