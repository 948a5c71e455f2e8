package replay

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"runtime"
	"sort"

	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Values are the merged values of a replayed version, which no segment has. They are stored in order of position, in a
// temporary file unless they are few. The file is removed when the Values are no longer referenced. Values are safe for
// concurrent use.
type Values struct {
	data  io.ReaderAt
	size  int64
	pages []page
}

// page is a place where a search can begin to read.
type page struct {
	first  segments.Position
	offset int64
}

const (
	pageBytes      = 16 << 10
	maxBufferBytes = 1 << 20
	valueHeadBytes = 32 // the sort key and the length, before each value
)

func sortKey(p segments.Position) spill.Key {
	return spill.Key{uint64(p.Ledger), uint64(p.Entry), uint64(int64(p.Batch) + 1)}
}

func positionOf(k spill.Key) segments.Position {
	return segments.Position{Ledger: int64(k[0]), Entry: int64(k[1]), Batch: int32(int64(k[2]) - 1)}
}

// storeValues stores values that were added under their sortKey. It returns nil if there are none.
func storeValues(ctx context.Context, sorter *spill.Sorter) (*Values, error) {
	next, err := sorter.Sorted(ctx)
	if err != nil {
		return nil, err
	}
	v := new(Values)
	var buffer bytes.Buffer
	var file *spill.File
	var r spill.Record
	for err = next(&r); err == nil; err = next(&r) {
		if len(v.pages) == 0 || v.size-v.pages[len(v.pages)-1].offset >= pageBytes {
			v.pages = append(v.pages, page{positionOf(r.Key), v.size})
		}
		for _, word := range [...]uint64{r.Key[0], r.Key[1], r.Key[2], uint64(len(r.Data))} {
			buffer.Write(binary.LittleEndian.AppendUint64(buffer.AvailableBuffer(), word))
		}
		buffer.Write(r.Data)
		v.size += int64(valueHeadBytes + len(r.Data))
		if buffer.Len() < maxBufferBytes {
			continue
		}
		if file == nil {
			file, err = spill.NewFile()
			if err != nil {
				return nil, err
			}
			runtime.AddCleanup(v, func(f *spill.File) { _ = f.Close() }, file)
		}
		if _, err := buffer.WriteTo(file); err != nil {
			return nil, err
		}
	}
	switch {
	case err != io.EOF:
		return nil, err
	case v.size == 0:
		return nil, nil
	case file == nil:
		v.data = bytes.NewReader(buffer.Bytes())
		return v, nil
	}
	v.data = file
	_, err = buffer.WriteTo(file)
	return v, err
}

// Between returns the merged values of the messages from first through last. They belong to the caller.
func (v *Values) Between(first, last segments.Position) (map[segments.Position][]byte, error) {
	defer runtime.KeepAlive(v)
	n := sort.Search(len(v.pages), func(i int) bool { return v.pages[i].first.After(first) })
	offset := v.pages[max(n-1, 0)].offset
	in := bufio.NewReaderSize(io.NewSectionReader(v.data, offset, v.size-offset), pageBytes)
	found := make(map[segments.Position][]byte)
	var head [valueHeadBytes]byte
	word := func(i int) uint64 { return binary.LittleEndian.Uint64(head[8*i:]) }
	for {
		_, err := io.ReadFull(in, head[:])
		at := positionOf(spill.Key{word(0), word(1), word(2)})
		switch {
		case err == io.EOF, err == nil && at.After(last):
			return found, nil
		case err != nil:
		case at.Before(first):
			_, err = in.Discard(int(word(3)))
		default:
			found[at] = make([]byte, word(3))
			_, err = io.ReadFull(in, found[at])
		}
		if err != nil {
			return nil, fmt.Errorf("read merged values from a temporary file: %v", err)
		}
	}
}
