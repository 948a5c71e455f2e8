package server

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
)

const testValueBytes = 100

var testLimits = valueLimits{toStore: testValueBytes, toRead: 2 * testValueBytes}

var fitting, tooLarge = bytes.Repeat([]byte("t"), testValueBytes), bytes.Repeat([]byte("t"), 200<<10)

func TestAScanOmitsOnlyTheValuesThatCannotFit(t *testing.T) {
	values := [][]byte{[]byte("1"), tooLarge, nil, fitting}
	row := encoded(t, nil, &pgproto3.DataRow{Values: values})
	messages := newMessageReader(iotest.HalfReader(bytes.NewReader(slices.Concat(row, row))), testLimits)
	var got [][]byte
	var err error
	messages.divertRows(func() { _, err = io.ReadAll(messages) }, func(rows Rows, _ int) {
		cells, err := rows.AppendCells(nil, len(values))
		if err != nil || !rows.MayHaveOmitted() {
			t.Errorf("the rows %q: %v", rows, err)
		}
		for _, cell := range cells {
			got = append(got, bytes.Clone(rows.Value(cell)))
		}
	})
	if err != nil || len(got) != 2*len(values) {
		t.Fatalf("%d values: %v", len(got), err)
	}
	for row := range slices.Chunk(got, len(values)) {
		if string(row[0]) != "1" || OmittedBytes(row[1]) != int64(len(tooLarge)) || row[2] != nil || !bytes.Equal(row[3], fitting) {
			t.Errorf("got %.200q", row)
		}
	}
}

func TestOnlyHexAndRowsWithoutAKeyMayExceedWhatIsStored(t *testing.T) {
	between := bytes.Repeat([]byte("a"), 2*testValueBytes)
	hex := slices.Concat([]byte(`\x`), between[2:])
	for _, c := range []struct {
		value                []byte
		isKeyless, isOmitted bool
	}{
		{between, false, true},
		{between, true, false},
		{hex, false, false},
		{slices.Concat(hex, []byte("00")), false, true},
		{tooLarge, true, true},
	} {
		messages := newMessageReader(bytes.NewReader(encoded(t, nil, &pgproto3.DataRow{Values: [][]byte{c.value, fitting}})), testLimits)
		messages.isKeyless = c.isKeyless
		var got [][]byte
		messages.divertRows(func() { _, _ = io.ReadAll(messages) }, func(rows Rows, _ int) {
			cells, _ := rows.AppendCells(nil, 2)
			for _, cell := range cells {
				got = append(got, bytes.Clone(rows.Value(cell)))
			}
		})
		if len(got) != 2 || !bytes.Equal(got[1], fitting) {
			t.Fatalf("%.10s of %d bytes gives %.20q", c.value, len(c.value), got)
		}
		isOmitted, isKept := OmittedBytes(got[0]) == int64(len(c.value)), bytes.Equal(got[0], c.value)
		if isOmitted != c.isOmitted || isKept == c.isOmitted {
			t.Errorf("%.10s of %d bytes, keyless %t, gives %.40q", c.value, len(c.value), c.isKeyless, got[0])
		}
	}
}

func TestAStreamOmitsOnlyTheValuesThatCannotFit(t *testing.T) {
	text := func(value []byte) []byte {
		return append(binary.BigEndian.AppendUint32([]byte("t"), uint32(len(value))), value...)
	}
	head := append([]byte("w"), make([]byte, dataHeader-1)...)
	update := slices.Concat(head, []byte("U\x00\x00\x00\x07O\x00\x03n"), text(tooLarge), text(fitting), []byte("N\x00\x03u"), text(fitting), text(tooLarge))
	other := slices.Concat(head, []byte("M"), fitting)
	stream := encoded(t, encoded(t, nil, &pgproto3.CopyData{Data: other}), &pgproto3.CopyData{Data: update})
	receiver := func(stream []byte) func() ([]byte, error) {
		frontend := pgproto3.NewFrontend(newMessageReader(bytes.NewReader(stream), testLimits), io.Discard)
		return func() ([]byte, error) {
			m, err := frontend.Receive()
			if err != nil {
				return nil, err
			}
			return m.(*pgproto3.CopyData).Data, nil
		}
	}

	receive := receiver(stream)
	if data, err := receive(); err != nil || !bytes.Equal(data, other) {
		t.Fatalf("a message without rows is %q: %v", data, err)
	}
	data, err := receive()
	var m pgoutput.Message
	if err != nil || m.Parse(data[dataHeader:]) != nil || !m.HasWidth(3) {
		t.Fatalf("the update is %.300q: %v", data, err)
	}
	areOmitted := OmittedBytes(m.Old[1].Text) == int64(len(tooLarge)) && OmittedBytes(m.New[2].Text) == int64(len(tooLarge))
	areKept := m.Old[0].Text == nil && bytes.Equal(m.Old[2].Text, fitting) && m.New[0].IsUnsent && bytes.Equal(m.New[1].Text, fitting)
	if !areOmitted || !areKept {
		t.Errorf("the update is %+v", m)
	}

	receive = receiver(stream[:len(stream)-1])
	_, _ = receive()
	if data, err := receive(); err == nil {
		t.Errorf("a message that is cut off is %.300q", data)
	}
}
