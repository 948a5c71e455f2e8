package segments

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// DefaultBatchBytes is the BatchBytes of settings that name none.
const DefaultBatchBytes = 1 << 20

// maxBatchBytes keeps the offsets of a batch's columns in 31 bits.
const maxBatchBytes = math.MaxInt32

// WriterSettings say how a segment is written.
type WriterSettings struct {
	Topic       string      // id of the topic, kept in the file
	Writer      string      // name and version of the program, kept in the file: "ledgerfold 1.2.3"
	BatchBytes  int64       // a record batch is closed at this size; at least one row; 0 is DefaultBatchBytes
	Compression Compression // of column buffers; empty is none
	Layout      Layout      // with LayoutColumns, typed columns get Zstandard in place of LZ4

	// IsOriginal says that the segment will be compacted. With LayoutColumns, its key index gets pages only if
	// they take less than a tenth of the segment's size, or at most a 16th of BatchBytes, or if most of its rows are of a snapshot.
	IsOriginal bool
}

// Writer builds one segment and its key index in memory. Rows go in in
// position order. It is not safe for concurrent use.
//
// Rows are gathered into record batches of bounded size. Other goroutines compress the full
// ones and hash their keys. They end by themselves, so a Writer can be dropped. The same rows
// and settings make the same bytes, on any number of cores.
type Writer struct {
	settings WriterSettings
	hasher   Hasher
	sealed   bool
	window   int // of Zstandard, for the next batch

	fields *shred.Schema // nil with LayoutRows

	filling *batch // nil between two batches
	batches []*batch
	encoded int // batches, from the first, that are known to be

	measured measured // see Reaches

	tally       tally
	ledgers     []Ledger
	first, last Position
	rows        uint32
	bytes       int64

	snapshotRows uint32 // see Batch.IsOfSnapshot

	hasNanos            bool // an event time is finer than a millisecond
	lacksValueChecksums bool // see Sealed

	validKeys [8]string // of the properties of the last rows, by their places
}

// batch is one record batch on its way into the file.
type batch struct {
	Block
	bytes    int64
	limit    int64 // of bytes
	window   int
	contents // until it is encoded

	before, hasFields chan struct{} // closed when the batch before, and this one, has got its fields

	encoding sync.WaitGroup // of what follows
	message  *encodedBatch
	index    indexPart
	err      error
}

// NewWriter starts a segment; digests of its keys come from h.
func NewWriter(s WriterSettings, h Hasher) *Writer {
	if s.BatchBytes <= 0 {
		s.BatchBytes = DefaultBatchBytes
	}
	s.BatchBytes = min(s.BatchBytes, maxBatchBytes)
	if s.Compression == "" {
		s.Compression = CompressionNone
	}
	w := &Writer{settings: s, hasher: h, window: farWindow, first: None, last: None}
	if s.Layout == LayoutColumns {
		w.fields = new(shred.Schema)
	}
	return w
}

// Append adds a row, whose memory stays the caller's. It fails if m does not
// lie after the row before it, or does not fit its kind. A row that is refused
// leaves the segment as it was.
func (w *Writer) Append(m *Message) error {
	size := m.Bytes()
	if err := w.check(m, size); err != nil {
		return fmt.Errorf("append row at %s: %w", m.Position, err)
	}
	if w.filling != nil && w.filling.bytes+size > w.filling.limit {
		w.closeBatch()
	}
	w.addToLedger(m)
	if w.filling == nil {
		w.filling = &batch{Block: Block{FirstRow: w.rows, First: m.Position, MaxPublish: m.PublishTime}, contents: newContents()}
		w.filling.limit = w.batchLimit(m)
	}
	b := w.filling
	isAlone := size > max(b.limit, largeRowBytes) // no other row fits, and its copies must be free before the next one is read
	if isAlone {
		b.borrow(m) // the batch is encoded before this call returns
	} else {
		b.columns.add(m)
	}
	b.Rows++
	b.MaxPublish = max(b.MaxPublish, m.PublishTime)
	b.bytes += size

	w.tally.add(m)
	w.hasNanos = w.hasNanos || len(b.columns.nanos) > 0
	if w.rows == 0 {
		w.first = m.Position
	}
	w.last = m.Position
	w.rows++
	w.bytes += size
	if isAlone {
		w.closeBatch()
	}
	return nil
}

func (w *Writer) check(m *Message, size int64) error {
	if w.sealed {
		return errors.New("the segment is sealed")
	}
	if !m.Position.After(w.last) {
		return fmt.Errorf("it does not lie after %s", w.last)
	}
	if err := m.check(All); err != nil {
		return err
	}
	if size > maxBatchBytes {
		return fmt.Errorf("its %d bytes are more than the %d a batch can hold", size, int64(maxBatchBytes))
	}
	if w.rows == math.MaxUint32 {
		return errors.New("the segment is full of rows")
	}
	if m.Producer.V != "" && !utf8.ValidString(m.Producer.V) {
		return fmt.Errorf("producer %q is not UTF-8", m.Producer.V)
	}
	for i := range m.Properties {
		key, known := m.Properties[i].Key, &w.validKeys[i%len(w.validKeys)]
		if key == *known {
			continue
		}
		if !utf8.ValidString(key) {
			return fmt.Errorf("property key %q is not UTF-8", key)
		}
		*known = strings.Clone(key)
	}
	return nil
}

// addToLedger makes the next row the last one of its ledger. Markers are part of it.
func (w *Writer) addToLedger(m *Message) {
	p := m.Position
	if n := len(w.ledgers); n == 0 || p.Ledger != w.last.Ledger {
		w.noteLastRow()
		w.ledgers = append(w.ledgers, Ledger{Ledger: p.Ledger, First: p.Entry, MaxPublish: m.PublishTime})
		if p.Batch <= 0 {
			w.ledgers[n].FirstRow = FingerprintOf(m)
		}
	}
	l := &w.ledgers[len(w.ledgers)-1]
	l.Last, l.LastAt, l.MaxPublish = p.Entry, max(p.Batch, 0), max(l.MaxPublish, m.PublishTime)
}

// noteLastRow gives the fingerprint of the last row to its ledger, when that or the batch ends.
func (w *Writer) noteLastRow() {
	if w.filling != nil {
		w.ledgers[len(w.ledgers)-1].LastRow = w.filling.columns.lastFingerprint()
	}
}

// encodingBytes is about how much the batches have that wait to be encoded. It grows with the segment, whose size follows
// the memory of the process.
func (w *Writer) encodingBytes() int64 { return max(8<<20, w.bytes/2) }

// largeRowBytes is the size of a row from which its copies matter for the memory of the process.
const largeRowBytes = 8 << 20

func (w *Writer) closeBatch() {
	w.noteLastRow()
	w.beginEncoding(w.filling)
	w.filling = nil
}

// beginEncoding adds a batch that ends with the last row.
func (w *Writer) beginEncoding(b *batch) {
	b.hasFields = make(chan struct{})
	if n := len(w.batches); n > 0 {
		b.before = w.batches[n-1].hasFields
	}
	b.Last, w.batches = w.last, append(w.batches, b)
	// The trial takes as long as two batches, which a small segment would not earn back.
	if w.settings.Compression == CompressionZstd && len(w.batches) == 4 && !w.sealed {
		w.window = bestWindow(b.columns.arrays[columnValue].data)
	}
	b.window = w.window
	cores := runtime.GOMAXPROCS(0)
	if cores == 1 || w.sealed || b.bytes < chunkBytes || (b.Rows == 1 && b.bytes > largeRowBytes) { // a goroutine would gain nothing, and a borrowed value must be returned
		w.encode(b, w.sealed && len(w.batches) == 1)
		return
	}
	b.encoding.Go(func() { w.encode(b, false) })
	for most := min(2*cores, int(w.encodingBytes()/b.bytes)); len(w.batches)-w.encoded > most; w.encoded++ {
		w.batches[w.encoded].encoding.Wait()
	}
}

// encode makes the message of a batch, and its part of the key index. isOnly says that the segment has no other batch.
func (w *Writer) encode(b *batch, isOnly bool) {
	c := b.columns
	if !c.hasPositions() {
		c.setPlaces(b.First, b.MaxPublish)
	}
	if w.fields != nil {
		b.message, b.err = w.encodeShredded(b, isOnly)
	} else {
		b.message, b.err = encode(c, b.bytes, w.settings.Compression, b.window, LayoutRows)
	}
	_, keys := c.finish(columnKey)
	b.index.fill(&w.hasher, keyColumn{keys[0], arrow.GetData[int32](keys[1]), keys[2]}, c.arrays[columnKind].data, b.FirstRow)
	for i, change := range c.changes {
		if change.exactness != Exact {
			b.index.inexact = append(b.index.inexact, b.FirstRow+uint32(i))
		}
	}
	b.release(b.bytes)
}

// Rows is the number of rows so far.
func (w *Writer) Rows() int { return int(w.rows) }

// First is the position of the first row; None without one.
func (w *Writer) First() Position { return w.first }

// Bytes is the size of the rows so far (Message.Bytes), before compression.
func (w *Writer) Bytes() int64 { return w.bytes }

// Seal ends the segment, which covers r: all its rows lie in r. The writer
// cannot be used any more, whatever comes of it. A segment without rows cannot
// be sealed.
func (w *Writer) Seal(r Range) (*Sealed, error) {
	if w.sealed {
		return nil, errors.New("seal segment: it is sealed")
	}
	w.sealed = true
	if w.rows == 0 {
		return nil, fmt.Errorf("seal segment %s: it has no rows", r)
	}
	if l := w.settings.Layout; l != LayoutRows && l != LayoutColumns {
		return nil, fmt.Errorf("seal segment %s: layout %q is unknown", r, l)
	}
	if w.filling != nil {
		w.closeBatch()
	}
	if !r.Contains(w.first) || !r.Contains(w.last) {
		return nil, fmt.Errorf("seal segment %s: its rows from %s to %s leave the range", r, w.first, w.last)
	}
	sealed := &Sealed{Data: new(Buffer), HasEventNanos: w.hasNanos, LacksValueChecksums: w.lacksValueChecksums}
	w.tally.fill(&sealed.Info)
	sealed.Info.Layout = w.settings.Layout
	sealed.Ledgers = w.ledgers
	outline, err := w.writeData(sealed, r)
	if err != nil {
		return nil, fmt.Errorf("seal segment %s: %w", r, err)
	}
	parts := make([]indexPart, len(w.batches))
	for i, b := range w.batches {
		parts[i] = b.index
	}
	w.batches = nil
	style := pagesAndFilter
	if !w.pagesPay(int64(entryBytes*countEntries(parts)), sealed.Info.Bytes) {
		sealed.keys, sealed.outline = parts, outline
		style, outline.Secret = onlyFilter, w.hasher.secret[:]
	}
	steps := []func(){
		func() { sealed.Index, sealed.Info.Index, err = writeIndex(parts, outline, style) },
		func() { sealed.Info.SHA256 = sha256Of(sealed.Data) },
	}
	ahead.Share(len(steps), 1+int(sealed.Info.Bytes/sharedBytes), func(i int) { steps[i]() })
	if err != nil {
		return nil, fmt.Errorf("seal segment %s: %w", r, err)
	}
	return sealed, nil
}

// pagesPay reports whether the key index gets pages of a size, in a segment of a size. A small index is read with one request,
// and without pages the keys would take a second one.
func (w *Writer) pagesPay(pages, segment int64) bool {
	isKept := !w.settings.IsOriginal || w.snapshotRows > w.rows/2
	return w.fields == nil || isKept || pages < segment/10 || pages <= w.settings.BatchBytes/16
}

// Sealed is a finished segment, ready to be put. Its two bodies are the whole
// of the two objects.
type Sealed struct {
	Info  Info
	Data  *Buffer // the Arrow IPC file
	Index *Buffer // the key index

	Ledgers []Ledger // of its rows, in order

	// HasEventNanos says that an event time is finer than a millisecond.
	HasEventNanos bool

	// LacksValueChecksums says that some blocks never were JSON, and have only the checksums of their stored bytes. Only a Batch makes
	// such a block.
	LacksValueChecksums bool

	// If the index has no pages.
	keys    []indexPart
	outline head
}

// MakePages is File.MakePages for all digests, and hashes no key again. It is for a segment whose index has no pages.
func (s *Sealed) MakePages() (*Buffer, IndexInfo, error) {
	return writeIndex(s.keys, s.outline, onlyPages)
}
