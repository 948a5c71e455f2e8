package record

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
)

// ErrBadInput says that the input is wrong, and will be wrong again.
var ErrBadInput = exit.New(exit.Corrupt, "bad input",
	"the import stopped here, and earlier commits are kept. Fix the input or the options and run again")

// ErrBadRecord is an ErrBadInput of one record. The others can be added without it.
var ErrBadRecord = exit.New(exit.Corrupt, "bad record",
	"the import stopped here, and earlier commits are kept. Fix the input or the options and run again, or add {rejects FILE} to set bad records aside and continue")

// ErrLargeBatch is no failure. A reader that only makes drafts returns it before a large batch of Kafka, which the decoder of the import
// must read.
var ErrLargeBatch = errors.New("the batch is too large for drafts")

// Error is ErrBadInput with the place, as in "line 3" or "offset 17".
type Error struct {
	Place    string
	Err      error
	IsRecord bool // it is an ErrBadRecord, too
}

func (e *Error) Error() string { return e.Place + ": " + e.Err.Error() }

// Unwrap returns what is wrong there.
func (e *Error) Unwrap() error { return e.Err }

// Is makes every Error an ErrBadInput.
func (e *Error) Is(target error) bool {
	return (e.IsRecord && errors.Is(ErrBadRecord, target)) || errors.Is(ErrBadInput, target)
}

// BadAt is the error for a record at a place, if the others can be added without it.
func BadAt(place string, err error) error {
	return &Error{Place: place, Err: err, IsRecord: !errors.As(err, new(WrongInput))}
}

// WrongInput is an error that a record shows, and that others are likely to have, too.
type WrongInput struct{ Err error }

func (w WrongInput) Error() string { return w.Err.Error() }
func (w WrongInput) Unwrap() error { return w.Err }

// Unit is what the records of a format are counted in.
type Unit string

// The units.
const (
	Lines    Unit = "line"
	Rows     Unit = "row"
	Offsets  Unit = "offset"
	Entries  Unit = "entry" // of a ledger, which has its own positions
	Messages Unit = "message"
)

// Number returns what the record with a Line is called in a unit.
func Number(u Unit, line int64) int64 {
	if u == Offsets || u == Entries {
		return line - 1
	}
	return line
}

// PlaceOf names a record in a unit, as in "line 3".
func PlaceOf(u Unit, rec *Record) string {
	if u == Entries {
		return fmt.Sprintf("entry %s", rec.ID.V)
	}
	return fmt.Sprintf("%s %d", u, Number(u, rec.Line))
}

// PlaceAfter returns where a place of PlaceOf lies if so many more records come before it. Other places stay as they are.
// The form of a place is fixed, because rejects store it.
func PlaceAfter(place string, records int64) string {
	unit := strings.TrimRight(place, "0123456789")
	number, err := strconv.ParseInt(place[len(unit):], 10, 64)
	if err != nil {
		return place
	}
	return fmt.Sprint(unit, number+records)
}

// Bad is the error for an input that is refused at a record.
func (u Unit) Bad(rec *Record, err error) error { return &Error{Place: PlaceOf(u, rec), Err: err} }

// BadRecord is the error for a record that is refused alone.
func (u Unit) BadRecord(rec *Record, err error) error { return BadAt(PlaceOf(u, rec), err) }

// Range names the records from one Line to another.
func (u Unit) Range(from, to int64) string {
	plural := string(u) + "s"
	if u == Entries {
		plural = "entries"
	}
	return fmt.Sprintf("%s %d to %d", plural, Number(u, from), Number(u, to))
}

// InFile is an error that concerns one file of an input.
type InFile struct {
	Name string
	Err  error
}

func (e *InFile) Error() string { return e.Name + ": " + e.Err.Error() }
func (e *InFile) Unwrap() error { return e.Err }
