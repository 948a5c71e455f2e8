package snapshot

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// digester makes the digests by which rows are compared. It is not safe for concurrent use, but its copies are independent as long as it
// has not been used.
type digester struct {
	hasher  segments.Hasher
	seed    uint64
	columns *Layout

	// kept is nil unless there is an audit. It has the columns that were not migrated, of which alone the second half of a digest is.
	kept *Layout

	scanner jsonscan.Scanner
	room    []byte
}

func (r *Copier) newDigester(columns *Layout) digester {
	hasher := r.Run.Topic().Hasher()
	return digester{hasher: hasher, seed: reconcile.IdentityOf(hasher.Digest(nil))[0], columns: columns, kept: r.audit.kept}
}

// sum returns a digest that is only compared within this process. The keys of rows without one have that of the topic's hasher, though.
func (d *digester) sum(text []byte) segments.Digest {
	if len(d.columns.Key) == 0 {
		return d.hasher.Digest(text)
	}
	return xxh3.Hash128Seed(text, d.seed).Bytes()
}

// ofTable returns the digest of a value that the layout has made.
func (d *digester) ofTable(value []byte) segments.Digest {
	if d.kept == nil || len(d.kept.Fields) == len(d.columns.Fields) {
		return d.sum(d.columns.essence(value))
	}
	return d.ofStored(value)
}

// ofStored is ofTable for a value that may have other members.
func (d *digester) ofStored(value []byte) segments.Digest {
	essence := d.columns.essence(value)
	digest := d.sum(essence)
	if d.kept == nil {
		return digest
	}
	if kept := d.kept.essence(d.keptOf(value)); !bytes.Equal(kept, essence) {
		ofKept := d.sum(kept)
		copy(digest[len(digest)/2:], ofKept[len(digest)/2:])
	}
	return digest
}

// keptOf returns an object with just the kept columns, in the order of the table. An absent one is null.
func (d *digester) keptOf(value []byte) []byte {
	if _, err := d.scanner.Value(value); err != nil {
		return value
	}
	members, next := d.scanner.Members, 0
	isNamed := func(m jsonscan.Member, f *Field) bool {
		return bytes.Equal(value[m.NameFrom:m.NameTo], f.member[len(","):len(f.member)-len(":")])
	}
	for next < min(len(members), len(d.kept.Fields)) && isNamed(members[next], &d.kept.Fields[next]) {
		next++
	}
	if next == len(members) && next == len(d.kept.Fields) {
		return value
	}
	next = 0
	d.room = d.room[:0]
	for i := range d.kept.Fields {
		f := &d.kept.Fields[i]
		at := next // where it usually is
		if at >= len(members) || !isNamed(members[at], f) {
			at = slices.IndexFunc(members, func(m jsonscan.Member) bool { return isNamed(m, f) })
		}
		d.room = append(d.room, f.member...)
		if at < 0 {
			d.room = append(d.room, "null"...)
			continue
		}
		d.room, next = append(d.room, members[at].Value(value)...), at+1
	}
	if len(d.room) > 0 {
		d.room[0] = '{'
	}
	return append(d.room, '}')
}

// differInKeptColumns takes two digests of a digester.
func differInKeptColumns(a, b segments.Digest) bool {
	return reconcile.IdentityOf(a)[1] != reconcile.IdentityOf(b)[1]
}

// digestRows calls use for each row of the region, in order.
func (c *comparison) digestRows(ctx context.Context, use func(*database.TableRow) error) error {
	if len(c.columns.Key) > 0 && c.Decoder == nil {
		for i := range c.region.Parts {
			if err := c.digestPart(ctx, i, use); err != nil {
				return PauseAfterDDL(err)
			}
		}
		return nil
	}
	d := c.newDigester(c.columns)
	return c.scan(ctx, c.region, c.columns, func(at database.Place, row []pgoutput.Value) error {
		if c.Table.Key == nil && c.Bad != nil && errors.As(c.Bad.Err, new(limits.NeedsMemory)) {
			c.unidentified = c.Bad.Err
		}
		digested := d.ofRow(at, row, &c.Value)
		return use(&digested)
	})
}

// ofRow takes the texts of a row.
func (d *digester) ofRow(at database.Place, row []pgoutput.Value, room *[]byte) database.TableRow {
	*room = d.columns.AppendValue((*room)[:0], row)
	digested := database.TableRow{Place: at, Values: d.ofTable(*room)}
	digested.ID[0] = reconcile.IdentityOf(digested.Values)[0]
	if len(d.columns.Key) > 0 {
		*room = d.columns.AppendKey((*room)[:0], row)
		digested.ID = reconcile.IdentityOf(d.hasher.Digest(*room))
	}
	return digested
}

// digestChunk is a copy of some rows of a scan, and then their digests.
type digestChunk struct {
	digester
	batchChunk
	digested []database.TableRow
	err      error
}

// digestPart is digestRows for a part of a table with a key. Other goroutines make the digests, from column batches.
func (c *comparison) digestPart(ctx context.Context, part int, use func(*database.TableRow) error) error {
	const chunkBytes = 1 << 20
	fields, last := c.fetched(c.columns), c.region.lastBefore(part)
	chunks := database.NewChunks(func(chunk *digestChunk) error {
		defer chunk.reset()
		return chunk.each(&last, use)
	})
	defer chunks.Close()
	start := func() error {
		if chunks.Filling.columns == nil {
			chunks.Filling.digester = c.newDigester(c.columns)
		}
		return chunks.Start(func(chunk *digestChunk) { chunk.err = chunk.digest(c.Table.Name, part, fields) })
	}
	err := c.Scans.Scan(ctx, c.region.Parts[part], last, fields, func(rows server.Rows, count int) error {
		filling := chunks.Filling
		filling.data = append(filling.data, rows...)
		filling.rows += count
		size := len(filling.data)
		if size < chunkBytes {
			return nil
		}
		if err := start(); err != nil || size <= 4*chunkBytes {
			return err
		}
		return chunks.Flush() // large rows go one at a time
	})
	if err == nil {
		err = start()
	}
	if err != nil {
		return err
	}
	return chunks.Flush()
}

func (c *digestChunk) digest(table string, part int, fields []Field) error {
	c.digested = c.digested[:0]
	if c.rows >= database.LeastBatchRows && c.digestBatch(part, fields) {
		return nil
	}
	var parsed rowChunk
	var texts, room []byte
	row := make([]pgoutput.Value, len(fields))
	return parsed.each(table, c.data, fields, new(uint64), func(id uint64, values [][]byte) error {
		if err := setTexts(row, fields, values, &texts); err != nil {
			return err
		}
		c.digested = append(c.digested, c.ofRow(database.Place{Part: part, Row: id}, row, &room))
		return nil
	})
}

// digestBatch reports false if the rows make no batch.
func (c *digestChunk) digestBatch(part int, fields []Field) bool {
	m := newBatchMaker(c.columns, fields, c.rows)
	values := c.shred(m, len(fields)*mostColumnsPerField, func() {
		for _, id := range m.group.ids {
			c.digested = append(c.digested, database.TableRow{Place: database.Place{Part: part, Row: id}})
		}
	})
	if values == nil {
		c.digested = c.digested[:0]
		return false
	}
	defer values.Release()
	values.Print(func(i int, value []byte) {
		row := &c.digested[i]
		row.ID, row.Values = reconcile.IdentityOf(c.hasher.Digest(m.keys.Text(i))), c.ofTable(value)
	})
	return true
}

// mostColumnsPerField is how many columns of a batch the members of JSON values may take.
const mostColumnsPerField = 16

// each calls use for the rows, whose ids must follow the last one, which it updates.
func (c *digestChunk) each(last *uint64, use func(*database.TableRow) error) error {
	if c.err != nil {
		return c.err
	}
	for i := range c.digested {
		row := &c.digested[i]
		if row.Row <= *last {
			return errDisorder
		}
		*last = row.Row
		if err := use(row); err != nil {
			return err
		}
	}
	return nil
}
