package kafka

import (
	"fmt"
	"io"
	"math"
	"unsafe"

	"github.com/ledgerfold/ledgerfold/internal/decode/plain"
)

// If records have schemas or are change events, the load of a twin has drafts; see format.Fetched.Draft. When it is the load's turn, the
// decoder of the import reads the first record of each kind again, and each record that has no kind. The other drafts only get the form
// of the first one.

// draft gives a queued record the draft of d.decoded. It reports false if there is none. The load must then end, because nobody knows how
// large the record will be.
func (m *merger) draft(d *decoder, l *load, q *queued, err error) (ok bool) {
	memory := l.memory
	var kind uint8
	if err == nil {
		kind, ok = d.pieces.Draft(&d.decoded)
	}
	memory.kinds = append(memory.kinds, kind)
	if !ok {
		l.endsUndrafted = true
		return false
	}
	if kind == 0 {
		memory.bytes += int64(unsafe.Sizeof(unusual{})) + d.decoded.Messages[0].Bytes()
		return true
	}
	memory.plain.Keep(&q.Record, &d.decoded, nil)
	memory.bytes += int64(unsafe.Sizeof(*q)) + q.Bytes()
	return true
}

// loadsWithoutDrafts is how many loads follow one whose drafts were of little use. Their records are decoded only once.
const loadsWithoutDrafts = 8

// settle turns the drafts of a load into records.
func (m *merger) settle(c *cursor, l *load) error {
	d, memory, batches := &m.decoder, l.memory, l.piece
	var forms [math.MaxUint8 + 1]*plain.Form // by kind; nil for 0
	decoded := 0
	for i, kind := range memory.kinds {
		q := &memory.slots[i]
		if forms[kind] != nil {
			q.Form = forms[kind]
			continue
		}
		batches = batchesFrom(batches, q.offset)
		d.pieces.Seek(batches, q.offset)
		bad, err := d.next(c)
		if err == io.EOF {
			err = fmt.Errorf("partition %d: offset %d is not in its batch", c.number, q.offset)
		}
		if err != nil {
			return err
		}
		decoded++
		isVouched := bad == nil && d.pieces.Vouches(&d.decoded)
		q.Record = plain.Record{}
		memory.bytes += m.keep(d, l, placed{q, c}, bad)
		switch {
		case !isVouched:
			clear(forms[:])
		case kind != 0:
			forms[kind] = q.Form
		}
	}
	m.confirmedDrafts += int64(len(memory.kinds) - decoded)
	if 2*decoded > len(memory.kinds) || l.endsUndrafted {
		m.undraftedLoads = loadsWithoutDrafts
	}
	return nil
}
