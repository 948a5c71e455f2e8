package ingest_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/limits"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
)

func TestAValueThatDoesNotFitIsRefusedWithTheLimitThatItNeeds(t *testing.T) {
	long := strings.Repeat("x", 12<<20)
	for _, c := range []struct {
		format.Settings
		text string
	}{
		{format.Settings{Key: "id"}, `{"id":1,"v":"` + long + "\"}\n"},
		{format.Settings{Key: "id"}, "[\n{\"id\":1,\n\"v\":\"" + long + "\"}\n]"},
		{format.Settings{Name: format.CSV, Key: "id"}, "id,v\n1,\"a\n" + long + "\n\"\n2,b\n"},
		{format.Settings{}, `{"key":"1","value":"` + long + `"}`},
	} {
		topic := testtopic.New(t).Topic
		_, err := ingest.Run(limits.WithMemory(t.Context(), 128<<20), topic, strings.NewReader(c.text), ingest.Settings{Format: c.Settings})
		if !errors.As(err, new(limits.NeedsMemory)) || errors.Is(err, ingest.ErrBadInput) || !strings.Contains(err.Error(), "--max-memory 192MiB") {
			t.Errorf("%.20s: %v", c.text, err)
		}
		r, err := ingest.Run(limits.WithMemory(t.Context(), 192<<20), topic, strings.NewReader(c.text), ingest.Settings{Format: c.Settings})
		if err != nil || r.Messages == 0 {
			t.Errorf("%.20s: with that limit: %+v, %v", c.text, r, err)
		}
	}
}

// The mean of these values fits, so only the page shows that one of them may not.
func TestAParquetPageWithOneLargeValueIsRefusedBeforeItIsRead(t *testing.T) {
	type row struct {
		ID int64  `parquet:"id"`
		V  string `parquet:"v,plain,zstd"`
	}
	list := make([]row, 300)
	for i := range list {
		list[i].ID = int64(i)
	}
	list[len(list)-1].V = strings.Repeat("x", 44<<20)
	var file bytes.Buffer
	if err := parquet.Write(&file, list); err != nil {
		t.Fatal(err)
	}
	topic, settings := testtopic.New(t).Topic, ingest.Settings{Format: format.Settings{Name: format.Parquet, Key: "id"}}
	_, err := ingest.Run(limits.WithMemory(t.Context(), 128<<20), topic, bytes.NewReader(file.Bytes()), settings)
	if needs, _ := errors.AsType[limits.NeedsMemory](err); !needs.IsPage || !strings.Contains(err.Error(), "--max-memory 448MiB") {
		t.Errorf("in 128 MiB: %v", err)
	}
	r, err := ingest.Run(limits.WithMemory(t.Context(), 448<<20), topic, bytes.NewReader(file.Bytes()), settings)
	if err != nil || r.Messages != int64(len(list)) {
		t.Errorf("with that limit: %+v, %v", r, err)
	}
}

func TestEachLargeValueGetsASegmentOfItsOwn(t *testing.T) {
	var text strings.Builder
	for i := range 3 {
		fmt.Fprintf(&text, "{\"id\":%d,\"v\":%q}\n", i, strings.Repeat("x", 9<<20))
	}
	topic := testtopic.New(t).Topic
	_, err := ingest.Run(limits.WithMemory(t.Context(), 128<<20), topic, strings.NewReader(text.String()), ingest.Settings{Format: format.Settings{Key: "id"}})
	if err != nil {
		t.Fatal(err)
	}
	m, err := topic.Latest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := m.OriginalTotals().Items; got != 3 {
		t.Errorf("%d segments, want 3", got)
	}
}
