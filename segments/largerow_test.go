package segments

import (
	"bytes"
	"slices"
	"testing"
)

// The writer makes no copy of a large value, so it must neither change that nor keep it.
func TestALargeValueStaysTheCallers(t *testing.T) {
	text := bytes.Repeat([]byte("xy"), largeRowBytes/2)
	for _, value := range [][]byte{text, slices.Concat([]byte(`{"v":"`), text, []byte(`"}`))} {
		for _, layout := range []Layout{LayoutRows, LayoutColumns} {
			rows := make([]Message, 3)
			for i := range rows {
				rows[i] = Message{Position: At(1, int64(i)), BatchSize: 1, Key: []byte{'a' + byte(i)}, Value: []byte(`{"v":"z"}`)}
			}
			rows[1].Value = value
			w := NewWriter(WriterSettings{Layout: layout, Compression: CompressionZstd}, testHasher())
			for _, row := range rows {
				memory := append(bytes.Clone(row.Value), '!')
				lent := row
				lent.Value = memory[:len(row.Value)]
				if err := w.Append(&lent); err != nil || !bytes.Equal(lent.Value, row.Value) || memory[len(row.Value)] != '!' {
					t.Fatalf("with the layout %q, the value has changed: %v", layout, err)
				}
				clear(memory)
			}
			got, err := collect(seal(t, w, rows[2].Position).open(t).ScanAll(t.Context(), All))
			isSame := func(a, b Message) bool { return bytes.Equal(a.Value, b.Value) }
			if err != nil || !slices.EqualFunc(messages(got), rows, isSame) {
				t.Errorf("with the layout %q, other values come back: %v", layout, err)
			}
		}
	}
}
