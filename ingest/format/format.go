// Package format reads the formats of inputs. Each format is one file, and makes of
// its bytes the same records: messages, batches of them, and ends of transactions.
// What becomes of a record is for package ingest. docs/reference/inputs.md is for users.
package format

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Where to find it in this package:
//
//   - Change events in Parquet and Arrow: eventrows.go.
//   - Interpreting Debezium events, including unsent columns and changed keys: debezium.go.
//   - How change events and Avro are decoded on several cores: decoding.go.
//   - Whether an empty payload from Pulsar deletes its key: pulsarempty.go.

// The names of the formats.
const (
	NDJSON   = "ndjson"    // message lines, which package ndjson describes
	Kcat     = "kcat"      // what kcat -J prints
	Rpk      = "rpk"       // what rpk topic consume prints
	KafkaLog = "kafka-log" // a segment of a partition, a file of a broker
	Debezium = "debezium"  // change events of databases
	Arrow    = "arrow"     // an Arrow IPC file or stream
	CSV      = "csv"       // a table as text, whose first line names the columns
	Parquet  = "parquet"   // a Parquet file, or the lines that parquet.Rows of package segments makes of it

	Pulsar        = "pulsar"         // what pulsar-client consume and read print
	PulsarOffload = "pulsar-offload" // ledgers that Pulsar has put into a bucket
)

// format makes records of an input. What Next puts into rec is valid until the next
// call. After the last record it returns io.EOF. Errors are an Error if the input is
// wrong, or those of reading it. After an ErrBadRecord, rec has the place of the record and what
// could be read of it, and Next can be called again.
type format interface {
	Next(rec *Record) error
}

var formats = map[string]struct {
	unit Unit
	open func(in *bufio.Reader, s *Settings) format // see also openRows
}{
	NDJSON:        {Lines, nil},
	Kcat:          {Offsets, newKcat},
	Rpk:           {Offsets, newRpk},
	KafkaLog:      {Offsets, newKafkaLog},
	Debezium:      {Lines, nil},
	Arrow:         {Rows, newArrow},
	CSV:           {Lines, nil},
	Parquet:       {Rows, nil},
	Pulsar:        {Messages, newPulsarText},
	PulsarOffload: {Entries, newPulsarLedger},
}

// Names lists the formats.
func Names() []string { return slices.Sorted(maps.Keys(formats)) }

// Settings say how an input is read. The zero value reads message lines.
type Settings struct {
	Name string // of the format; NDJSON when empty

	Partition segments.Null[int32] // of Kcat, Rpk and Pulsar: the one to take, if there are several
	Null      string               // of Pulsar: what a printed null is, "delete" or "text"

	Ledgers         []int64 // of PulsarOffload: those in the input, in order, if it does not say
	AllowIncomplete bool    // accept that offsets, the end of a ledger or chunks of a message are missing; other formats ignore it

	// Value says what the values of the messages are, if they are not taken as they are: Debezium for
	// its change events. The format Debezium has no others. Otherwise it can be the path of the value
	// in a row, as in ".payload", or "." for the whole row.
	//
	// A row is a line or row of a file. Of Kafka and Pulsar, and with Schemas, it is the value of a message.
	Value string

	// Key is the path of the key in a line or a row: "id" or ".id", ".customer.id", or several as in
	// "region,id". EventTime is that of the event time. If one of them or Value is a path, and Value is missing,
	// the whole line is the value.
	Key       string
	EventTime string // of Debezium: a column of the row, in place of the time of its event

	// KeySpelling is what Reader.KeySpelling has returned for an earlier input of the topic. Keys of rows
	// and of change events are then written as those of that input. Empty: as the first key of this one.
	KeySpelling string

	// TimeFormat says how event times are written, if they have several meanings: "day-first", "month-first",
	// "excel", "s", "ms", "us", "ns", or a pattern of strptime, as in "%d/%m/%y %H:%M".
	TimeFormat string

	// IsFullLoad says that the input is the copy of a table that precedes its changes, as a LOAD file of AWS DMS is. Its
	// messages get no event time, so every change wins over them.
	IsFullLoad bool

	// IsChangeFile says that the input is a file of changes from AWS DMS. A row with the operation D that meets no condition of
	// DeleteWhen is then Unsure, and a row whose key differs from its before image in the columns BI_NAME also deletes that key.
	IsChangeFile bool

	// IsReplay says that the topic has had these changes before, so their event times may go back.
	IsReplay bool

	// DeleteWhen has conditions as "Op=D", or "deleted_at!=" for a column that is not null. A row that meets one of them
	// deletes its key.
	DeleteWhen []string

	// Drop has the paths of columns that are removed from values, their types and rejects.
	Drop []string

	// Findings is shared by the inputs of a topic, and may be nil. Whoever sets it checks that each name of Drop was found.
	// Without it, such a name is an error at the end of the input, and each input must show anew that the keys of its
	// records are those of its rows, before a null value with a plain key deletes by Key.
	Findings *mapping.Findings

	// Constants are columns that each row gets, unless it has them.
	Constants []Constant

	// Of CSV. What is missing is found in the file. Other formats ignore them.
	Columns    []string // names for a file without a header
	HeaderLine int      // number of the line with the header, from 1
	Delimiter  string   // one ASCII character

	// MayBeNarrow is for change files without a header, whose first column has I, U or D. It is told how many of Columns the
	// first row has, and reports whether the file may lack the others, because it was written before they were added. Nil: no.
	MayBeNarrow func(columns int) bool

	NullText    []string // of CSV: cells without quotes that are null, as \N
	DecimalMark string   // of CSV: "comma" makes 1234.50 of 1.234,50; "point" leaves all cells as they are, as does none

	// MayHaveDecimalPoints says that DecimalMark is that of earlier files, so a file that contradicts it is refused.
	MayHaveDecimalPoints bool

	Encoding  string // of CSV and NDJSON, as "windows-1250"; found in the file when empty
	MayBeUTF8 bool   // Encoding is that of earlier files, so a text that looks like UTF-8 is refused

	// Warn is told what was assumed about the input, such as its encoding. It may be nil.
	Warn func(text string)

	// Doubt is told why the records may leave the topic different from its source, before the record that causes it is
	// returned. An import stores the reason, so it has no key and no value. It may be called from any goroutine. If it
	// is nil, Warn gets the reason.
	Doubt func(kind manifest.DoubtKind, reason string)

	NeedsKeys  bool // the messages are for a table, so a record with a value and no key is Unsure
	IsSnapshot bool // the input has the whole state, so it deletes keys in another spelling. Package ingest sets it

	// IsForEventTable says that the topic has fold=all; package ingest sets it. A message line with an unknown member is then
	// a bad record, since it is probably a row, and empty rows of CSV are left out as they are with a key.
	IsForEventTable bool

	// Interrupt is called every few records, and each time that more of the input is read or decompressed. An error
	// ends the reading. A few bytes can stand for hours of blank lines, during which Next would not return.
	// decompressed is how many bytes gzip or zstd have yielded so far. Interrupt may be called from several
	// goroutines, must go on failing once it has failed, and may be nil.
	Interrupt func(decompressed int64) error

	// Schemas decodes values in Avro or Protobuf, which become JSON. Nil: there are none.
	Schemas *schema.Decoder

	// BytesByContent is for a topic whose older rows name a field of bytes by its content: see schema.Style.
	// EarlierKeys returns some keys of the topic, and may be nil: see schema.Reader.
	BytesByContent bool
	EarlierKeys    func() ([][]byte, error)

	// EmptyDeletes leaves the empty value of a key undecoded. Package ingest sets it for topics in which that deletes.
	EmptyDeletes bool

	// KeysAsWritten keeps the keys of change events as the input has them, but for blanks and the schema around
	// them, and the columns of Key in their order. Topics of release 0.1.0 have such keys.
	KeysAsWritten bool

	// PassesOtherKeys is for a caller that checks the keys of change events itself. Without it, an event is refused if its key
	// has other columns than the rows of a file in KeySpelling.
	PassesOtherKeys bool

	// NoNullKeys refuses a change event without a key of its own if a column of Key is null, as rows of files are refused.
	NoNullKeys bool

	Unwrapped   bool   // of Debezium: values are rows, which a transform took out of their events
	Unavailable string // of Debezium: its setting unavailable.value.placeholder, if it is not the default

	// AcceptUnsent accepts events of Debezium that lack the columns that the database has not sent. Their rows
	// have no such columns; see Record.Omissions. Package ingest sets it, and fills the columns in.
	AcceptUnsent bool

	// Partial is for topics in which the fields that a value lacks keep their older values. It implies AcceptUnsent.
	// Package ingest sets it.
	Partial bool

	// IsForEventOrder says that the topic has order=event_time. Every change event then gets a segments.ChangeID. Package ingest sets it.
	IsForEventOrder bool

	// BinaryColumns are those that earlier inputs of such a topic have declared as bytes. Package ingest sets it.
	BinaryColumns []string

	// Batching lets Reader.PeekBatch return the rows of a file as column batches. Package ingest sets it.
	Batching rows.Batching

	// Screen keeps records of KafkaLog from all decoding. It may be nil. Package ingest sets it.
	Screen record.Screen

	// Memory makes a reader skip a row that cannot fit, as a bad record, before it has read all of it. Package ingest sets it.
	Memory limits.Memory

	MaxLineBytes    int64 // longest line, or batch of a Kafka log; 256 MiB when 0, at most 2 GiB
	MaxInflateBytes int64 // of a batch that is compressed inside the format; 512 MiB when 0
}

// Constant is a column with one value for a whole input, as a folder named region=eu gives it.
type Constant struct {
	Name, Value string
	IsNull      bool
}

// What a printed null of Pulsar can be.
const (
	nullDeletes = "delete"
	nullIsText  = "text"
)

// ErrFormat says that there is no such format.
var ErrFormat = exit.RootCause(exit.Usage, "unknown format", "")

// Validate reports every setting that is wrong.
func (s Settings) Validate() error {
	errs := []error{s.validateRows()}
	refuse := func(wrong bool, text string, args ...any) {
		if wrong {
			errs = append(errs, fmt.Errorf(text, args...))
		}
	}
	name := s.withDefaults().Name
	_, known := formats[name]
	refuse(!known, "%w %q (want one of %s)", ErrFormat, name, strings.Join(Names(), ", "))
	refuse(s.Partition.Valid && name != Kcat && name != Rpk && name != Pulsar, "format %s has no partitions to choose from", name)
	refuse(s.Partition.V < 0, "partition is %d, want 0 or more", s.Partition.V)
	refuse(!s.HasEvents() && (s.Unwrapped || s.Unavailable != ""),
		"unwrapped rows and unavailable values are those of change events; set the format or the value to %s", Debezium)
	refuse(s.Schemas != nil && (name == CSV || name == Debezium), "format %s is text, and has no values in Avro or Protobuf", name)
	err := mapping.CheckDrop(s.Drop, s.rules())
	refuse(err != nil, "%w", err)
	_, err = mapping.ParseKey(s.Key)
	refuse(err != nil, "%w", err)
	_, err = mapping.ParsePath(cmp.Or(s.EventTime, "."))
	refuse(err != nil || s.EventTime == ".", "event time: %q is no path, want one as in .updated_at", s.EventTime)
	_, err = mapping.ParsePath(cmp.Or(s.Value, "."))
	refuse(err != nil, "value: %w", err)
	_, err = keyspell.Parse(s.KeySpelling)
	refuse(err != nil, "%w", err)
	_, err = parseWord(s.Unavailable)
	refuse(err != nil, "%w", err)
	refuse(s.Null != "" && name != Pulsar, "format %s prints no null", name)
	refuse(s.Null != "" && s.Null != nullDeletes && s.Null != nullIsText, "null is %q, want %s or %s", s.Null, nullDeletes, nullIsText)
	refuse(name != PulsarOffload && len(s.Ledgers) > 0, "format %s has no ledgers", name)
	refuse(slices.ContainsFunc(s.Ledgers, func(n int64) bool { return n < 0 }), "ledgers are %d, want 0 or more", s.Ledgers)
	refuse(s.MaxLineBytes < 0 || s.MaxLineBytes > math.MaxInt32, "the longest line is %d bytes, want at most %d", s.MaxLineBytes, math.MaxInt32)
	refuse(s.MaxInflateBytes < 0 || s.MaxInflateBytes > math.MaxInt32, "the largest batch is %d bytes, want at most %d", s.MaxInflateBytes, math.MaxInt32)
	return errors.Join(errs...)
}

// HasEvents reports whether the values are change events.
func (s Settings) HasEvents() bool { return s.Name == Debezium || s.Value == Debezium }

func (s Settings) isPulsar() bool { return s.Name == Pulsar || s.Name == PulsarOffload }

// hasMessages reports whether the input has messages with keys of their own, whatever the paths say. Other inputs
// have rows if there are paths.
func (s Settings) hasMessages() bool {
	return s.HasEvents() || s.Schemas != nil || s.Unit() != Lines && s.Unit() != Rows
}

// hasPaths reports whether paths say where a row of a file has its key, value and event time.
func (s Settings) hasPaths() bool {
	return !s.hasMessages() && (s.Key != "" || s.Value != "" || s.EventTime != "")
}

// mapsValues reports whether paths or conditions apply to the values of messages.
func (s Settings) mapsValues() bool {
	return s.hasMessages() && (s.EventTime != "" || len(s.DeleteWhen) > 0 || !s.HasEvents() && (s.Key != "" || s.Value != ""))
}

func (s Settings) withDefaults() Settings {
	if s.Name == "" {
		s.Name = NDJSON
	}
	if s.MaxLineBytes == 0 {
		s.MaxLineBytes = limits.LineBytes
	}
	if s.MaxInflateBytes == 0 {
		s.MaxInflateBytes = limits.BatchBytes
	}
	if s.Warn == nil {
		s.Warn = func(string) {}
	}
	if s.Doubt == nil {
		warn := s.Warn
		s.Doubt = func(_ manifest.DoubtKind, reason string) { warn(reason) }
	}
	return s
}

// Reader reads the records of an input. Next sets its argument to the next record, which is valid until the next
// call. After the last one it returns io.EOF.
type Reader struct {
	format
	in          *source
	close       func()
	speller     keyspell.Speller
	batches     batches
	cheapestSum record.SumKind
}

// Open begins to read an input, which may be compressed. Settings must be valid. An input that is a
// regular file, or has ReadAt and Size, is decoded on several cores, and as Parquet needs no temporary copy.
func Open(in io.Reader, s Settings) (*Reader, error) {
	r := &Reader{in: &source{r: in, interrupt: s.Interrupt}}
	r.speller.Spelling, _ = keyspell.Parse(s.KeySpelling)
	text, stop, err := decompress(r.in)
	if err != nil {
		return nil, readError("line 1", err)
	}
	s = s.withDefaults()
	if sectionOf(in) == nil { // rows that have come through a pipe do not wait for a batch to fill
		s.Batching, r.batches.refusal = rows.Batching{}, record.FromPipe
	}
	r.batches.batching = s.Batching
	pieces, _ := in.(piecewise)
	switch r.close = stop; {
	case len(s.DeleteWhen) > 0 && s.Key == "" && !s.hasMessages():
		err = &Error{Place: "input", Err: option.Errorf("{delete-when} is for rows with a {key}; message lines have deletes of their own")}
	case pieces != nil:
		r.format = pieces.open(&s)
	case s.hasRows():
		r.format, err = r.openRows(text, &s)
	default:
		if err = foreign(text, s.Name); err == nil {
			r.format = formats[s.Name].open(text, &s)
		}
	}
	if err != nil {
		r.Close()
		return nil, cmp.Or(r.in.interrupted(), err)
	}
	r.addLayers(in, &s)
	return r, nil
}

// piecewise is an input that its caller hands to a Reader piece by piece.
type piecewise interface{ open(*Settings) format }

// addLayers puts the decodings and mappings over the format. No layer knows which format brings its records.
func (r *Reader) addLayers(in io.Reader, s *Settings) {
	_, isPiecewise := in.(piecewise)
	_, namesSchemas := in.(*PulsarEntries)
	checksDropAtEnd := s.Findings == nil && !isPiecewise
	if s.Findings == nil {
		s.Findings = new(mapping.Findings)
	}
	if s.isPulsar() && s.Schemas == nil && !s.EmptyDeletes {
		r.addLayer(newEmptyPayloads(r.format, s))
	}
	decodes := s.HasEvents() || s.Schemas != nil
	if decodes {
		decoded := newDecoding(r.format, in, s)
		r.onClose(decoded.close)
		r.format, r.batches.source = decoded, nil
		if fetched := decoded.pieces; fetched != nil && !s.mapsValues() && len(s.Drop) == 0 && !s.IsFullLoad {
			fetched.settings, fetched.in, fetched.voucher = s, r.in, &voucher{decoded, &r.speller}
		}
		if lines, ok := decoded.ahead.in.(*eventLines); ok && lines.pauses && !s.KeysAsWritten {
			r.batches.source = &eventBatches{decoding: decoded, lines: lines}
		}
	}
	if (decodes || namesSchemas) && (s.HasEvents() || s.Key == "") { // else the keys of the messages are replaced
		r.addLayer(&eventKeys{format: r.format, unit: s.Unit(), speller: &r.speller, passesOthers: s.PassesOtherKeys, keys: []byte{}})
	}
	if s.mapsValues() {
		values := newMapped(r.format, s, &r.speller)
		r.onClose(values.close)
		r.addLayer(values)
	}
	if s.Name == CSV && s.hasPaths() {
		switch s.DecimalMark {
		case decimalComma:
			r.addLayer(newDecimalCommas(r.format, s))
		case "":
			r.addLayer(&doubtfulPoints{format: r.format, findings: s.Findings, warn: s.Warn, doubt: s.doubtInput})
		}
	}
	if len(s.Drop) > 0 {
		r.addLayer(newDropping(r.format, s, checksDropAtEnd))
	}
	if s.HasEvents() || len(s.DeleteWhen) > 0 || s.mapsValues() {
		r.addLayer(changeStream{r.format})
	}
	if s.IsFullLoad {
		r.addLayer(&fullLoad{format: r.format})
	}
	if fetched, ok := r.format.(fetchedFormat); ok {
		fetched.settings, fetched.in = s, r.in
	}
	r.addLastLayers(s)
}

// addLastLayers adds the layers that keep nothing from one record to the next.
func (r *Reader) addLastLayers(s *Settings) {
	if s.NeedsKeys && s.Key == "" {
		r.addLayer(needingKeys{r.format})
	}
	if s.Schemas == nil && s.Unit() == Offsets && !s.HasEvents() { // as events, they are bad records
		r.addLayer(&framedValues{format: r.format, warn: s.Warn})
	}
	r.addLayer(&interruptible{format: r.format, in: r.in, timing: s.timing()})
}

// needingKeys is a format whose messages are lost to a table if they have no key.
type needingKeys struct{ format }

func (n needingKeys) Next(rec *Record) error {
	err := n.format.Next(rec)
	for i := range rec.Messages {
		if m := &rec.Messages[i]; m.Key == nil && m.Value != nil {
			rec.Unsure = "a record has no key, so the table has no row for it. If that is an exception, send it again with a key, and acknowledge the doubt. " +
				"If no record has one, the source needs the option key, or `set: {publish: false}` if you want no table"
		}
	}
	return err
}

func (needingKeys) step() mapping.Step {
	return func(d *mapping.Draft) record.Reason {
		if d.Keys == nil {
			return record.OddKey
		}
		return ""
	}
}

func (needingKeys) describe(*record.ColumnBatch) {}

// changeStream is a format whose records are changes of rows.
type changeStream struct{ format }

func (c changeStream) Next(rec *Record) error {
	err := c.format.Next(rec)
	rec.IsChange = true
	return err
}

func (changeStream) step() mapping.Step             { return nil }
func (changeStream) describe(b *record.ColumnBatch) { b.IsChange = true }

// interruptible is a format that ends when its input is interrupted. As the outermost layer, it also sets Record.Timing.
type interruptible struct {
	format
	in        *source
	timing    Timing
	unchecked int // records that may still be read before the next check
}

// checkEvery is how many records share a check for an interruption.
const checkEvery = 32

func (r *interruptible) Next(rec *Record) error {
	if r.unchecked == 0 {
		if err := r.in.interrupted(); err != nil {
			*rec = Record{}
			return err
		}
		r.unchecked = checkEvery
	}
	r.unchecked--
	err := r.format.Next(rec)
	rec.Timing = r.timing
	if record.NotesOf(rec).IsTimeCut {
		rec.Timing = TimingUnchecked
	}
	if err == nil || err == io.EOF {
		return err
	}
	// A decoder may take an interrupted read for damage, or for a file that is cut off.
	return cmp.Or(r.in.interrupted(), err)
}

func (*interruptible) step() mapping.Step               { return nil }
func (r *interruptible) describe(b *record.ColumnBatch) { b.Timing = r.timing }

// Bytes is how much of the input was read, as it comes.
func (r *Reader) Bytes() int64 { return r.in.bytes.Load() }

// KeySpelling returns how the keys of rows and change events are written, for Settings.KeySpelling of the
// next input. It is empty until that is known. It also notes whether a key was changed for it.
func (r *Reader) KeySpelling() string { return r.speller.String() }

// Close frees what the reader holds. It does not close the input.
func (r *Reader) Close() { r.close() }

// ErrCutOff is an ErrBadInput of a text that ends within its last record, as a file that is still
// written does. All records before it were read. Of CSV it is an ErrBadRecord, too.
var ErrCutOff = errors.New("the input is cut off")

// cutOff makes an error an ErrCutOff, and keeps its text.
type cutOff struct{ error }

func (c cutOff) Unwrap() []error { return []error{c.error, ErrCutOff} }

// Unit is that of the format.
func (s Settings) Unit() Unit { return formats[s.withDefaults().Name].unit }
