package rows

import (
	"encoding/json/jsontext"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// all returns each row as a text, and then the error of the file. It cuts off all chunks first, and decodes the last one first.
func all(t *testing.T, f File) (list []string) {
	var chunks []Chunk
	for {
		c, err := f.Next(nil)
		if err != nil {
			cause, _, _ := strings.Cut(err.Error(), ":") // the rest quotes as much as was read
			list = []string{cause}
			break
		}
		chunks = append(chunks, c)
	}
	for _, c := range slices.Backward(chunks) {
		var texts []string
		for row := (Row{}); c.Next(&row, new([]byte)); {
			var s jsonscan.Scanner
			if _, _ = s.Value(row.JSON); row.JSON != nil && (!jsontext.Value(row.JSON).IsValid(jsontext.AllowDuplicateNames(true)) || !slices.Equal(s.Members, row.Members)) {
				t.Fatalf("%q has not the members %v", row.JSON, row.Members)
			}
			texts = append(texts, fmt.Sprint(row.Line, row.Place, row.Unended, string(row.JSON), string(row.Former.JSON), row.Err, row.Note))
		}
		list = append(texts, list...)
	}
	return list
}

// Rows, their lines and their errors do not depend on where the chunks end.
func FuzzChunks(f *testing.F) {
	for _, text := range []string{
		"1,a\r\n\"2\r\n\",\"\"\"\"\r\r\n\n3,27\" x\n4, \"a\n\"\n5,\"open\n", "{\"a\":1}\n\n{\"a\":\n{}{}\n{\"a", "[{\"a\":\"é\"},\n 17 ,{\n\"b\":[1]}]\ufeff{}{\"a\":x}",
	} {
		for size := range uint8(12) {
			f.Add(text, size)
		}
	}
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		read := func(chunkBytes int) [2][]string {
			in := func(text string) Text {
				return Text{In: strings.NewReader(text), MaxBytes: 1 << 30, ChunkBytes: chunkBytes}
			}
			table, err := OpenCSV(in([]string{"a,b\n", "a, b,\n", "a,b\r1,2"}[size%3]), CSV{IsForTable: true, Warn: func(string) {}})
			if err != nil {
				t.Fatal(err)
			}
			file := table.(*csvFile)
			file.buffer = newBuffer(in(text)) // finding the header reads more than these chunks have
			file.sets = file.masked()
			return [2][]string{all(t, table), all(t, OpenJSON(in(text), false))}
		}
		if whole, cut := read(len(text)+1), read(1+int(size/3)); !reflect.DeepEqual(whole, cut) {
			t.Fatalf("in one chunk\n%q\nin small ones\n%q", whole, cut)
		}
	})
}
