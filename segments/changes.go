package segments

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
)

// ChangeID identifies a change of a database. A connector that sends the change again repeats its id, and the delete and
// the insert of a primary key update share one. The zero value is no id, as for the rows of a snapshot.
//
// In a topic with order=event_time, events without an LSN of Postgres have a negative one. Such an id only helps the import to order
// them. It is not unique, and Compare means nothing for it.
type ChangeID struct {
	Time Millis // of the commit
	LSN  int64  // the position in the log of the database; never 0
}

// Compare orders the changes of one key as the database has made them. It returns -1, 0 or 1.
func (id ChangeID) Compare(other ChangeID) int {
	return cmp.Or(cmp.Compare(id.Time, other.Time), cmp.Compare(id.LSN, other.LSN))
}

// Exactness says whether a value is the row that its database had. An update may not send its large columns, and the import
// then takes them from the row before the change. If it cannot be sure of that row, it marks the value as inexact.
type Exactness uint8

// The degrees, from the best to the worst.
const (
	Exact      Exactness = iota
	Incomplete           // some columns are missing; the others are right
	Guessed              // some columns may have the values of another time, or of another row
)

// A record batch in which a row has a change id or is inexact begins its body with a change list. No Arrow buffer points to
// these bytes, so other programs and earlier releases pass over them. They lie before the headers, and are read and
// checksummed with them. Batches without such rows pay nothing.
//
//	body:   | size | list | padding | ledger ... ordering_key | value, properties ...
//	list:   | one byte of flags for each row | the time of each id | the LSN of each id |
//
// The size is a uint32, and the list is compressed as a buffer is. Times and LSNs are signed varints, each the difference from
// the id before.

// The flags of a row in a change list.
const (
	flagChangeID   = 1
	exactnessShift = 1 // the other bits have the Exactness
)

const (
	listSizeBytes     = 4
	maxChangeRowBytes = 1 + 2*binary.MaxVarintLen64
)

// rowChange is what a change list has for one row.
type rowChange struct {
	id        ChangeID
	exactness Exactness
}

// addChangeList begins the body with the change list of a batch. changes may end before its last row.
func (e *encoder) addChangeList(changes []rowChange, rows int, codec byte) error {
	flags := make([]byte, rows)
	var times, lsns []byte
	var last ChangeID
	for i, c := range changes {
		flags[i] = byte(c.exactness) << exactnessShift
		if c.id != (ChangeID{}) {
			flags[i] |= flagChangeID
			times = binary.AppendVarint(times, int64(c.id.Time-last.Time))
			lsns = binary.AppendVarint(lsns, c.id.LSN-last.LSN)
			last = c.id
		}
	}
	e.body.Write(zeros[:listSizeBytes])
	if err := e.add(slices.Concat(flags, times, lsns), codec); err != nil {
		return fmt.Errorf("compress the change list: %w", err)
	}
	little.PutUint32(e.body.Bytes(), uint32(e.body.Len()-listSizeBytes))
	e.body.Write(zeros[:-e.body.Len()&7])
	return nil
}

var errChangeList = errors.New("its change list does not fit its rows")

// loadChangeList returns the change list of a record batch, or nil if it has none. It panics where a loader does.
func loadChangeList(m message, body []byte, rows int) ([]rowChange, error) {
	l := newLoader(m, m.header, body)
	firstBuffer, _ := pair(l.buffers, 0)
	if firstBuffer == 0 {
		return nil, nil
	}
	l.body = body[:firstBuffer]
	l.buffers = appendPair(nil, listSizeBytes, int64(little.Uint32(l.body)))
	l.left, l.allocate = int64(rows)*maxChangeRowBytes, newBytes
	list := l.next(true).Bytes()
	if len(list) < rows {
		return nil, errChangeList
	}
	flags, rest := list[:rows], list[rows:]
	isWhole := true
	next := func() int64 {
		difference, n := binary.Varint(rest)
		isWhole = isWhole && n > 0
		rest = rest[max(n, 0):]
		return difference
	}
	changes := make([]rowChange, rows)
	var last ChangeID
	for i, f := range flags {
		changes[i].exactness = min(Exactness(f>>exactnessShift), Guessed)
		if f&flagChangeID != 0 {
			last.Time += Millis(next())
			changes[i].id.Time = last.Time
		}
	}
	for i, f := range flags {
		if f&flagChangeID != 0 {
			last.LSN += next()
			changes[i].id.LSN = last.LSN
		}
	}
	if !isWhole || len(rest) > 0 {
		return nil, errChangeList
	}
	return changes, nil
}

// Inexact returns the numbers of the rows that are not Exact. It reads nothing, and the caller may change the result.
func (f *File) Inexact() (*roaring.Bitmap, error) {
	rows := roaring.New()
	if len(f.head.Inexact) == 0 {
		return rows, nil
	}
	if err := rows.UnmarshalBinary(f.head.Inexact); err != nil {
		return nil, f.corrupt(fmt.Errorf("key index head: inexact rows: %w", err))
	}
	return rows, nil
}

// storeInexact returns head.Inexact.
func storeInexact(parts []indexPart) ([]byte, error) {
	rows := roaring.New()
	for _, p := range parts {
		rows.AddMany(p.inexact)
	}
	if rows.IsEmpty() {
		return nil, nil
	}
	rows.RunOptimize()
	return rows.ToBytes()
}
