package segments

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
)

// fineRows have an event time below a millisecond only in their middle, so some batches have none.
func fineRows() []Message {
	rows := make([]Message, 60)
	for i := range rows {
		rows[i] = Message{Position: At(0, int64(i)), BatchSize: 1, Key: []byte{byte(i)}, Value: []byte("value")}
		rows[i].EventTime = Some(Millis(i))
	}
	rows[25].EventNanos, rows[31].EventNanos = 1, NanosPerMilli-1
	return rows
}

func TestASegmentKeepsNanosecondsAmongItsHeaders(t *testing.T) {
	rows := fineRows()
	for _, compression := range compressions() {
		file := store(t, WriterSettings{Compression: compression, BatchBytes: 1000}, rows).open(t)
		for _, cols := range []Columns{Headers, All} {
			batches, err := collect(file.Scan(t.Context(), blockNumbers(file), cols))
			if err != nil || len(batches) < 3 {
				t.Fatalf("%s: got %d batches, %v", compression, len(batches), err)
			}
			for i, m := range messages(batches) {
				if m.Event() != rows[i].Event() {
					t.Errorf("%s: row %d has the event time %v, want %v", compression, i, m.Event(), rows[i].Event())
				}
			}
		}
	}
}

func TestEventTimesCanBeReadAlone(t *testing.T) {
	coarse := fineRows()[:20]
	coarse[3].EventTime = Null[Millis]{}
	for _, rows := range [][]Message{fineRows(), coarse} {
		for _, layout := range []Layout{LayoutRows, LayoutColumns} {
			file := store(t, WriterSettings{Compression: CompressionZstd, BatchBytes: 1000, Layout: layout}, rows).open(t)
			count := 0
			err := file.EachEventTime(t.Context(), func(row uint32, at Null[Millis], nanos int32) {
				if want := rows[count]; int(row) != count || at != want.EventTime || nanos != want.EventNanos {
					t.Errorf("%s: row %d has %v and %d ns, want row %d with %v", layout, row, at, nanos, count, want.Event())
				}
				count++
			})
			if err != nil || count != len(rows) {
				t.Errorf("%s: got %d rows and %v, want %d", layout, count, err, len(rows))
			}
		}
	}
}

func TestArrowReadsTheNanosecondsOfASegment(t *testing.T) {
	rows := fineRows()
	for _, compression := range compressions() {
		file, err := ipc.NewFileReader(bytes.NewReader(store(t, WriterSettings{Compression: compression, BatchBytes: 1000}, rows).data.bytes))
		if err != nil {
			t.Fatal(err)
		}
		var got, want []int32
		for i := range file.NumRecords() {
			batch, err := file.RecordBatch(i)
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, batch.Column(columnNanos).(*array.Int32).Values()...)
		}
		for _, m := range rows {
			want = append(want, m.EventNanos)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", compression, got, want)
		}
	}
}

func TestAnInstantIsPrintedWithTheDecimalsThatItNeeds(t *testing.T) {
	for _, text := range []string{"2026-01-02T03:04:05.000Z", "2026-01-02T03:04:05.000900Z", "1969-12-31T23:59:59.999999999Z", "12026-01-02T03:04:05.000000001Z"} {
		if at, err := ParseInstant([]byte(text)); err != nil || at.String() != text {
			t.Errorf("%s is printed as %s, %v", text, at, err)
		}
	}
}
