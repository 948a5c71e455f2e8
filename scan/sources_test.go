package scan_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/scan"
)

func TestAMinioAddressUsesOnlyItsAlias(t *testing.T) {
	requests := make(chan *http.Request, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- r
		http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
	}))
	defer server.Close()
	t.Setenv("AWS_PROFILE", "missing")
	t.Setenv("AWS_ACCESS_KEY_ID", "other")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "other")
	for user, want := range map[string]string{"KEY:se/cret:token@": "token AWS4-HMAC-SHA256 Credential=KEY", "": " "} {
		t.Setenv("MC_HOST_it", "http://"+user+server.Listener.Addr().String())
		_, err := scan.Open(t.Context(), "minio://it/bucket/lake", "t")
		wantError(t, err, objstore.ErrDenied, "")
		for len(requests) > 0 {
			r := <-requests
			signer, _, _ := strings.Cut(r.Header.Get("Authorization"), "/")
			got := r.Header.Get("X-Amz-Security-Token") + " " + signer
			if got != want || !strings.HasPrefix(r.RequestURI, "/bucket") || !strings.Contains(r.RequestURI, "lake") {
				t.Errorf("%s is signed with %q, want %q", r.RequestURI, got, want)
			}
		}
	}
}

func (o *topic) rowsOfSplits(splits []scan.Split) (rows []string) {
	for _, split := range splits {
		part := must(o.ScanSplit(o.t.Context(), split))
		rows = append(rows, must(rowsOf(part.Batches(o.t.Context())))...)
	}
	return rows
}

// wantEverywhere compares some columns of a scan and of its splits, before and after a compaction.
func (o *topic) wantEverywhere(want []string, names ...string) {
	o.t.Helper()
	for range 2 {
		s := o.scan(scan.Columns(names...))
		for _, got := range [][]string{must(rowsOf(s.Batches(o.t.Context()))), o.rowsOfSplits(must(s.Splits(o.t.Context(), 3)))} {
			if !slices.Equal(got, want) {
				o.t.Fatalf("got %d rows from %q, want %d from %q", len(got), got[:min(3, len(got))], len(want), want[:3])
			}
		}
		o.compact()
	}
}

func TestScansHaveTheDeclaredTypes(t *testing.T) {
	names := []string{"id", "price", "ratio", "day", "at", "blob", "days"}
	var fields []arrow.Field
	for i, of := range []arrow.DataType{
		arrow.PrimitiveTypes.Int64, &arrow.Decimal128Type{Precision: 9, Scale: 2}, arrow.PrimitiveTypes.Float32, arrow.FixedWidthTypes.Date32,
		arrow.FixedWidthTypes.Timestamp_us, arrow.BinaryTypes.Binary, arrow.ListOf(arrow.FixedWidthTypes.Date32),
	} {
		fields = append(fields, arrow.Field{Name: names[i], Type: of, Nullable: true})
	}
	rows := numbered(300, `{"id":1#1,"price":"#.25","ratio":#.1,"day":"2026-01-02","at":"2026-01-02T03:04:05.000#Z","blob":"/wA=","days":["2026-03-04",null]},
{"id":1#2,"blob":"YWJjZA=="}`)
	batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, arrow.NewSchema(fields, nil), strings.NewReader("["+strings.Join(rows, ",")+"]"))
	check(err)
	var file bytes.Buffer
	w := ipc.NewWriter(&file, ipc.WithSchema(batch.Schema()))
	check(w.Write(batch))
	check(w.Close())
	want := must(rowsOf(func(yield func(arrow.RecordBatch, error) bool) { yield(batch, nil) }))
	eachLayout(t, func(t *testing.T, layout string) {
		o := newTopic(t, layout)
		must(o.IngestReader(t.Context(), bytes.NewReader(file.Bytes()), "format=arrow", "key=id"))
		o.wantEverywhere(want, names...)
	})
}

func TestScansHaveThePartitionsAndOffsetsOfKafka(t *testing.T) {
	broker := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "in"))
	defer broker.Close()
	client := must(kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	defer client.Close()
	var records []*kgo.Record
	for _, value := range numbered(600, `{"n":#}`) {
		records = append(records, &kgo.Record{Topic: "in", Partition: 1, Key: []byte(value), Value: []byte(value), Timestamp: start})
	}
	check(client.ProduceSync(t.Context(), records...).FirstErr())
	eachLayout(t, func(t *testing.T, layout string) {
		o := newTopic(t, layout)
		must(o.Ingest(t.Context(), "kafka://"+broker.ListenAddrs()[0]+"/in", "merge-partitions"))
		o.wantEverywhere(numbered(600, "#|1|#"), "n", "_partition", "_offset")
	})
}

func TestSplitsOfATagOutliveATrim(t *testing.T) {
	ctx, o := t.Context(), newTopic(t, "retention=1h").add(numbered(600, `k#={"n":#}`)...).compact()
	check(o.Manifest().Tag(ctx, "first", o.scan().Version(), false))
	o.minutes.Add(600)
	o.add(numbered(600, `k#={"n":0}`)...).compact()
	must(o.Trim(ctx))
	o.collect()
	got := o.rowsOfSplits(must(o.scan(scan.AtTag("first"), scan.Columns("n")).Splits(ctx, 3)))
	if !slices.Equal(got, numbered(600, "#")) {
		t.Errorf("got %s", got)
	}
}

func TestSplitsThatStartAfterAnErasureLackOnlyItsKey(t *testing.T) {
	ctx, o := t.Context(), newTopic(t).add(numbered(600, `k#={"n":#}`)...).compact()
	s := o.scan(scan.Columns("n"))
	splits := must(s.Splits(ctx, 3))
	o.add(numbered(600, `k#={"n":0}`)...).compact()
	erase := func() error {
		o.minutes.Add(1)
		_, err := o.Erase(ctx, [][]byte{[]byte("k7")}, ledgerfold.EraseOptions{})
		return err
	}
	wantError(t, erase(), ledgerfold.ErrHeld, "")
	if got := o.rowsOfSplits(splits); !slices.Equal(got, slices.Delete(numbered(600, "#"), 7, 8)) {
		t.Errorf("got %s", got)
	}
	check(s.Close(ctx))
	check(erase())
}
