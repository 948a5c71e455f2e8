package plain

import (
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Form is what some plain records have in common. It never changes, so any goroutine can read it.
//
// Each field of a record.Record is shared, or belongs to the Record, or makes a record unusual, or is of no use behind a merge, as its offset
// and its fingerprint are. A test fails for a field that is none of these.
type Form struct{ shared record.Record }

// Forms finds the forms of one decoder's records. The zero value is ready to use. It is not safe for concurrent use.
type Forms struct{ recent []*Form }

// mostForms bounds the search. A table has up to four: inserts, updates, deletes and nulls.
const mostForms = 32

// Of returns the form of a record that was read without an error, or nil if it is not plain.
func (f *Forms) Of(rec *record.Record) *Form {
	if rec.ID.Valid || rec.Copy.Valid || (len(rec.Messages) == 1 && rec.Messages[0].BatchSize != 1) {
		return nil
	}
	return f.ofPlaced(rec)
}

// ofPlaced is Of for a caller that keeps the message id of the record.
func (f *Forms) ofPlaced(rec *record.Record) *Form {
	if isUnusual(rec) {
		return nil
	}
	for _, form := range f.recent {
		if form.fits(rec) {
			return form
		}
	}
	if len(f.recent) == mostForms {
		f.recent = nil
	}
	form := newForm(rec)
	f.recent = append(f.recent, form)
	return form
}

func isUnusual(rec *record.Record) bool {
	if len(rec.Messages) != 1 || rec.Batch || rec.Kind.IsMarker() || rec.Event > record.StreamedEvent {
		return true
	}
	m, notes := &rec.Messages[0], record.NotesOf(rec)
	hasOddMessage := m.OrderingKey != nil || m.Exactness != segments.Exact || m.Position != segments.None
	isIncomplete := len(rec.Unsent) > 0 || len(rec.Omissions) > 0 || rec.Missing != nil || rec.Unended || rec.WasRefused
	isInDoubt := rec.Skip != nil || rec.Skipped > 0 || rec.HasOtherUnit || rec.HasCounter || record.NeedsPlace(rec)
	changesOthers := rec.Truncates != nil || notes.TruncatesIn != nil || len(notes.StaleKeys) > 0
	hasOwnPlace := rec.Text != nil || notes.Place != "" || notes.Skipped != nil
	return hasOddMessage || isIncomplete || isInDoubt || changesOthers || hasOwnPlace
}

func newForm(rec *record.Record) *Form {
	f := &Form{record.Record{
		IsChange: rec.IsChange, Timing: rec.Timing, Event: rec.Event, HasBareNull: rec.HasBareNull, MaySkip: rec.MaySkip, Redact: rec.Redact,
		Table: rec.Table, IsUpdate: rec.IsUpdate, IsRespelled: rec.IsRespelled, Columns: rec.Columns, ColumnsOf: rec.ColumnsOf,
		HasSchema: rec.HasSchema, Types: rec.Types,
	}}
	*record.NotesOf(&f.shared) = *record.NotesOf(rec)
	return f
}

// fits reports whether a plain record has the form. All records of a decoder have the same Redact.
func (f *Form) fits(rec *record.Record) bool {
	s := &f.shared
	own, notes := record.NotesOf(s), record.NotesOf(rec)
	return s.IsUpdate == rec.IsUpdate && s.Columns == rec.Columns && s.Event == rec.Event && s.HasBareNull == rec.HasBareNull &&
		s.Types == rec.Types && s.IsChange == rec.IsChange && s.Timing == rec.Timing && s.MaySkip == rec.MaySkip &&
		s.IsRespelled == rec.IsRespelled && s.HasSchema == rec.HasSchema && s.Table == rec.Table && s.ColumnsOf == rec.ColumnsOf &&
		own.IsTimeCut == notes.IsTimeCut && own.HasTypedKeys == notes.HasTypedKeys && own.MayBeEmpty == notes.MayBeEmpty &&
		own.Schema == notes.Schema && own.IsResolved == notes.IsResolved && own.Server == notes.Server
}
