package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/order"
	"github.com/ledgerfold/ledgerfold/internal/append/change"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Settings say what a run does. The zero value adds message lines.
type Settings struct {
	Format   format.Settings // of the input
	Source   string          // name under which the lines of the input are counted; empty: only offsets are
	Origin   string          // topic of Pulsar that the ledgers are of, as in persistent://tenant/namespace/name; may be empty
	Log      Log             // of an input with offsets
	Writer   string          // program that writes, kept in segments, as in "ledgerfold 1.2.3"; may be empty
	Observer Observer        // is told what the run does; may be nil

	// MaxMemory is that of the process, in bytes, or 0 for no limit. Segments end early if the topic's are
	// too large for it.
	MaxMemory int64

	// ExpectedBytes is the size of all inputs that the topic is going to get, or 0 if that is unknown. A large topic gets larger
	// segments and table files, and with this it does so from the first one.
	ExpectedBytes int64

	// Grows says that the input of a Source may still be written. A last line that is not complete is
	// no error then, and waits for the next run.
	Grows bool

	// IsBeingWritten, if it is not nil, is asked when an input that Grows ends with a CSV row without a line end, and an
	// event table or a history would keep that row for good. If it returns true, the row waits for the next run. It may block.
	IsBeingWritten func() bool

	// Remember, if it is not nil, is called before messages are committed behind a version, with the
	// spelling of their keys (format.Reader.KeySpelling). What it returns is stored with them. An error ends the run.
	Remember func(ctx context.Context, after *manifest.Manifest, keySpelling string) (manifest.Reading, error)

	// Doubts is for the jobs of this module, which collect the doubts of a whole import. Other programs leave it nil.
	// A run stores the doubts that it finds in any case, and tells the Observer.
	Doubts *doubt.Pending

	// Name is what the reasons of doubts call the input, such as the path of its file. It may be empty.
	Name string

	// Order is for the same jobs, whose inputs share the search for older rows. Other programs leave it nil.
	Order *order.Checker

	// Omit, if it is not nil, is asked for each message of a record whether its contents are left out. The message then keeps
	// its place, without a key and a value. source is Source, or for a file of a snapshot NUL and its index.
	Omit func(ctx context.Context, source string, rec *format.Record, message int) (bool, error)

	// OmitsNone reports whether Omit need not be asked for a batch of records. It is for the jobs of this module. Other programs leave it nil.
	OmitsNone func(ctx context.Context, source string, b *record.ColumnBatch) (bool, error)

	// ResyncOf is for the jobs of this module. It is the version of the topic that a temporary topic stands for. Other programs leave it nil.
	ResyncOf *manifest.Manifest

	// IsSplit and Piece are for the backfills of this module. Other programs leave them zero.
	IsSplit bool
	Piece   cursor.Piece

	// Guards are for the jobs of this module, which notice changed keys and columns. Other programs leave them nil.
	Guards []appender.Guard

	// Outcomes is for the Kafka sources of this module, which can look up how a transaction ends. Other programs leave it nil.
	Outcomes cursor.Outcomes

	// Paths is for the jobs of this module, which count the records that are read in batches. Other programs leave it nil.
	Paths *record.Paths

	// Keys yields the keys that an input which empties a table may delete, and may yield keys that the topic lacks. If it
	// is nil, such an input deletes all keys that have a value.
	Keys func(context.Context) iter.Seq2[[]byte, error]

	// Reject keeps the records that cannot be added, and returns when they are durable. It may get a record
	// again if the run fails. If it is nil, the first such record is an ErrBadRecord.
	Reject     func(context.Context, []segments.Message) error
	MaxRejects int64 // with more the run fails; 1000 when 0

	// Skip, if it is not nil, reports whether a message of Append is left out. It is asked with
	// the version behind which the message would be added, and again with a later version if
	// another ingest was faster. A message that was added before is left out in any case.
	Skip func(ctx context.Context, after *manifest.Manifest, m *segments.Message) (bool, error)
}

// maxSourceBytes is the longest name of a source.
const maxSourceBytes = 512

// Validate reports every setting that is wrong. An unknown format is ErrFormat.
func (s Settings) Validate() error {
	errs := []error{s.Format.Validate()}
	if len(s.Source) > maxSourceBytes || !utf8.ValidString(s.Source) || strings.Contains(s.Source, "\x00") {
		errs = append(errs, fmt.Errorf("source is %q, want at most %d bytes of UTF-8 without NUL", s.Source[:min(len(s.Source), 64)], maxSourceBytes))
	}
	if s.Format.Name != format.PulsarOffload && s.Origin != "" {
		errs = append(errs, fmt.Errorf("origin is %q, and only ledgers of %s have one", s.Origin, format.PulsarOffload))
	}
	return errors.Join(errs...)
}

// State is what a run came to.
type State string

// The states.
const (
	Ingested        State = "ingested"
	AlreadyIngested State = "already_ingested" // the input had nothing new
	Empty           State = "empty"            // the input had no records
)

// Result is what a run has added. If the run failed it is what was added before.
type Result struct {
	State      State
	First      segments.Position // entries; None if nothing was added
	Last       segments.Position
	Messages   int64
	Duplicates int64            // messages that were added before
	Skipped    int64            // messages that Pulsar never shows, or that change no row; the Observer is told each
	Rejected   int64            // records that Settings.Reject has got
	Gaps       int64            // messages before which sequences of their producer are missing
	Ahead      segments.Millis  // the latest publish time, if it is a mistake, see manifest.Manifest.LatestPublish; or 0
	Version    manifest.Version // with the last of it; the newest if nothing was added
	Lines      int64            // of the input that are in the topic, from the first; of offsets, the one after the last
	Lacks      int64            // lines of the source that were added before, and that the input is too short to have
	Waits      bool             // the last line is not complete, see Settings.Grows
}

// The errors of an input. See package format.
var (
	ErrBadInput  = format.ErrBadInput
	ErrBadRecord = format.ErrBadRecord // an ErrBadInput behind which a run with Settings.Reject goes on
	ErrFormat    = format.ErrFormat
)

// ErrRejected is for programs whose run has added an input without the records that it rejected.
var ErrRejected = exit.New(exit.Corrupt, "rejected records",
	"the other records were added. Copy the rejected records to a new file, correct them there, and ingest it; docs/reference/inputs.md shows how. If a record did not fit into the memory, copy it from its source instead and raise the limit; with a sync file, raise the limit, and `compact repair` adds the record unless the topic has fold=all")

// ErrDoubles says what may come of a manifest.ErrUnknown if the input is no named source.
var ErrDoubles = exit.New(exit.Retryable, "running the input again may add them twice, unless its messages have producers and sequences",
	"no data is lost. `reader last-message-id TOPIC` shows what was added; run the rest of the input. If you use {source NAME} the next time, you can run the whole input again")

// Run adds the records of in to the topic, one segment after the other. It recognises a
// compressed input (gzip, zstd) by its first bytes. Its errors, beside those of the store
// and of reading in, are:
//
//   - ErrBadInput, which is a format.Error: what was not committed by then is not added. An
//     input of less than a segment is added whole or not at all.
//   - manifest.ErrConflict: other ingests were faster too often.
//   - manifest.ErrUnknown: the last segment may have been added or not.
//   - manifest.ErrTopicNotFound, ErrFenced: as Commit says.
//
// The same input can be run again after all of them, with the exception that package
// ingest describes.
func Run(ctx context.Context, t *manifest.Topic, in io.Reader, s Settings) (Result, error) {
	if err := s.Validate(); err != nil {
		return Result{}, fmt.Errorf("settings of ingest: %w", err)
	}
	return run(ctx, t, s, s.Format.Unit(), nil, batchOpener(ctx, in, s.withinMemoryOf(t)), nil)
}

// withinMemoryOf returns the settings with the memory limit of a topic's environment.
func (s Settings) withinMemoryOf(t *manifest.Topic) Settings {
	s.Format.Memory = limits.Memory(t.Env().MaxMemory)
	return s
}

// openFunc opens an input for a version of a topic.
type openFunc func(*manifest.Manifest) (*format.Reader, error)

func opener(ctx context.Context, in io.Reader, s Settings) openFunc {
	return func(m *manifest.Manifest) (*format.Reader, error) {
		s.Format.Partial, s.Format.KeysAsWritten = fold.Of(m.Settings).Merges(), s.Format.KeysAsWritten || m.Upgraded
		s.Format.EmptyDeletes, s.Format.AcceptUnsent = m.Settings.EmptyIsTombstone, true
		s.Format.IsForEventTable = s.Format.IsForEventTable || fold.Of(m.Settings).KeepsAll()
		s.Format.IsForEventOrder = m.Settings.EventTimeOrder
		if s.Format.Partial {
			types, err := m.DeclaredTypes(ctx)
			if err != nil {
				return nil, err
			}
			s.Format.BinaryColumns = types.BinaryFields(jsonvalue.BinarySuffix)
		}
		if s.Format.Name == format.KafkaLog {
			s.Format.Screen = cursor.NewScreen(ctx, cursor.Log(s.Log), s.outcomesToScreenBy())
		}
		s.Format.Interrupt = orInterrupt(s.Format.Interrupt, func(int64) error { return ctx.Err() })
		return format.Open(in, s.Format)
	}
}

// batchOpener is opener for a run that takes column batches.
func batchOpener(ctx context.Context, in io.Reader, s Settings) openFunc {
	return func(m *manifest.Manifest) (*format.Reader, error) {
		s.Format.Batching = batchingFor(m, new(s.options(s.Format.Unit(), new(cursor.Stream))))
		return opener(ctx, in, s)(m)
	}
}

// batchingFor returns which batches a run behind a version admits.
func batchingFor(m *manifest.Manifest, o *appender.Options) rows.Batching {
	most := appender.BatchBytes(m.Settings, o)
	if most == 0 {
		return rows.Batching{}
	}
	return rows.Batching{Setting: m.Settings.BatchBytes, MostBytes: most, SkipsJSON: m.ColumnChecksums != ""}
}

// orInterrupt combines two values of format.Settings.Interrupt. The first may be nil.
func orInterrupt(first, second func(int64) error) func(int64) error {
	if first == nil {
		return second
	}
	return func(decompressed int64) error { return cmp.Or(first(decompressed), second(decompressed)) }
}

// Append adds messages of a program to the topic, as Run adds those of an input, and with
// the same errors. Their Position and BatchSize do not matter: each becomes an entry. Kind only
// tells that an empty value is a tombstone.
// A message without PublishTime gets the time of the call. Of the settings only Source,
// Writer, Observer and Skip have a meaning. Messages of transactions are ErrBadInput, because
// only an input can end a transaction. A delete and a value of the same key right after it are
// committed together.
func Append(ctx context.Context, t *manifest.Topic, messages iter.Seq[segments.Message], s Settings) (Result, error) {
	s.Format = format.Settings{}
	if err := s.Validate(); err != nil {
		return Result{}, fmt.Errorf("settings of append: %w", err)
	}
	return run(ctx, t, s, format.Messages, nil, func(*manifest.Manifest) (*format.Reader, error) {
		return format.Of(messages), nil
	}, nil)
}

// run adds one input. search and closing may be nil.
func run(ctx context.Context, t *manifest.Topic, s Settings, unit format.Unit, search *cursor.Search, open openFunc, closing closingFunc) (Result, error) {
	stream := s.stream(unit, search, open)
	defer stream.Close()
	o := s.options(unit, stream)
	if o.Remember == nil {
		o.Remember = rememberByHand
	}
	if closing != nil {
		o.Closing = func(ctx context.Context, r appender.Result) []manifest.Source {
			return closing(ctx, []Result{resultOf(r, stream, nil)})
		}
	}
	added, err := appender.Run(ctx, t, stream, o)
	result := resultOf(added, stream, err)
	advice := ErrDoubles
	switch {
	case stream.HasPositions():
		advice = errRunAgain
	case stream.IsRepeatable():
		advice = errors.New("running the input again as the same source settles it")
	}
	err = withAdvice(err, advice)
	if err != nil && result.State == Ingested {
		records := unit.Range(1, result.Lines)
		if unit == format.Entries {
			records = "entries through " + result.Last.String()
		}
		err = fmt.Errorf("%w (%s were added before, with %d messages)", err, records, result.Messages)
	}
	return result, err
}

// rememberByHand is the appender.Options.Remember of a program. A sync has its own, so these messages are not of a sync.
func rememberByHand(context.Context, *manifest.Manifest) (manifest.Reading, error) {
	return manifest.Reading{IsByHand: true}, nil // asking whether a sync fills the topic would cost each append a request
}

var errRunAgain = errors.New("running the input again settles it")

// withAdvice adds what to do to the error of a commit whose outcome is unknown.
func withAdvice(err, advice error) error {
	if unknown, ok := errors.AsType[*appender.UnknownError](err); ok {
		return fmt.Errorf("%s may have been added or not; %w: %w", unknown.Records, advice, unknown.Err)
	}
	return err
}

func (s Settings) stream(unit format.Unit, search *cursor.Search, open openFunc) *cursor.Stream {
	return cursor.NewStream(cursor.Settings{
		Format: s.Format, Unit: unit, Source: s.Source, Origin: s.Origin, Log: cursor.Log(s.Log), Grows: s.Grows, Search: search,
		IsBeingWritten: s.IsBeingWritten, ResyncOf: s.ResyncOf, Piece: s.Piece, Outcomes: s.Outcomes,
	}, open)
}

// decoder is what Settings need to know of an input under way.
type decoder interface {
	Bytes() int64
	KeySpelling() string
}

// options returns the part of the settings that the appender needs.
func (s Settings) options(unit format.Unit, in decoder) appender.Options {
	o := appender.Options{
		Unit: unit, Writer: s.Writer, MaxMemory: s.MaxMemory, Events: eventsOf(s, in.Bytes),
		Keys: s.Keys, Reject: s.Reject, MaxRejects: s.MaxRejects, Doubts: s.Doubts, Name: s.Name, Stage: change.NewStage(s.Order, s.MaxMemory),
	}
	o.Guards, o.IsSplit, o.ExpectedBytes, o.Paths = s.Guards, s.IsSplit, s.ExpectedBytes, s.Paths
	o.IsOfSource = unit != format.Messages
	if unit == format.Messages {
		o.Skip = s.Skip
	}
	if s.Omit != nil {
		o.Omit = func(ctx context.Context, rec *format.Record, message int) (bool, error) {
			return s.Omit(ctx, s.Source, rec, message)
		}
	}
	if s.OmitsNone != nil {
		o.OmitsNone = func(ctx context.Context, b *record.ColumnBatch) (bool, error) { return s.OmitsNone(ctx, s.Source, b) }
	}
	if s.Remember != nil {
		o.Remember = func(ctx context.Context, after *manifest.Manifest) (manifest.Reading, error) {
			return s.Remember(ctx, after, in.KeySpelling())
		}
	}
	return o
}

// resultOf returns the result of a run that has ended with err. stream may be nil.
func resultOf(added appender.Result, stream *cursor.Stream, err error) Result {
	r := Result{
		State: AlreadyIngested, First: added.First, Last: added.Last, Messages: added.Messages, Duplicates: added.Duplicates,
		Skipped: added.Skipped, Rejected: added.Rejected, Gaps: added.Gaps, Ahead: added.Ahead, Version: added.Version, Lines: added.Lines,
	}
	if stream != nil {
		r.Waits, r.Lacks = stream.Waits(), stream.Lacks()
	}
	switch {
	case added.HasRows():
		r.State = Ingested
	case stream != nil && err == nil && added.Records == 0:
		r.State = Empty
	}
	return r
}

// outcomesToScreenBy returns nil for a plain copy of a partition. Nothing interprets its records, so it keeps the aborted ones for
// readers that ask for them.
func (s *Settings) outcomesToScreenBy() cursor.Outcomes {
	f := &s.Format
	if f.Schemas == nil && f.Key == "" && f.Value == "" && f.EventTime == "" && len(f.DeleteWhen) == 0 && len(f.Drop) == 0 {
		return nil
	}
	return s.Outcomes
}
