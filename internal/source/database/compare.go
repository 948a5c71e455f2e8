package database

import (
	"context"
	"encoding/binary"
	"io"
	"iter"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A repair adds only differences. It joins digests of the topic's rows with digests of the table's, and notes the places of the rows that
// differ. A second scan of the same snapshot then fetches those. So the temporary files have some 100 bytes for a row, however wide it is.

// Place is that of a row in a scan. Places ascend as the scan goes on.
type Place struct {
	Part int
	Row  uint64
}

// StoredRow is a row that the topic has.
type StoredRow struct {
	ID       reconcile.Identity // the digest of its key; for a table without a key see twins.go
	Values   segments.Digest    // zero if they were not read
	Key      []byte
	IsMarked bool
}

// TableRow is a row that a scan has found.
type TableRow struct {
	Place
	ID     reconcile.Identity // the digest of its key; without one, the first half is that of Values
	Values segments.Digest

	IsRepeated bool // the scan has found its key before; Compare sets it
}

// Stored says which rows of a topic are read, and how. The zero value reads the keys of all rows.
type Stored struct {
	IsKeyless bool // the table has no key

	// Digest returns TableRow.Values for a stored value. If it is nil, values are not read.
	Digest func(value []byte) segments.Digest

	// Messages yields some of the topic's rows in place of all. It may be nil.
	Messages iter.Seq2[segments.Message, error]
}

// StoredView has the messages of the import's own transaction, too.
func StoredView(withValues bool) readerlib.Options {
	return readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted, HeadersOnly: !withValues}
}

// lastMessage is the fold of the stored rows. The last message is what the database had, also if the topic's fold shows another.
const lastMessage = fold.Rule(0)

// NewSorter returns a sorter for the memory of the import.
func (w *Writer) NewSorter() *spill.Sorter { return reconcile.NewSorter(w.To.Env.MaxMemory) }

// Compare commits what was added so far, and reads the topic while scan passes the rows of the table to add. scan must add no messages.
// Compare then calls pair for each row of either side, in no useful order. A row that one side lacks is nil there. The rows are valid during the call.
func (w *Writer) Compare(ctx context.Context, stored Stored, scan func(_ context.Context, add func(*TableRow) error) error, pair func(*StoredRow, *TableRow) error) error {
	if err := w.Run.CommitSoFar(ctx); err != nil {
		return err
	}
	join := reconcile.NewJoin(w.Run.Topic().Hasher(), lastMessage, w.To.Env.MaxMemory)
	defer join.Close()
	storedSide, wantedSide := join.Sides()
	both, reading := errgroup.WithContext(ctx)
	both.Go(func() error { return w.sortStored(reading, stored, storedSide) })
	both.Go(func() error { return scan(reading, adderTo(wantedSide, stored.IsKeyless)) })
	if err := both.Wait(); err != nil {
		return err
	}

	endTwins := func() error { return nil }
	if stored.IsKeyless {
		twins := &twinPairs{pair: pair}
		pair, endTwins = twins.take, twins.end
	}
	var storedRow StoredRow
	var tableRow TableRow
	err := join.Each(ctx, func(held, want *reconcile.State) error {
		s, t := storedRow.set(held), tableRow.set(want)
		if s == nil && t == nil {
			return nil
		}
		return pair(s, t)
	})
	if err != nil {
		return err
	}
	return endTwins()
}

// adderTo returns a function that adds the rows of a scan to a side of a join. Their messages have digests as values, and places as notes.
func adderTo(side *reconcile.Side, isKeyless bool) func(*TableRow) error {
	var number uint64
	var place []byte
	m := segments.Message{Key: []byte{}}
	return func(row *TableRow) error {
		number++
		id := row.ID
		if isKeyless {
			id[1] = number
		}
		m.Value = row.Values[:]
		place = appendPlace(place[:0], row.Place)
		return side.Add(id, number, &m, place)
	}
}

func appendPlace(dst []byte, p Place) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(p.Part)), p.Row)
}

func cutPlace(data []byte) (_ Place, rest []byte) {
	part, partBytes := binary.Uvarint(data)
	row, rowBytes := binary.Uvarint(data[partBytes:])
	return Place{int(part), row}, data[partBytes+rowBytes:]
}

// set returns r as the row of a state, or nil if that has none.
func (r *TableRow) set(s *reconcile.State) *TableRow {
	if s.Key == nil {
		return nil
	}
	r.ID, r.Values, r.IsRepeated = s.Identity, segments.Digest(s.Value), s.FirstNumber != s.Number
	r.Place, _ = cutPlace(s.Note)
	return r
}

// set returns r as the row of a state, or nil if that has none.
func (r *StoredRow) set(s *reconcile.State) *StoredRow {
	if !fold.HasValue(&s.Message) {
		return nil
	}
	*r = StoredRow{ID: s.Identity, Key: s.Key, IsMarked: s.Exactness != segments.Exact}
	copy(r.Values[:], s.Value)
	return r
}

// sortStored adds the messages of the topic to a side, with digests in place of their values.
func (w *Writer) sortStored(ctx context.Context, stored Stored, side *reconcile.Side) error {
	topic, messages := w.Run.Topic(), stored.Messages
	if messages == nil {
		messages = source.Read(ctx, topic, StoredView(stored.Digest != nil))
	}
	var number uint64
	var values segments.Digest
	for m, err := range messages {
		if err != nil {
			return err
		}
		if m.Key == nil {
			continue
		}
		id := reconcile.IdentityOf(topic.Hasher().Digest(m.Key))
		if stored.IsKeyless {
			id = storedTwinID(id, m.Key)
		}
		digested := segments.Message{Kind: m.Kind, Key: m.Key, Exactness: m.Exactness}
		if stored.Digest != nil && fold.HasValue(&m) {
			values = stored.Digest(m.Value)
			digested.Value = values[:]
		}
		number++
		if err := side.Add(id, number, &digested, nil); err != nil {
			return err
		}
	}
	return w.CheckNotOvertaken(ctx)
}

// CheckNotOvertaken belongs after each reading of the stored rows. It returns ingest.ErrSourceMoved if another import or an erasure has
// committed during this try. The rows may then be newer than the try knows, and a doubt about them would outlive it.
func (w *Writer) CheckNotOvertaken(ctx context.Context) error {
	latest, err := w.Run.Topic().Latest(ctx)
	if err != nil {
		return err
	}
	if turnOf(latest) != turnOf(w.Run.Version()) || latest.ErasedIn != w.Start.ErasedIn {
		return ingest.ErrSourceMoved
	}
	return nil
}

// turnOf returns 0 for a version without the cursor of a database.
func turnOf(m *manifest.Manifest) int64 {
	if cursor := m.Database(); cursor != nil {
		return cursor.Turn
	}
	return 0
}

// StoredRows yields the rows of a topic in the order of their identities.
type StoredRows struct {
	side  *reconcile.Side
	keys  *reconcile.Keys
	state reconcile.State
	row   StoredRow
}

// ReadStored commits what was added so far, and reads the topic. The caller closes the result.
func (w *Writer) ReadStored(ctx context.Context, stored Stored) (_ *StoredRows, err error) {
	if err := w.Run.CommitSoFar(ctx); err != nil {
		return nil, err
	}
	s := &StoredRows{side: reconcile.NewSide(w.To.Env.MaxMemory)}
	err = w.sortStored(ctx, stored, s.side)
	if err == nil {
		s.keys, err = s.side.Keys(ctx, lastMessage)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Next returns the next row, which is valid until the next call, or nil after the last one.
func (s *StoredRows) Next() (*StoredRow, error) {
	for {
		err := s.keys.Next(&s.state)
		if err == io.EOF {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		if row := s.row.set(&s.state); row != nil {
			return row, nil
		}
	}
}

// Close frees the memory and the temporary file.
func (s *StoredRows) Close() { s.side.Close() }

// Difference says how a topic differs from a row of its table.
type Difference byte

// The differences.
const (
	RowAbsent Difference = iota // it lacks the row
	RowChanged
	RowMigrated // only in columns that are new or redefined, or in its mark
)

// Differences collects the places of differing rows in any order, and gives them to the second scan in order. Close it afterwards.
type Differences struct {
	Count  int64
	Absent int64 // how many of them the topic lacks

	sorter *spill.Sorter
	read   spill.Reader
	next   spill.Record
	isOver bool
}

// NewDifferences returns an empty list.
func (w *Writer) NewDifferences() *Differences { return &Differences{sorter: w.NewSorter()} }

// Close frees the memory and the temporary file.
func (d *Differences) Close() { d.sorter.Close() }

// Add notes a row.
func (d *Differences) Add(at Place, how Difference) error {
	d.Count++
	if how == RowAbsent {
		d.Absent++
	}
	return d.sorter.Add(spill.Key{uint64(at.Part), at.Row}, []byte{byte(how)})
}

// Sort follows the last Add.
func (d *Differences) Sort(ctx context.Context) (err error) {
	if d.read, err = d.sorter.Sorted(ctx); err != nil {
		return err
	}
	return d.advance()
}

func (d *Differences) advance() error {
	err := d.read(&d.next)
	d.isOver = err == io.EOF
	if d.isOver {
		return nil
	}
	return err
}

// Next returns the place of the next differing row, or false after the last one.
func (d *Differences) Next() (Place, bool) {
	return Place{int(d.next.Key[0]), d.next.Key[1]}, !d.isOver
}

// Take reports whether the row at a place is the next one that differs, and if so passes it.
func (d *Differences) Take(at Place) (how Difference, differs bool, _ error) {
	if next, hasNext := d.Next(); !hasNext || next != at {
		return 0, false, nil
	}
	how = Difference(d.next.Data[0])
	err := d.advance()
	return how, err == nil, err
}
