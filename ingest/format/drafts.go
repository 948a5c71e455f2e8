package format

import (
	"bytes"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
)

// The twin of a Fetched with schemas or change events makes drafts: it decodes each record as a worker does, without the state of the
// Reader. It sorts its drafts into kinds, by all that the Reader's decisions depend on. So the Reader needs to decode only one record of
// each kind, and if it vouches for that, the other drafts are right as they are.

// drafter is the part of a twin that makes drafts.
type drafter struct {
	worker  *worker
	decoded decoded
	kinds   []draftKind // of the current piece
}

// draftKind is what the drafts of one kind have in common.
type draftKind struct {
	draftTraits
	table      *table
	addedTable []byte
}

type draftTraits struct {
	types   *declared.Type
	wrapper *wrapper
	columns ColumnRule
	event   EventKind
	key     schema.KeyKind

	hasKey, hasObjectKey, hasTypedKey, hasValue bool
	isUpdate, isNull, marksDeletes              bool
}

// mostKinds bounds the search for the kind of a draft. A table has up to four: inserts, updates, deletes and nulls.
const mostKinds = 32

// Draft decodes the record that the Reader of a twin has just returned without an error, if the twin is not bare. It sets the message, the
// Order and the ChangedAt of the record, which are valid until the next call. It reports false if the record cannot be decoded out of its
// turn. The kind is 0 for a record that needs a decision of its own, and is otherwise valid until the next Set. Draft is for the packages of
// this module.
func (f *Fetched) Draft(rec *Record) (kind uint8, ok bool) {
	w, d := f.drafter.worker, &f.drafter.decoded
	if len(rec.Messages) != 1 || sizeOf(rec) > workerBytes {
		return 0, false
	}
	m := &rec.Messages[0]
	var traits draftTraits
	if w.schemas != nil {
		traits.key = schema.KindOfKey(m.Key, headerOfName(m, schema.KeyHeader))
	}
	*d = decoded{}
	if !w.decodeMessage(d, m) {
		return 0, false
	}
	*m = d.message
	if d.table != nil {
		rec.Order = d.order
	}
	if d.table != nil || d.addedTable != nil {
		rec.ChangedAt = d.changedAt
	}
	isOrdinary := w.events == nil || d.kind == rowChange && d.oldKey == nil && d.omission == nil && !d.isDeleteByPlace()
	mayEndSnapshot := d.event == SnapshotEnd // its key decides that; see events.eventOf
	if !isOrdinary || mayEndSnapshot || record.NeedsPlace(rec) {
		return 0, true
	}

	traits.types, traits.wrapper, traits.columns, traits.event = d.types, d.wrapper, d.columns, d.event
	traits.hasKey, traits.hasObjectKey, traits.hasTypedKey = m.Key != nil, len(m.Key) > 0 && m.Key[0] == '{', d.hasTypedKey
	traits.hasValue, traits.isUpdate, traits.isNull, traits.marksDeletes = m.Value != nil, d.isUpdate, d.isNull, d.marksDeletes
	return f.drafter.kindOf(&traits, &d.change), true
}

// kindOf numbers the kinds from 1 on. It returns 0 if there are too many.
func (d *drafter) kindOf(traits *draftTraits, c *change) uint8 {
	for i := range d.kinds {
		k := &d.kinds[i]
		if k.draftTraits != *traits {
			continue
		}
		isOfTable := k.table == c.table || k.table != nil && c.table != nil && *k.table == *c.table
		if isOfTable && (k.addedTable == nil) == (c.addedTable == nil) && bytes.Equal(k.addedTable, c.addedTable) {
			return uint8(i + 1)
		}
	}
	if len(d.kinds) == mostKinds {
		return 0
	}
	d.kinds = append(d.kinds, draftKind{*traits, c.table, bytes.Clone(c.addedTable)})
	return uint8(len(d.kinds))
}

// voucher is the part of a Reader whose state decides whether drafts are right.
type voucher struct {
	decoding *decoding
	speller  *keyspell.Speller
}

// Vouches reports whether the Reader would leave each draft as it is, if that has the kind of the record that it has just returned without
// an error. That holds until it returns a record for which it does not vouch. Vouches is for the packages of this module.
func (f *Fetched) Vouches(rec *Record) bool {
	v := f.voucher
	if !v.decoding.hasAccepted || len(rec.Messages) != 1 {
		return false
	}
	key := v.decoding.message[0].Key // as it was before the speller
	return key == nil || !record.NotesOf(rec).HasTypedKeys || v.speller.Shape != "" && !v.speller.Respells(key) && rec.Former == nil && !rec.IsRespelled
}
