package scan

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// Option is an argument of Topic.Scan. Options that contradict each other are an error.
type Option func(*settings)

type settings struct {
	fields           *shape
	optional         []string
	view             *readerlib.View
	version          readerlib.Version
	after            Position
	hasAfter         bool
	cursor           Cursor
	through          *Position
	published, event readerlib.Period
	isUnpinned       bool

	given []string // see once
	err   error
}

// once returns an option that sets something which a scan can have only one of.
func once(what string, set Option) Option {
	return func(o *settings) {
		if slices.Contains(o.given, what) {
			o.err = fmt.Errorf("two options set %s", what)
		}
		o.given = append(o.given, what)
		set(o)
	}
}

// Type is the type of a column. Package columns has more, such as timestamps that are stored as numbers.
type Type = columns.Type

// The types, with the Arrow arrays that batches have for them.
const (
	Long      = columns.Long      // *array.Int64
	Double    = columns.Double    // *array.Float64
	Boolean   = columns.Boolean   // *array.Boolean
	String    = columns.String    // *array.String; numbers, lists and objects are JSON text
	Binary    = columns.Binary    // *array.Binary
	Date      = columns.Date      // *array.Date32
	Timestamp = columns.Timestamp // *array.Timestamp, in microseconds and UTC
)

const invalidType Type = -1

// Decimal returns the type of an *array.Decimal128 with 1 to 38 digits, of which scale are after the point.
func Decimal(digits, scale int) Type {
	if digits < 1 || digits > columns.MaxDigits || scale < 0 || scale > digits {
		return invalidType
	}
	return columns.Decimal(digits, scale)
}

// Column adds a column of a given type to the batches. They have the columns in the order of the options, and without
// such options all columns of the topic's table.
func Column(name string, t Type) Option {
	return func(o *settings) {
		if !isChoosable(t) {
			o.err = fmt.Errorf("column %q has no valid type; a decimal has 1 to %d digits, and Columns finds nested types", name, columns.MaxDigits)
		}
		o.choose(&field{Choice: columns.Choice{Name: name, Type: t}})
	}
}

func isChoosable(t Type) bool {
	return columns.None <= t && t < columns.Nested || Decimal(1, 0) <= t && t <= Decimal(columns.MaxDigits, columns.MaxDigits)
}

// Columns adds columns with the types that the topic's table has, widened to hold all values of the scan. To find an inferred type,
// the scan reads its column one more time.
//
// Beside fields, there are _key, _event_time, _publish_time, _ledger, _entry and _batch_index, and _op for logs and event tables.
// With _rest, a value that does not fit goes there instead of being an error, and whole rows are read.
func Columns(names ...string) Option {
	return func(o *settings) {
		for _, name := range names {
			Column(name, columns.None)(o)
		}
	}
}

// ColumnsOf adds the columns that Structs reads for T. Structs does not need this option. It lets the program that makes splits
// check the fields before any worker starts, and spares it finding the types of all other columns.
func ColumnsOf[T any]() Option {
	return func(o *settings) {
		row, err := rowShape(reflect.TypeFor[T]())
		if err != nil {
			o.err = err
			return
		}
		for _, f := range row.fields {
			o.choose(f)
		}
	}
}

func (o *settings) choose(f *field) {
	if o.fields == nil {
		o.fields = &shape{kind: reflect.Struct}
	}
	if o.fields.named(f.Name) != nil {
		o.err = fmt.Errorf("column %q is chosen twice", f.Name)
	}
	o.fields.fields = append(o.fields.fields, f)
}

// Optional allows chosen columns that no message has yet, or any more. They are null instead of being ErrUnknownField.
func Optional(names ...string) Option {
	return func(o *settings) { o.optional = append(o.optional, names...) }
}

// Latest reads the current value of each key, under the fold and order of the topic. Deleted keys and messages without a key are left
// out. It is the default, except with fold=all, where the default is all events.
func Latest() Option { return withView(readerlib.Latest) }

// Log reads each committed message that the log retains, as it was written. A delete is a row without fields whose _op is "delete".
func Log() Option { return withView(readerlib.Raw) }

func withView(v readerlib.View) Option { return once("the view", func(o *settings) { o.view = &v }) }

// AsOf reads the topic as it was at a time. If gc has deleted that version, it is replayed from the log. If the result would not be
// exact, the error is ErrUnknownState.
func AsOf(t time.Time) Option { return withVersion(readerlib.AsOf(t)) }

// AtVersion is AsOf for the number of a version, such as that of Scan.Version.
func AtVersion(n manifest.Version) Option { return withVersion(readerlib.Recalled(n)) }

// AtTag reads the version that has a tag.
func AtTag(tag string) Option { return withVersion(readerlib.Tagged(tag)) }

func withVersion(v readerlib.Version) Option {
	return once("the version", func(o *settings) { o.version = v })
}

// Resume keeps the rows that were added since the scan with a Scan.Cursor. The empty cursor keeps all. If the topic was replaced
// since, the error is ErrStaleCursor, and if a scan of the log would miss trimmed messages, it is ErrTrimmed. The latest view has only
// the keys that have a value, so a job that must see deletes needs Log.
func Resume(c Cursor) Option { return once("the first position", func(o *settings) { o.cursor = c }) }

// After keeps the rows after a position. It has the errors of Resume, but notices a replaced topic only while that ends before
// the position. So incremental jobs should use Resume.
func After(p Position) Option {
	return once("the first position", func(o *settings) { o.after, o.hasAfter = wholeEntry(p), true })
}

// Through keeps the rows up to and including a position. Like each upper bound, it is refused for the latest view: use AsOf.
func Through(p Position) Option {
	return once("the last position", func(o *settings) { o.through = new(wholeEntry(p)) })
}

// wholeEntry lets a position without a batch index stand for all messages of its entry. So Through(p) and After(p) are complements.
func wholeEntry(p Position) Position {
	if p.Batch < 0 && !p.IsNone() {
		return p.EndOfEntry()
	}
	return p
}

// PublishTimes keeps the rows that were published at since or later, and before until. A zero time is no limit.
func PublishTimes(since, until time.Time) Option {
	return once("the publish times", func(o *settings) { o.published = readerlib.Period{Since: since, Until: until} })
}

// EventTimes is PublishTimes for event times. With any limit, rows without an event time are left out.
func EventTimes(since, until time.Time) Option {
	return once("the event times", func(o *settings) { o.event = readerlib.Period{Since: since, Until: until} })
}

// Unpinned makes Scan.Splits write nothing to the store, for programs that may only read. The splits then work for as long as gc keeps
// their version, which is a day by default, or the log can replay it.
func Unpinned() Option { return func(o *settings) { o.isUnpinned = true } }

// check returns what is wrong with the options, and marks the optional columns.
func (o *settings) check() error {
	if o.err != nil {
		return o.err
	}
	for _, name := range o.optional {
		if o.fields == nil || o.fields.named(name) == nil {
			return fmt.Errorf("optional column %q is not among the chosen columns", name)
		}
		o.fields.named(name).isOptional = true
	}
	isReversed := func(p readerlib.Period) bool { return !p.Until.IsZero() && p.Until.Before(p.Since) }
	if isReversed(o.published) || isReversed(o.event) || o.through != nil && o.through.Before(o.after) {
		return readerlib.ErrBadRange
	}
	return nil
}
