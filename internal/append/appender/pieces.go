package appender

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// pieces stores the rows of an upload that have grown since they were added. A segment of small updates can become many
// times as large with their unsent columns, so it is cut into full segments, of which only one is in memory.
type pieces struct {
	run    *Appender
	upload *upload

	writer      *segments.Writer
	after, last segments.Position // entries: before the piece that fills, and of its last row
}

func (a *Appender) newPieces(u *upload) *pieces {
	return &pieces{run: a, upload: u, writer: a.newWriter(), after: u.covers.After}
}

func (p *pieces) add(ctx context.Context, m *segments.Message) error {
	entry := m.Position.EntryPosition()
	if p.writer.Bytes() >= p.run.SegmentBytes() && entry != p.last {
		if err := p.put(ctx, p.last); err != nil {
			return err
		}
	}
	p.last = entry
	return p.writer.Append(m)
}

// put stores the piece that fills, and begins the next one.
func (p *pieces) put(ctx context.Context, through segments.Position) error {
	covers, rowBytes := segments.Range{After: p.after, Through: through}, p.writer.Bytes()
	sealed, err := p.writer.Seal(covers)
	if err != nil {
		return err
	}
	p.writer, p.after = p.run.newWriter(), through
	p.updateLedgers(sealed.Ledgers)
	return p.run.putSegment(ctx, p.upload, part{seal: func() (*segments.Sealed, error) { return sealed, nil }, covers: covers, rowBytes: rowBytes})
}

// updateLedgers gives the ledgers of the upload the fingerprints of the rows that are stored. Those of an input with
// positions stay, because the next run compares them with the records as they come.
func (p *pieces) updateLedgers(stored []segments.Ledger) {
	if p.upload.segment.origins[0].hasID {
		return
	}
	all := p.upload.edit.Ledgers
	for _, piece := range stored {
		l := &all[slices.IndexFunc(all, func(l segments.Ledger) bool { return l.Ledger == piece.Ledger })]
		if l.First == piece.First {
			l.FirstRow = piece.FirstRow
		}
		l.LastRow, l.LastAt = piece.LastRow, piece.LastAt
	}
}
