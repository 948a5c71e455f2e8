package cursor

import (
	"bytes"
	"context"
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Release 0.1.0 kept nothing of a source but its count, and knew records of Kafka also by their producers.
// The code in this file makes sure that an input which it has added adds nothing now.

// legacyLines returns what release 0.1.0 has counted of a source: 0 if it is new, or a later release has counted it.
func legacyLines(s manifest.Source) int64 {
	if s != (manifest.Source{Name: s.Name, Lines: s.Lines}) {
		return 0
	}
	return s.Lines
}

// legacyOffsets is what an upgraded topic knows of a partition in the ways of that release.
type legacyOffsets struct {
	lines      int64
	isCompared bool // the first record was compared with the originals
}

// upgradeOffsets gives a source that release 0.1.0 has counted the state of a log.
func upgradeOffsets(ctx context.Context, m *manifest.Manifest, source *manifest.Source) (*legacyOffsets, error) {
	legacy := &legacyOffsets{lines: legacyLines(*source)}
	if legacy.lines == 0 {
		return legacy, nil
	}
	source.Log = &manifest.Log{Ledger: -1}
	ids, err := m.OpenTransactions(ctx)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		p, isKnown, err := m.Producer(ctx, producerOfTransaction(id))
		if err != nil {
			return nil, err
		}
		open, err := m.OpenThrough(ctx, id, id.Least)
		if err != nil {
			return nil, err
		}
		if first := open[len(open)-1].Open.At.Entry; isKnown && first < source.Lines {
			source.Log.Open = append(source.Log.Open, manifest.OpenLog{Producer: id.Most, Epoch: p.Epochs[len(p.Epochs)-1].Epoch, First: first})
		}
	}
	return legacy, nil
}

// producerOfTransaction is the name of the producer of a transaction of Kafka.
func producerOfTransaction(id segments.TxnID) string { return strconv.FormatUint(id.Most, 10) }

// hasByProducer reports whether release 0.1.0 has added a record, by what it has kept of the record's producer.
func hasByProducer(ctx context.Context, run *appender.Appender, rec *appender.Record) (bool, error) {
	name := producerOfTransaction(rec.Txn)
	if !rec.Kind.IsMarker() {
		if len(rec.Messages) == 0 || !rec.Messages[0].Producer.Valid {
			return false, nil
		}
		name = rec.Messages[0].Producer.V
	}
	p, err := run.Producer(ctx, name)
	if err != nil || len(p.Epochs) == 0 {
		return false, err
	}
	lastOffset := p.Epochs[len(p.Epochs)-1].Position.Entry
	return rec.Offset.V <= lastOffset && (rec.Kind.IsMarker() || appender.HasSequence(p, &rec.Messages[0])), nil
}

// compareLegacy returns an error if a record is not the one that 0.1.0 has added at its offset.
// That release kept no fingerprints, so the first and the last counted record are looked for in the
// originals, whose entries are their offsets.
func (c *offsets) compareLegacy(ctx context.Context, rec *appender.Record) error {
	legacy := c.legacy
	if legacy == nil || len(rec.Messages) == 0 || rec.Line > legacy.lines || legacy.isCompared && rec.Line < legacy.lines {
		return nil
	}
	legacy.isCompared = true
	base, m, offset, isOther := c.run.Version(), &rec.Messages[0], rec.Offset.V, false
	isDecoded := c.settings.Format.Value != "" || c.settings.Format.Schemas != nil || rec.Former != nil
	for l, err := range base.Ledgers(ctx, base.FirstRetained.Ledger) {
		if err != nil {
			return err
		}
		// If the record may be trimmed, a ledger with its entry may be of another input, unless it ends with the source.
		if offset < l.First || offset > l.Last || !base.RetainedAfter.IsNone() && l.Last+1 != legacy.lines {
			continue
		}
		at := segments.At(l.Ledger, offset)
		rows := readStored(ctx, c.run.Topic(), base, at)
		row, err := rows.at(at)
		isSame := row != nil && (!hasTime(m) || row.PublishTime == m.PublishTime) && (isDecoded || bytes.Equal(row.Key, m.Key) && bytes.Equal(row.Value, m.Value))
		rows.stop()
		if err != nil || row == nil || isSame { // without a row it may be erased
			return err
		}
		isOther = true
	}
	if isOther {
		return c.errOtherInput(c.placeOf(rec.Line), adviceForOffsets)
	}
	return nil
}
