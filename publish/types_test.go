package publish_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// typed is a topic whose inputs go all the way to its table.
type typed struct {
	*testing.T
	topic *ledgerfold.Topic
}

func newTyped(t *testing.T, settings ...string) typed {
	topic, err := ledgerfold.New(new(mem.Store), manifest.Env{}).Create(t.Context(), "t", append(settings, "table_mode=copy-on-write")...)
	w := typed{t, topic}
	w.must(err)
	return w
}

func (w typed) must(errs ...error) {
	w.Helper()
	if err := errors.Join(errs...); err != nil {
		w.Fatal(err)
	}
}

func (w typed) file(name, content string) string {
	path := filepath.Join(w.TempDir(), name)
	w.must(os.WriteFile(path, []byte(content), 0o600))
	return path
}

// ingest returns the warnings.
func (w typed) ingest(name, content string, options ...string) string {
	w.Helper()
	r, err := w.topic.Ingest(w.Context(), w.file(name, content), options...)
	w.must(err)
	return fmt.Sprint(r.Warnings)
}

// parquet ingests rows with a number id and a column x.
func (w typed) parquet(x arrow.DataType, rows string, options ...string) string {
	w.Helper()
	s := arrow.NewSchema([]arrow.Field{{Name: "id", Type: arrow.PrimitiveTypes.Int64}, {Name: "x", Type: x, Nullable: true}}, nil)
	batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, s, strings.NewReader("["+rows+"]"))
	w.must(err)
	var body strings.Builder
	file := parquet.NewTableWriter(&body, s)
	w.must(file.Write(batch), file.Close())
	return w.ingest("in.parquet", body.String(), append(options, "key=id")...)
}

// want publishes, and compares the columns and the rows of the files, between _key and _rest.
func (w typed) want(schema string, rows ...string) ledgerfold.Published {
	w.Helper()
	ctx, table := w.Context(), objstore.Below(w.topic.Manifest().Objects(), "tables/t")
	r, err := w.topic.Publish(ctx, ledgerfold.PublishOptions{})
	w.must(err)
	s, err := publish.NewDeltaLog(table).Latest(ctx)
	w.must(err)
	var got []string
	for _, f := range s.Files {
		file, err := parquet.NewRows(objstore.NewReader(ctx, table, f.Path, f.Size), f.Size)
		w.must(err)
		text, err := io.ReadAll(file)
		w.must(err, file.Close())
		for line := range strings.Lines(string(text)) {
			row, _, _ := strings.Cut(line[strings.Index(line, `",`)+2:], `,"_rest":null`)
			got = append(got, row)
		}
	}
	slices.Sort(got)
	if all, err := columns.Decode(s.Schema); err != nil || all.String() != "_key string, "+schema+", *" || !slices.Equal(got, rows) {
		w.Errorf("got %s (%v)\n%s\nwant %s\n%s", all, err, got, schema, rows)
	}
	return r
}

func TestTheTypesOfSchemasReachTheTable(t *testing.T) {
	const (
		schema = "price decimal(6,2), at timestamp, day date, ratio double, photo binary, tags nested, never boolean"
		row    = `"price":12.34,"at":"1970-01-01T00:00:01Z","day":"1970-01-03","ratio":"NaN","photo_base64":"/w==","tags":[7],"never":null`
		nan    = "\x00\x00\x00\x00\x00\x00\xf8\x7f"
	)
	for _, c := range []struct{ file, message, text, value string }{
		{"row.avsc", "", `{"type":"record","name":"Row","fields":[
			{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}},
			{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"day","type":{"type":"int","logicalType":"date"}},
			{"name":"ratio","type":"double"},{"name":"photo","type":"bytes"},{"name":"tags","type":{"type":"array","items":"int"}},
			{"name":"never","type":["null","boolean"]}]}`,
			"\x04\x04\xd2" + "\xd0\x0f" + "\x04" + nan + "\x02\xff" + "\x02\x0e\x00" + "\x00"},
		{"row.proto", ":Row", `syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "google/type/date.proto";
			import "confluent/meta.proto"; import "confluent/type/decimal.proto";
			message Row {
				confluent.type.Decimal price = 1 [(confluent.field_meta) = {params: [{key: "precision", value: "6"}, {key: "scale", value: "2"}]}];
				google.protobuf.Timestamp at = 2; google.type.Date day = 3; double ratio = 4; bytes photo = 5; repeated int32 tags = 6; optional bool never = 7;
			}`,
			"\x0a\x06\x0a\x02\x04\xd2\x18\x02" + "\x12\x02\x08\x01" + "\x1a\x07\x08\xb2\x0f\x10\x01\x18\x03" + "\x21" + nan + "\x2a\x01\xff" + "\x30\x07"},
	} {
		w := newTyped(t)
		var body bytes.Buffer
		file, err := segments.NewArrowWriter(&body, nil)
		w.must(err)
		w.must(file.Write(&segments.Message{Position: segments.At(0, 0), BatchSize: 1, Key: []byte("k"), Value: []byte(c.value)}), file.Close())
		w.ingest("in.arrow", body.String(), "format=arrow", "schema="+w.file(c.file, c.text)+c.message)
		w.want(schema, row)
	}
	w := newTyped(t)
	w.ingest("in.json", strings.Join(strings.Fields(`{"key":{"id":1},"value":{"schema":{"type":"struct","fields":[{"field":"after","type":"struct","fields":[
		{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2","connect.decimal.precision":"6"}},
		{"field":"at","type":"int64","name":"io.debezium.time.MicroTimestamp"},{"field":"day","type":"int32","name":"io.debezium.time.Date"},
		{"field":"ratio","type":"double"},{"field":"photo","type":"bytes"},{"field":"tags","type":"array","items":{"type":"int32"}},{"field":"never","type":"boolean"}]}]},
		"payload":{"op":"c","source":{"ts_ms":5},"after":{"price":"BNI=","at":1000000,"day":2,"ratio":"NaN","photo":"/w==","tags":[7],"never":null}}}}`), ""), "format=debezium")
	w.want(schema, row)
}

var money = &arrow.Decimal128Type{Precision: 6, Scale: 2}

func TestTheTypeOfAColumnOfNullsGivesWay(t *testing.T) {
	w := newTyped(t)
	w.parquet(arrow.BinaryTypes.String, `{"id":1}`)
	w.want("id int53, x string", `"id":1,"x":null`)
	w.parquet(money, `{"id":1},{"id":1},{"id":1,"x":"1.5"}`)
	w.parquet(arrow.PrimitiveTypes.Float64, `{"id":2},{"id":2}`)
	w.want("id int53, x decimal(6,2)", `"id":1,"x":1.50`, `"id":2,"x":null`)

	w = newTyped(t)
	w.ingest("in.json", `{"id":1,"x":true}`, "key=id")
	w.want("id int53, x boolean", `"id":1,"x":true`)
	w.parquet(arrow.PrimitiveTypes.Int32, `{"id":2}`)
	w.want("id int53, x boolean", `"id":1,"x":true`, `"id":2,"x":null`)
}

func TestAColumnThatBecameTextIsToldAndCanBeReset(t *testing.T) {
	w := newTyped(t)
	w.parquet(money, `{"id":1,"x":"1.5"}`)
	w.want("id int53, x decimal(6,2)", `"id":1,"x":1.50`)
	warnings := w.parquet(arrow.BinaryTypes.String, `{"id":1,"x":"oops"}`)
	if r := w.want("id int53, x string", `"id":1,"x":"oops"`); !strings.Contains(warnings, `"x" is string`) || r.Surprises != "x was decimal(6,2) and is string" {
		t.Errorf("the import says %s, and the table %q", warnings, r.Surprises)
	}
	_, err := w.topic.Publish(t.Context(), ledgerfold.PublishOptions{ResetTypes: true})
	w.must(err)
	w.parquet(money, `{"id":1,"x":"2"}`)
	w.want("id int53, x decimal(6,2)", `"id":1,"x":2.00`)
}

func TestPublishedTextStaysTextUntilAReset(t *testing.T) {
	w := newTyped(t)
	w.ingest("in.csv", "id,x\n1,+49\n", "key=id")
	w.want("id int53, x string", `"id":1,"x":"+49"`)
	w.parquet(money, `{"id":2,"x":"2"}`)
	w.want("id int53, x string", `"id":1,"x":"+49"`, `"id":2,"x":"2.00"`)
	_, err := w.topic.Publish(t.Context(), ledgerfold.PublishOptions{ResetTypes: true})
	w.must(err)
	w.want("id int53, x decimal(6,2)", `"id":1,"x":49.00`, `"id":2,"x":2.00`)
}

func TestAPartialUpdateReplacesBytesUnderEitherName(t *testing.T) {
	w := newTyped(t, "fold=partial")
	w.parquet(arrow.BinaryTypes.Binary, `{"id":1,"x":"/w=="},{"id":2,"x":"b2xk"},{"id":3,"x":"/g=="}`)
	w.parquet(arrow.BinaryTypes.Binary, `{"id":1,"x":"bmV3"},{"id":2,"x":"/Q=="},{"id":3}`)
	w.want("id int53, x binary", `"id":1,"x":"new"`, `"id":2,"x_base64":"/Q=="`, `"id":3,"x":null`)
}

func TestAValueThatIsOneColumnKeepsItsType(t *testing.T) {
	w := newTyped(t)
	w.parquet(money, `{"id":1,"x":"1.5"}`, "value=x")
	w.want("value decimal(6,2)", `"value":1.50`)
}
