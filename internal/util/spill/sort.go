package spill

import (
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"slices"

	"github.com/klauspost/compress/s2"
)

// Key orders records.
type Key [3]uint64

func (k *Key) compare(other *Key) int {
	for i := range k {
		if k[i] != other[i] {
			return cmp.Compare(k[i], other[i])
		}
	}
	return 0
}

// Record is what is sorted.
type Record struct {
	Key  Key
	Data []byte
}

// Sorter is an external merge sort. It gathers records in memory. When that is full, it writes them in order to a
// temporary file, as a compressed run. So few records need no file.
type Sorter struct {
	maxBytes int
	data     []byte
	entries  []entry
	warmed   byte // keeps the compiler from leaving out the reads of warm

	file *File
	runs []*io.SectionReader
	end  int64 // of the file
}

// entry is a record in memory.
type entry struct {
	key      Key
	from, to uint32 // in data
}

const (
	entryBytes = 32
	blockBytes = 32 << 10       // that are compressed together
	runBytes   = 4 * blockBytes // of memory to read a run
)

// NewSorter returns a sorter that takes about so much memory, and that of a record for each run that it merges.
func NewSorter(maxBytes int64) *Sorter { return &Sorter{maxBytes: int(min(maxBytes, 1<<30))} }

// Add adds a copy of a record.
func (s *Sorter) Add(key Key, data []byte) error {
	if len(s.entries) > 0 && len(s.data)+len(data)+entryBytes*len(s.entries) > s.maxBytes {
		if err := s.flush(); err != nil {
			return err
		}
	}
	s.entries = append(s.entries, entry{key, uint32(len(s.data)), uint32(len(s.data) + len(data))})
	s.data = append(s.data, data...)
	return nil
}

func (s *Sorter) flush() error {
	err := s.write(context.Background(), s.inMemory())
	s.entries, s.data = s.entries[:0], s.data[:0]
	return err
}

// Sorted returns a reader of all records in the order of their keys. It can be called again.
func (s *Sorter) Sorted(ctx context.Context) (Reader, error) {
	if s.file == nil {
		return s.inMemory(), nil
	}
	if len(s.entries) > 0 {
		if err := s.flush(); err != nil {
			return nil, err
		}
	}
	s.entries, s.data = nil, nil
	for most := max(2, s.maxBytes/runBytes); len(s.runs) > most; {
		n := min(most, len(s.runs)-most+1)
		if err := s.write(ctx, mergeRuns(s.runs[:n])); err != nil {
			return nil, err
		}
		s.runs = s.runs[n:]
	}
	return mergeRuns(s.runs), nil
}

// Close frees the memory and the file.
func (s *Sorter) Close() {
	if s.file != nil {
		_ = s.file.Close()
	}
	*s = Sorter{}
}

// Reader sets the next record, whose Data is valid until the next call. After the last one it returns io.EOF.
type Reader func(*Record) error

func (s *Sorter) inMemory() Reader {
	sortEntries(s.entries, 64)
	rest := s.entries
	return func(r *Record) error {
		if len(rest) == 0 {
			return io.EOF
		}
		if len(rest)%warmedAtOnce == 0 {
			s.warm(rest[:warmedAtOnce])
		}
		*r, rest = Record{rest[0].key, s.data[rest[0].from:rest[0].to]}, rest[1:]
		return nil
	}
}

const warmedAtOnce = 64

// warm brings the data of some entries into the cache, all at once. A reader would wait for one after the other.
func (s *Sorter) warm(list []entry) {
	var sum byte
	for _, e := range list {
		if e.from < e.to {
			sum += s.data[e.from] + s.data[e.to-1]
		}
	}
	s.warmed = sum
}

// sortEntries sorts entries whose first words differ only in so many low bits. Those words are mostly digests, of which one byte or two
// leave only a few entries to compare.
func sortEntries(list []entry, bits int) {
	const few, mostBits = 24, 16 // of a word that are tried
	if len(list) <= few || bits <= 64-mostBits {
		slices.SortFunc(list, func(a, b entry) int { return a.key.compare(&b.key) })
		return
	}
	bits -= 8
	var next, ends [256]int
	for i := range list {
		ends[byte(list[i].key[0]>>bits)]++
	}
	for b := 1; b < len(ends); b++ {
		next[b] = ends[b-1]
		ends[b] += next[b]
	}
	from := 0
	for b, end := range ends {
		for next[b] < end {
			home := byte(list[next[b]].key[0] >> bits)
			list[next[b]], list[next[home]] = list[next[home]], list[next[b]]
			next[home]++
		}
		sortEntries(list[from:end], bits)
		from = end
	}
}

// headBytes is the size of a key and a length, which stand before the data of each record of a run.
const headBytes = 28

// write adds a run to the file.
func (s *Sorter) write(ctx context.Context, next Reader) (err error) {
	if s.file == nil {
		if s.file, err = NewFile(); err != nil {
			return err
		}
	}
	w := s2.NewWriter(s.file, s2.WriterBlockSize(blockBytes), s2.WriterConcurrency(1))
	var r Record
	var b []byte
	for err = next(&r); err == nil; err = cmp.Or(err, ctx.Err(), next(&r)) {
		for _, word := range r.Key {
			b = binary.LittleEndian.AppendUint64(b, word)
		}
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(r.Data))), r.Data...)
		if len(b) >= blockBytes {
			_, err = w.Write(b)
			b = b[:0]
		}
	}
	if err != io.EOF {
		return err
	}
	if _, err := w.Write(b); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	begin := s.end
	s.end, err = s.file.Seek(0, io.SeekCurrent)
	s.runs = append(s.runs, io.NewSectionReader(s.file, begin, s.end-begin))
	return failed(err)
}

func readRun(run *io.SectionReader) Reader {
	in := s2.NewReader(io.NewSectionReader(run, 0, run.Size()), s2.ReaderMaxBlockSize(blockBytes))
	var head [headBytes]byte
	var data []byte
	return func(r *Record) error {
		if _, err := io.ReadFull(in, head[:]); err == io.EOF {
			return err
		} else if err != nil {
			return failed(err)
		}
		for i := range r.Key {
			r.Key[i] = binary.LittleEndian.Uint64(head[8*i:])
		}
		size := int(binary.LittleEndian.Uint32(head[24:]))
		if cap(data) > blockBytes {
			data = nil
		}
		data = slices.Grow(data[:0], size)[:size]
		_, err := io.ReadFull(in, data)
		r.Data = data
		return failed(err)
	}
}

func mergeRuns(runs []*io.SectionReader) Reader {
	readers := make([]Reader, len(runs))
	for i, run := range runs {
		readers[i] = readRun(run)
	}
	return Merge(readers...)
}

// Merge returns the records of sorted readers in order.
func Merge(readers ...Reader) Reader {
	var open cursors
	return func(r *Record) error {
		if len(open) > 0 {
			switch err := open[0].next(&open[0].Record); err {
			case nil:
			case io.EOF:
				open[0] = open[len(open)-1]
				open = open[:len(open)-1]
			default:
				return err
			}
			open.sinkFirst()
		}
		for ; len(readers) > 0; readers = readers[1:] {
			c := &cursor{next: readers[0]}
			if err := c.next(&c.Record); err == nil {
				at, _ := slices.BinarySearchFunc(open, c, func(a, b *cursor) int { return a.Key.compare(&b.Key) })
				open = slices.Insert(open, at, c) // a sorted list is a heap
			} else if err != io.EOF {
				return err
			}
		}
		if len(open) == 0 {
			return io.EOF
		}
		*r = open[0].Record
		return nil
	}
}

type cursor struct {
	Record
	next Reader
}

// cursors is a heap with the lowest key first.
type cursors []*cursor

// sinkFirst moves the first cursor to its place.
func (c cursors) sinkFirst() {
	for at, child := 0, 1; child < len(c); at, child = child, 2*child+1 {
		if child+1 < len(c) && c[child+1].Key.compare(&c[child].Key) < 0 {
			child++
		}
		if c[child].Key.compare(&c[at].Key) >= 0 {
			return
		}
		c[at], c[child] = c[child], c[at]
	}
}
