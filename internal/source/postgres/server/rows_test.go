package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

func encoded(t testing.TB, dst []byte, m pgproto3.BackendMessage) []byte {
	dst, err := m.Encode(dst)
	if err != nil {
		t.Fatal(err)
	}
	return dst
}

func TestRowsAreTakenOutOfAStreamHoweverItArrives(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var stream, others []byte
	var want [][]byte
	for range 3000 {
		if r.IntN(50) == 0 {
			notice := &pgproto3.NoticeResponse{Message: string(bytes.Repeat([]byte("D"), r.IntN(300)))}
			stream, others = encoded(t, stream, notice), encoded(t, others, notice)
			continue
		}
		values := [][]byte{nil, {}, bytes.Repeat([]byte("D"), r.IntN(200))}
		if r.IntN(1000) == 0 {
			values[2] = make([]byte, 200<<10)
		}
		r.Shuffle(len(values), func(i, j int) { values[i], values[j] = values[j], values[i] })
		stream, want = encoded(t, stream, &pgproto3.DataRow{Values: values}), append(want, values...)
	}
	for name, wrap := range map[string]func(io.Reader) io.Reader{"whole": iotest.DataErrReader, "in halves": iotest.HalfReader, "byte by byte": iotest.OneByteReader} {
		var got [][]byte
		messages := newMessageReader(wrap(bytes.NewReader(stream)), valueLimits{math.MaxInt64, math.MaxInt64})
		var passed []byte
		var err error
		messages.divertRows(func() { passed, err = io.ReadAll(messages) }, func(rows Rows, count int) {
			cells, err := rows.AppendCells(nil, 3)
			if err != nil || len(cells) != 3*count {
				t.Errorf("%d rows have %d cells: %v", count, len(cells), err)
			}
			for _, cell := range cells {
				got = append(got, bytes.Clone(rows.Value(cell)))
			}
		})
		isSame := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
		if err != nil || !bytes.Equal(passed, others) || !slices.EqualFunc(got, want, isSame) {
			t.Errorf("%s: got %d values and %d other bytes, want %d and %d: %v", name, len(got), len(passed), len(want), len(others), err)
		}
	}
}

func FuzzRowsHaveTheValuesThatTheLibraryReads(f *testing.F) {
	f.Add(encoded(f, nil, &pgproto3.DataRow{Values: [][]byte{[]byte("a"), nil}})[headerBytes:])
	f.Add([]byte("\x00\x02\x00\x00\x00\x09a"))
	f.Add([]byte("\x00\x02\xff\xff\xff\xfe\x00\x00\x00\x00"))
	f.Add([]byte("\x00"))
	f.Fuzz(func(t *testing.T, body []byte) {
		size := lengthBytes + len(body)
		rows := append(Rows{dataRow, byte(size >> 24), byte(size >> 16), byte(size >> 8), byte(size)}, body...)
		cells, err := rows.AppendCells(nil, 2)
		if errors.Is(err, failure.ErrProtocol) {
			return
		}
		var want pgproto3.DataRow
		if wantErr := want.Decode(body); err != nil || wantErr != nil {
			t.Fatalf("got %v, and the library %v", err, wantErr)
		}
		if got := fmt.Sprintf("%#v", [][]byte{rows.Value(cells[0]), rows.Value(cells[1])}); got != fmt.Sprintf("%#v", want.Values) {
			t.Errorf("got %s, want %#v", got, want.Values)
		}
	})
}
