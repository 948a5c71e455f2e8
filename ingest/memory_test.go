package ingest_test

import (
	"errors"
	"strings"
	"testing"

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
