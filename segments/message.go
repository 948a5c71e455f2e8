package segments

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
)

// Kind tells what a row is.
type Kind uint8

// The kinds of rows, as stored.
const (
	KindMessage   Kind = 0 // a message with a value, or with a null value and no key
	KindTombstone Kind = 1 // a message that deletes its key
	KindCommit    Kind = 2 // marker: its transaction is committed
	KindAbort     Kind = 3 // marker: its transaction is aborted
)

// IsMarker reports whether rows of this kind end a transaction. Markers are
// never shown to a user.
func (k Kind) IsMarker() bool { return k == KindCommit || k == KindAbort }

// Null is a value that may be missing. The zero value is missing.
type Null[T any] struct {
	V     T
	Valid bool
}

// MarshalJSON gives null for a missing value.
func (n Null[T]) MarshalJSON() ([]byte, error) {
	if !n.Valid {
		return []byte("null"), nil
	}
	return json.Marshal(n.V)
}

// UnmarshalJSON reads null as a missing value.
func (n *Null[T]) UnmarshalJSON(b []byte) error {
	*n = Null[T]{}
	if string(b) == "null" {
		return nil
	}
	n.Valid = true
	return json.Unmarshal(b, &n.V)
}

// Some is a value that is there.
func Some[T any](v T) Null[T] { return Null[T]{V: v, Valid: true} }

// Millis is a moment, in milliseconds since 1970 UTC.
type Millis int64

// MillisOf is the millisecond that holds t.
func MillisOf(t time.Time) Millis { return Millis(t.UnixMilli()) }

// Time is m as a time in UTC.
func (m Millis) Time() time.Time { return time.UnixMilli(int64(m)).UTC() }

// String prints m as RFC 3339 in UTC with three decimals. Years can have more digits, or a sign: some
// producers send microseconds.
func (m Millis) String() string { return m.Time().Format("2006-01-02T15:04:05.000Z07:00") }

// ParseMillis reads what String prints, and all times of RFC 3339. It cuts what is finer than a
// millisecond.
func ParseMillis(text []byte) (Millis, error) {
	t, err := ParseInstant(text)
	return t.Millis, err
}

// parseRFC3339 also reads years that have a sign, or more than four digits.
func parseRFC3339(text []byte) (time.Time, error) {
	var t time.Time
	if err := t.UnmarshalText(text); err == nil {
		return t, nil
	}
	wrong := fmt.Errorf("%.64q is not a time (want RFC 3339, as 2026-01-02T03:04:05.678Z)", text)
	end := 1 + bytes.IndexByte(text[min(1, len(text)):], '-')
	year, err := strconv.Atoi(string(text[:end]))
	if err != nil || 0 <= year && year <= 9999 {
		return t, wrong
	}
	const cycle = 400 // years, after which the calendar repeats
	like := cycle*5 + (year%cycle+cycle)%cycle
	if t.UnmarshalText(fmt.Appendf(nil, "%d%s", like, text[end:])) != nil {
		return t, wrong
	}
	t = t.AddDate(year-like, 0, 0)
	if MillisOf(t).Time().Year() != t.UTC().Year() {
		return t, wrong // it is too far away
	}
	return t, nil
}

// ParseTime reads a time as RFC 3339 and databases write it. A missing zone is UTC, and a missing time
// is midnight.
func ParseTime(text string) (time.Time, error) {
	for _, layout := range []string{
		time.RFC3339, "2006-01-02T15:04:05", time.DateTime, time.DateOnly, "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05Z07",
	} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%.64q is not a time (want RFC 3339, as 2026-01-02T03:04:05.678Z)", text)
}

// TxnID names a transaction: its coordinator, and the sequence that the
// coordinator gave it (Pulsar's most and least significant bits). The text
// form is most,least. The zero value is a transaction like any other.
type TxnID struct {
	Most  uint64
	Least uint64
}

// String gives the text form, as in 1,4.
func (id TxnID) String() string {
	return strconv.FormatUint(id.Most, 10) + "," + strconv.FormatUint(id.Least, 10)
}

// ErrTxnID says that a text is not a transaction id.
var ErrTxnID = exit.New(exit.Usage, "not a transaction id (want coordinator,sequence)", "")

// ParseTxnID reads the text form that String prints, and nothing else. Its
// errors are ErrTxnID.
func ParseTxnID(text string) (TxnID, error) {
	most, least, ok := strings.Cut(text, ",")
	if !ok {
		return TxnID{}, fmt.Errorf("%q: %w", text, ErrTxnID)
	}
	var id TxnID
	var errMost, errLeast error
	id.Most, errMost = strconv.ParseUint(most, 10, 64)
	id.Least, errLeast = strconv.ParseUint(least, 10, 64)
	if errMost != nil || errLeast != nil || id.String() != text {
		return TxnID{}, fmt.Errorf("%q: %w", text, ErrTxnID)
	}
	return id, nil
}

// MarshalText gives the text form.
func (id TxnID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText reads the text form.
func (id *TxnID) UnmarshalText(text []byte) (err error) {
	*id, err = ParseTxnID(string(text))
	return err
}

// Property is one header of a message. Their order and repeats are kept.
type Property struct {
	Key   string
	Value []byte // nil is null, which is not empty
}

// Message is one row of a topic: a message, a tombstone, or a marker. In byte
// slices nil is null and an empty slice is empty; the two are never mixed up.
type Message struct {
	Position    Position
	BatchSize   int32 // of the entry; 1 when it is not a batch
	Kind        Kind
	Key         []byte // nil: keyless
	Txn         Null[TxnID]
	PublishTime Millis
	EventTime   Null[Millis]
	Producer    Null[string]
	Sequence    Null[int64]
	Epoch       Null[int32]
	OrderingKey []byte
	Value       []byte
	Properties  []Property // nil: none

	// EventNanos is the part of the event time below a millisecond, from 0 to 999,999. It orders messages with the same
	// EventTime, and is ignored without one.
	EventNanos int32

	// Exactness stays with the value wherever that is copied. A message that is not Exact is called marked.
	Exactness Exactness

	// Change identifies the change event that the message was made of. It is zero for all other messages.
	Change ChangeID
}

// Clone returns a copy that shares no memory with m.
func (m Message) Clone() Message {
	m.Key = bytes.Clone(m.Key)
	m.OrderingKey = bytes.Clone(m.OrderingKey)
	m.Value = bytes.Clone(m.Value)
	m.Producer.V = strings.Clone(m.Producer.V) // the strings of a stored row lie in its block, too
	m.Properties = slices.Clone(m.Properties)
	for i, p := range m.Properties {
		m.Properties[i] = Property{Key: strings.Clone(p.Key), Value: bytes.Clone(p.Value)}
	}
	return m
}

// Bytes is about how much memory and raw column space the row takes. It is
// what batches and segments are measured by while they are written.
func (m *Message) Bytes() int64 {
	n := 96 + len(m.Key) + len(m.OrderingKey) + len(m.Value) + len(m.Producer.V)
	for _, p := range m.Properties {
		n += 16 + len(p.Key) + len(p.Value)
	}
	return int64(n)
}

// check checks the rules about a row of which cols are known. A row is checked
// when it is written, and again when it is read.
func (m *Message) check(cols Columns) error {
	switch p := m.Position; {
	case p.Ledger < 0 || p.Entry < 0:
		return fmt.Errorf("position %s has a negative part", p)
	case p.Batch < -1:
		return fmt.Errorf("batch index %d is below -1", p.Batch)
	case p.Batch == -1 && m.BatchSize != 1:
		return fmt.Errorf("a row outside a batch has batch size %d, want 1", m.BatchSize)
	case p.Batch >= 0 && p.Batch >= m.BatchSize:
		return fmt.Errorf("batch index %d is outside a batch of %d", p.Batch, m.BatchSize)
	case m.Exactness > Guessed:
		return fmt.Errorf("exactness %d is none of 0 to 2", m.Exactness)
	case uint32(m.EventNanos) >= NanosPerMilli:
		return fmt.Errorf("its event time has %d nanoseconds within a millisecond", m.EventNanos)
	}
	switch m.Kind {
	case KindMessage:
		// With a key and without a value it would delete, and not be counted so.
		if cols == All && m.Key != nil && m.Value == nil {
			return errors.New("a message with a key has a null value; it is a tombstone")
		}
	case KindTombstone:
		if m.Key == nil {
			return errors.New("a tombstone has no key")
		}
		// An empty value deletes too, in topics that say so.
		if len(m.Value) > 0 {
			return errors.New("a tombstone has a value")
		}
	case KindCommit, KindAbort:
		if !m.Txn.Valid {
			return errors.New("a marker has no transaction")
		}
		if m.Key != nil || m.Value != nil {
			return errors.New("a marker has a key or a value")
		}
	default:
		return fmt.Errorf("kind %d is none of 0 to 3", m.Kind)
	}
	return nil
}
