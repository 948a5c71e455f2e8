package cases

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore/open"
)

// After compact erase, no object of a store has the key or its values, also if it is decompressed. The views
// of all other keys are as before.
func TestAnErasedValueIsInNoObjectOfAStore(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	t.Run("folder", func(t *testing.T) {
		t.Parallel()
		folder := t.TempDir()
		wantErased(t, []string{"LEDGERFOLD_STORE=" + folder}, folder, os.Getenv)
	})
	t.Run("S3", func(t *testing.T) {
		t.Parallel()
		server := peers.S3(t)
		wantErased(t, server.Env(), server.URL(), server.Getenv)
	})
}

func wantErased(t *testing.T, env []string, url string, getenv func(string) string) {
	do := func(stdin string, words ...string) string {
		t.Helper()
		r := try(t, env, stdin, words...)
		if r.code != 0 {
			t.Fatalf("%q: exit %d\n%s%s", words, r.code, r.out, r.err)
		}
		return r.out
	}
	lines := func(round int) string {
		var b strings.Builder
		for n := range 30 + 200*round {
			fmt.Fprintf(&b, `{"key":"customer-%03d","value":{"name":"name-%03d","note":"%s","round":%d}}`+"\n", n, n, strings.Repeat("and so on ", n%9), round)
		}
		return b.String()
	}
	views := func() string {
		var kept strings.Builder
		for _, view := range []string{"--from=earliest", "--compacted", "--latest"} {
			for line := range strings.Lines(do("", "reader", "read", "orders", view)) {
				if !strings.Contains(line, "customer-017") {
					kept.WriteString(line)
				}
			}
		}
		return kept.String()
	}
	do("", "compact", "create", "orders", "--set", "compression=zstd")
	for round := range 3 {
		do(lines(round), "compact", "ingest", "orders")
		if round == 0 {
			do("", "reader", "consume", "orders", "--group", "mail", "--exec", "exit 65") // all are dead letters
		}
		if round < 2 {
			do("", "compact", "run", "orders")
			do("", "compact", "publish", "orders")
		}
	}
	if n := objectsWith(t, url, getenv, "name-017"); n < 5 {
		t.Fatalf("%d objects have the value before it is erased, want at least 5", n)
	}
	before := views()
	do("", "compact", "erase", "orders", "--key", "customer-017")
	for _, text := range []string{"customer-017", "name-017"} {
		if n := objectsWith(t, url, getenv, text); n > 0 {
			t.Errorf("%d objects have %q", n, text)
		}
	}
	if after := views(); after != before {
		t.Errorf("the views have changed from\n%.2000s\nto\n%.2000s", before, after)
	}
	do("", "compact", "verify", "orders")
}

// objectsWith counts the objects that have a text.
func objectsWith(t *testing.T, url string, getenv func(string) string, text string) (n int) {
	t.Helper()
	store, err := open.Open(t.Context(), url, getenv)
	if err != nil {
		t.Fatal(err)
	}
	for e, err := range store.List(t.Context(), "", "") {
		var body []byte
		if err == nil {
			body, err = store.Get(t.Context(), e.Key, e.Bytes)
		}
		if err == nil {
			body, err = decompressed(e.Key, body)
		}
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(body, []byte(text)) {
			n++
			t.Logf("%s has %q", e.Key, text)
		}
	}
	return n
}

// decompressed adds the values of an Arrow or Parquet file to its bytes.
func decompressed(key string, body []byte) ([]byte, error) {
	switch {
	case strings.HasSuffix(key, ".arrow"):
		r, err := ipc.NewFileReader(bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		for i := range r.NumRecords() {
			record, err := r.RecordBatch(i)
			if err != nil {
				return nil, err
			}
			for _, column := range record.Columns() {
				for _, buffer := range column.Data().Buffers() {
					if buffer != nil {
						body = append(body, buffer.Bytes()...)
					}
				}
			}
		}
	case strings.HasSuffix(key, ".parquet"):
		r := parquet.NewReader(bytes.NewReader(body))
		defer r.Close()
		rows := make([]parquet.Row, 100)
		for {
			n, err := r.ReadRows(rows)
			for _, row := range rows[:n] {
				for _, v := range row {
					body = append(body, v.String()...)
				}
			}
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return body, nil
}
