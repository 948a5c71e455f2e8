package cursor

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// An input can have positions, such as a copy of a topic or a ledger of Pulsar. They must increase, and
// they alone tell what becomes of a record:
//
//	its entry lies                                      the record
//	above the topic's last entry                        is new; without a publish time, its producer decides
//	between the first and the last entry of a ledger    was added before
//	elsewhere                                           comes too late
//
// Another log can have the same positions: ledgers are numbered from 0 in each cluster. So what was added
// before is compared with the rows of the topic. Of rows that were trimmed, the topic has fingerprints of
// the first and the last one of each ledger.

// positions is the cursor of an input whose records bring their positions.
type positions struct {
	run      *appender.Appender
	settings *Settings
	at       segments.Position // of the last record

	through segments.Position              // the topic's last entry when the cursor was loaded
	looked  segments.Null[int64]           // ledger of the last record that was not above it
	ledger  segments.Null[segments.Ledger] // what the topic has of that, if anything
	stored  *stored                        // the topic's rows, from the first record on that it has; nil: not read
	dropper *mapping.Dropper               // for stored rows; nil until one needs it

	memory *reading.Memory // of the topic; nil until a record of Avro is compared

	origin      *manifest.Source // that the next commit adds
	legacyLines int64            // that release 0.1.0 has counted of the input
}

// originSource is the source that keeps the origin of a topic's ledgers.
const originSource = "pulsar ledgers"

// OriginOf returns the topic of Pulsar whose offloaded ledgers a version has, or "" if it knows of none.
func OriginOf(ctx context.Context, m *manifest.Manifest) (string, error) {
	known, _, err := m.Source(ctx, originSource)
	return known.Origin, err
}

func (p *positions) Load(ctx context.Context, a *appender.Appender) (err error) {
	m := a.Version()
	p.closeStored()
	p.run, p.through, p.looked, p.origin = a, m.Last, segments.Null[int64]{}, nil
	p.memory = nil
	if m.Upgraded && p.settings.Source != "" {
		source, _, err := m.Source(ctx, p.settings.Source)
		if err != nil {
			return err
		}
		p.legacyLines = legacyLines(source)
	}
	origin := p.settings.Origin
	if origin == "" {
		return nil
	}
	known, ok, err := m.Source(ctx, originSource)
	switch {
	case err != nil:
		return err
	case !ok:
		p.origin = &manifest.Source{Name: originSource, Lines: 1, Origin: origin}
	case known.Origin != origin:
		return &format.Error{Place: "ledgers of " + origin, Err: fmt.Errorf("this topic has the ledgers of %s; add these to another topic", known.Origin)}
	}
	return nil
}

func (p *positions) next(_ context.Context, from *Stream, rec *appender.Record) error {
	return from.decode(rec)
}

func (p *positions) Admit(_ context.Context, rec *appender.Record) error {
	if !rec.ID.V.After(p.at) {
		return p.settings.Unit.Bad(rec, fmt.Errorf("position %s does not lie above %s, which came before it", rec.ID.V, p.at))
	}
	if p.settings.Unit == format.Entries && p.isAbove(rec.ID.V) && p.run.Version().ReadsPulsar() {
		return p.settings.Unit.Bad(rec, errors.New("the topic is read from a broker of Pulsar by now, which would add this entry again"))
	}
	p.at = rec.ID.V
	return nil
}

func (p *positions) Lookup(ctx context.Context, rec *appender.Record) (v appender.Verdict, err error) {
	has, err := p.has(ctx, rec.ID.V)
	if err == nil && !p.isAbove(rec.ID.V) {
		// A record that was skipped, or a truncation that found no rows, has left nothing to compare with.
		switch hasLedger := p.ledger.Valid; {
		case rec.WasRefused, mayLackNull(p.run, rec) && (hasLedger || len(rec.Messages) == 1), rec.Skip != nil && len(rec.Messages) == 0, hasLedger && (rec.MaySkip || rec.Truncates != nil && !has):
			return appender.Verdict{IsStored: true}, nil
		case rec.MaySkip:
			return appender.Verdict{Skip: appender.LateError(rec.ID.V, p.through)}, nil
		}
	}
	switch {
	case err != nil:
		return v, err
	case has && rec.Kind.IsMarker():
		err = p.compareMarker(ctx, rec)
	case has && rec.Missing == nil:
		return appender.Verdict{IsStored: true}, p.compareMessages(ctx, rec)
	case has:
		v.IsStored = true
	}
	// Release 0.1.0 counted such inputs by their lines, and kept nothing of trimmed ledgers.
	isLegacy := rec.Line <= p.legacyLines && !rec.ID.V.EntryPosition().After(p.run.Version().RetainedAfter)
	switch {
	case err != nil || v.IsStored || isLegacy:
		return appender.Verdict{IsStored: true}, err
	case p.settings.Unit == format.Entries:
		return p.lookUpEntry(ctx, rec)
	}
	return v, nil
}

var errEnded = errors.New("it came after the end of its transaction, so Pulsar never shows it")

// lookUpEntry is Lookup for an entry of a ledger of Pulsar that the topic does not have. A ledger cannot be corrected,
// so what Pulsar's own clients pass over is skipped, and not refused.
func (p *positions) lookUpEntry(ctx context.Context, rec *appender.Record) (v appender.Verdict, err error) {
	isLate := !p.isAbove(rec.ID.V)
	switch {
	case rec.Missing != nil && p.settings.Format.AllowIncomplete:
		v.Skip = rec.Missing
		return v, nil
	case rec.Missing != nil:
		return v, p.errMissingChunks(ctx, rec)
	case rec.Kind.IsMarker():
		// Printed ledgers have no markers. There, only one that ends something would be missed.
		isOpen, _, err := p.run.Transaction(ctx, rec, rec.Txn)
		return appender.Verdict{IsStored: isLate && !isOpen}, err
	case len(rec.Messages) == 0:
		return v, nil
	}
	hasEnded := false
	if txn := rec.Messages[0].Txn; txn.Valid { // the messages of an entry share it
		_, hasEnded, err = p.run.Transaction(ctx, rec, txn.V)
	}
	if hasEnded {
		v.Skip = errEnded
	} else if isLate && p.settings.Format.AllowIncomplete {
		v.Skip = appender.LateError(rec.ID.V, p.through)
	}
	return v, err
}

// errMissingChunks is the error for a message of which chunks are missing.
func (p *positions) errMissingChunks(ctx context.Context, rec *appender.Record) error {
	if !rec.Missing.Before.Valid {
		return p.settings.Unit.Bad(rec, option.Errorf("%w; {allow-incomplete} skips such messages, as Pulsar's clients do", rec.Missing))
	}
	files := "the files of the ledgers before it"
	for l, err := range p.run.Version().Ledgers(ctx, 0) {
		if err != nil {
			return err
		}
		if l.Ledger < rec.Missing.Before.V {
			files = fmt.Sprintf("the file of ledger %d", l.Ledger)
		}
	}
	return p.settings.Unit.Bad(rec, option.Errorf("%w; give %s too, and what was added of them is recognised. "+
		"If they are lost, {allow-incomplete} skips such messages", rec.Missing, files))
}

func (p *positions) Reject(ctx context.Context, rec *appender.Record) (bool, error) {
	if !p.run.KeepsRejects() || !rec.ID.Valid {
		return false, nil
	}
	return p.has(ctx, rec.ID.V)
}

func (p *positions) Mark() {}

func (p *positions) Save(to *manifest.Append, hasRows bool) appender.Urgency {
	if hasRows && p.origin != nil {
		to.Sources = append(to.Sources, *p.origin)
	}
	return appender.Unchanged
}

func (p *positions) Committed(context.Context) { p.origin = nil }

func (p *positions) isAbove(at segments.Position) bool { return at.EntryPosition().After(p.through) }

// has reports whether a position lies between the first and the last entry that the topic has of its ledger.
func (p *positions) has(ctx context.Context, at segments.Position) (bool, error) {
	if p.isAbove(at) {
		return false, nil
	}
	if p.looked != segments.Some(at.Ledger) {
		p.looked, p.ledger = segments.Some(at.Ledger), segments.Null[segments.Ledger]{}
		for l, err := range p.run.Version().Ledgers(ctx, at.Ledger) {
			if err != nil {
				return false, err
			}
			p.ledger = segments.Null[segments.Ledger]{V: l, Valid: l.Ledger == at.Ledger}
			break
		}
	}
	l := p.ledger.V
	return p.ledger.Valid && l.First <= at.Entry && at.Entry <= l.Last, nil
}

// compare returns an error if the fingerprints of a ledger tell that the topic has another message than m
// at a position. hasTime says that the input has given the publish time of m.
func (p *positions) compare(m *segments.Message, at segments.Position, hasTime bool) error {
	l, index := p.ledger.V, max(at.Batch, 0)
	isFirst, isLast := at.Entry == l.First && index == 0, at.Entry == l.Last && index == l.LastAt
	switch {
	case at.Entry == l.Last && index > l.LastAt:
		return fmt.Errorf("the topic has only a part of the batch %s, and all of a batch must come in one run; "+
			"ingest the whole input into a new topic", at.EntryPosition())
	case isFirst && !l.FirstRow.Is(m, hasTime), isLast && !l.LastRow.Is(m, hasTime):
		return p.otherError(at)
	}
	return nil
}

const addToAnother = "if this is another log, add it to another topic"

func (p *positions) otherError(at segments.Position) error {
	var cause option.Text
	if f := &p.settings.Format; len(f.Drop) > 0 || len(f.DeleteWhen) > 0 {
		cause = "if it was added before {drop} or {delete-when} changed, it cannot be compared, so give only the input that the topic lacks; "
	}
	return option.Errorf("the topic has a message with another key, value or time at position %s; %s%s", at, cause, addToAnother)
}

// isRowOf reports whether a stored row was made of a message. The row may have columns that are dropped by now.
func (p *positions) isRowOf(row, m *segments.Message, hasTime bool) bool {
	isSame := segments.FingerprintOf(row).Is(m, hasTime)
	if isSame || len(p.settings.Format.Drop) == 0 {
		return isSame
	}
	value, err := p.droppedColumns().Append(nil, row.Value)
	without := *row
	without.Value = value
	return err == nil && segments.FingerprintOf(&without).Is(m, hasTime)
}

func (p *positions) droppedColumns() *mapping.Dropper {
	if f := &p.settings.Format; p.dropper == nil {
		value, _ := mapping.ParsePath(cmp.Or(f.Value, ".")) // settings are valid
		p.dropper = mapping.NewDropper(f.Drop, value, new(mapping.Findings))
	}
	return p.dropper
}

// isCompleted reports whether a stored row was made of a change event by adding columns to it.
func isCompleted(row, m *segments.Message, hasTime bool) bool {
	asSent := *row
	asSent.Value = m.Value
	return partial.Includes(row.Value, m.Value) && segments.FingerprintOf(&asSent).Is(m, hasTime)
}

// compareMessages returns an error if the topic has other rows than those of a record that was added
// before, as far as that is known. Messages that their producers have sent before may have no row.
func (p *positions) compareMessages(ctx context.Context, rec *appender.Record) error {
	chain, err := p.appliedChain(ctx, rec)
	if err != nil {
		return err
	}
	at := rec.ID.V
	for i := range rec.Messages {
		m := &rec.Messages[i]
		if rec.Batch {
			at.Batch = m.Position.Batch
		}
		if appender.IsDeduplicated(rec, m) && m.Producer.Valid {
			producer, err := p.run.Producer(ctx, m.Producer.V)
			if err != nil {
				return err
			}
			if appender.HasSequence(producer, m) {
				continue
			}
		}
		if len(chain) > 0 && !record.NotesOf(rec).IsResolved {
			m = new(*m)
			m.Value = p.droppedColumns().AfterChange(m.Value, chain.Apply(m.Value))
		}
		hasTime := hasTime(m)
		isTrimmed := !at.EntryPosition().After(p.run.Version().RetainedAfter)
		ledgerErr := p.compare(m, at, hasTime)
		drops := len(p.settings.Format.Drop) > 0
		if ledgerErr != nil && drops && len(rec.Former) == len(rec.Messages) {
			ledgerErr = p.compare(&rec.Former[i], at, hasTime) // it may have been added with all its columns
		}
		if ledgerErr != nil && (isTrimmed || !drops) {
			return p.settings.Unit.Bad(rec, ledgerErr)
		}
		if isTrimmed {
			continue
		}
		row, err := p.storedAt(ctx, at)
		if err == nil && row == nil && ledgerErr != nil {
			return p.settings.Unit.Bad(rec, ledgerErr)
		}
		if err == nil && row == nil && m.Key != nil {
			erasure, _, erasureErr := p.run.Version().Erasure(ctx, p.run.Topic().Hasher().Digest(m.Key))
			if erasureErr == nil && erasure.Has(at) {
				continue
			}
			err = erasureErr
		}
		switch {
		case err != nil:
			return err
		case row == nil && p.settings.Unit == format.Entries && m.Txn.Valid: // printed ledgers have committed messages only
		case row == nil:
			return p.settings.Unit.Bad(rec, appender.LateError(at, p.through))
		case !p.isRowOf(row, m, hasTime) && !(rec.Event != format.NoEvent && isCompleted(row, m, hasTime)):
			return p.settings.Unit.Bad(rec, p.otherError(at))
		}
	}
	return nil
}

// compareMarker returns an error if the topic has ended the transaction of a marker the other way, at the same
// position. A marker of a transaction that has ended elsewhere is a duplicate, and has no row.
func (p *positions) compareMarker(ctx context.Context, rec *appender.Record) error {
	at := rec.ID.V
	if !at.After(p.run.Version().RetainedAfter) {
		return nil // it was trimmed
	}
	row, err := p.storedAt(ctx, at)
	if err != nil || row == nil {
		return err
	}
	_, hasEnded, err := p.run.Transaction(ctx, rec, rec.Txn)
	switch {
	case err != nil:
		return err
	case !hasEnded:
		return p.settings.Unit.Bad(rec, fmt.Errorf("the topic has something else than the end of transaction (%s) at position %s; %s", rec.Txn, at, addToAnother))
	case row.Kind.IsMarker() && row.Txn.V == rec.Txn && row.Kind != rec.Kind:
		return p.settings.Unit.Bad(rec, fmt.Errorf("the topic has ended transaction (%s) the other way at position %s; %s", rec.Txn, at, addToAnother))
	}
	return nil
}

// storedAt returns the topic's row at a position, or nil if there is none. Positions must increase.
func (p *positions) storedAt(ctx context.Context, at segments.Position) (*segments.Message, error) {
	if p.stored == nil {
		p.stored = readStored(ctx, p.run.Topic(), p.run.Version(), at)
	}
	return p.stored.at(at)
}

func (p *positions) closeStored() {
	if p.stored != nil {
		p.stored.stop()
		p.stored = nil
	}
}

// hasTime reports whether the input has given the publish time of a message.
func hasTime(m *segments.Message) bool { return m.PublishTime != format.Untimed }
