package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	icebergtable "github.com/ledgerfold/ledgerfold/cmd/compact-iceberg/iceberg"
	"github.com/ledgerfold/ledgerfold/cmd/internal/compact"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/publish"
)

// catalogServer is an Iceberg REST catalog with the table shop.orders in a folder.
func catalogServer(t *testing.T, folder string) string {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	store, err := file.Open(folder)
	if err != nil {
		t.Fatal(err)
	}
	f := &icebergtable.Folder{Objects: store, Location: folder}
	mux := http.NewServeMux()
	handle := func(pattern string, do func(r *http.Request, body []byte) (any, error)) {
		mux.HandleFunc(pattern, func(out http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			answer, err := do(r, body)
			switch {
			case errors.Is(err, os.ErrNotExist):
				out.WriteHeader(http.StatusNotFound)
			case errors.Is(err, publish.ErrConflict):
				out.WriteHeader(http.StatusConflict)
			case err != nil:
				t.Errorf("%s: %v", r.URL, err)
				out.WriteHeader(http.StatusBadRequest)
			}
			_ = json.NewEncoder(out).Encode(answer)
		})
	}
	loaded := func(m table.Metadata, err error) (any, error) {
		if m == nil && err == nil {
			err = os.ErrNotExist
		}
		var inner struct{ Metadata json.RawMessage } // without what Folder adds
		if err == nil {
			var text []byte
			if text, err = json.Marshal(m); err == nil {
				err = json.Unmarshal(text, &inner)
			}
		}
		return map[string]any{"metadata-location": folder + "/metadata/x.json", "metadata": inner.Metadata, "config": map[string]string{}}, err
	}
	hasNamespace := false
	handle("GET /v1/config", func(*http.Request, []byte) (any, error) {
		return map[string]any{"defaults": map[string]string{}, "overrides": map[string]string{}}, nil
	})
	handle("GET /v1/namespaces/shop", func(*http.Request, []byte) (any, error) {
		if !hasNamespace {
			return nil, os.ErrNotExist
		}
		return map[string]any{"namespace": []string{"shop"}, "properties": map[string]string{}}, nil
	})
	handle("POST /v1/namespaces", func(*http.Request, []byte) (any, error) {
		hasNamespace = true
		return map[string]any{"namespace": []string{"shop"}}, nil
	})
	handle("GET /v1/namespaces/shop/tables/orders", func(r *http.Request, _ []byte) (any, error) { return loaded(f.Load(r.Context())) })
	handle("POST /v1/namespaces/shop/tables", func(r *http.Request, body []byte) (any, error) {
		var request struct {
			Properties iceberg.Properties
		}
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, err
		}
		return loaded(f.Create(r.Context(), time.Now(), request.Properties))
	})
	handle("POST /v1/namespaces/shop/tables/orders", func(r *http.Request, body []byte) (any, error) {
		var request struct {
			Requirements table.Requirements
			Updates      table.Updates
		}
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, err
		}
		was, err := f.Load(r.Context())
		if err != nil {
			return nil, err
		}
		for _, requirement := range request.Requirements {
			if requirement.Validate(was) != nil {
				return nil, publish.ErrConflict
			}
		}
		return loaded(f.Commit(r.Context(), was, request.Requirements, request.Updates))
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

func TestATableCanBeInACatalog(t *testing.T) {
	tier.Slow(t)
	t.Setenv("LEDGERFOLD_STORE", t.TempDir())
	url := catalogServer(t, filepath.Join(t.TempDir(), "warehouse"))
	run := func(p *program.Program, in string, words ...string) string {
		t.Helper()
		var out, errs strings.Builder
		if code := p.Run(t.Context(), words, program.Streams{In: strings.NewReader(in), Out: &out, Err: &errs}); code != program.Done {
			t.Fatalf("%q: exit %d\n%s", words, code, errs.String())
		}
		return out.String()
	}
	run(compact.Program(), "", "create", "orders")
	words := []string{"publish", "orders", "--catalog", "http://127.0.0.1:1"}
	if code := icebergProgram().Run(t.Context(), words, program.Streams{Out: io.Discard, Err: io.Discard}); code != program.Retryable {
		t.Errorf("without a catalog: exit %d, want %d", code, program.Retryable)
	}
	for i, line := range []string{`{"key":"a","value":"{\"n\":1}"}`, `{"key":"b","value":"{\"n\":1}"}`, `{"key":"a","value":"{\"n\":\"x\"}"}`} {
		run(compact.Program(), line, "ingest", "orders")
		run(compact.Program(), "", "run", "orders")
		var answer publish.Result
		for _, want := range []publish.State{publish.StatePublished, publish.StateAlreadyPublished} {
			text := run(icebergProgram(), "", "publish", "orders", "--catalog", url, "--namespace", "shop", "-o", "json")
			if err := json.Unmarshal([]byte(text), &answer); err != nil {
				t.Fatal(err)
			}
			if answer.State != want || answer.Rows != int64(min(i+1, 2)) {
				t.Fatalf("run %d: got %s", i, text)
			}
		}
	}

	// Syncs to the catalog, to Iceberg's folder and to Delta share a topic, and each keeps its own table.
	t.Chdir(t.TempDir())
	t.Setenv("LEDGERFOLD_STORE", t.TempDir())
	url = catalogServer(t, filepath.Join(t.TempDir(), "warehouse"))
	for rows := 1; rows <= 2; rows++ {
		for top, p := range map[string]func() *program.Program{"namespace: shop\ncatalog: " + url: icebergProgram, "# Iceberg": icebergProgram, "# Delta": compact.Program} {
			err := os.WriteFile("f.yaml", []byte(top+"\nsources: [{from: '*.csv', topic: orders, key: id}]"), 0o600)
			if err := errors.Join(err, os.WriteFile(fmt.Sprint(rows, ".csv"), fmt.Appendf(nil, "id,n\n%d,1\n", rows), 0o600)); err != nil {
				t.Fatal(err)
			}
			first, again := run(p(), "", "sync", "f.yaml"), run(p(), "", "sync", "f.yaml")
			if !strings.Contains(first, `"synced"`) || !strings.Contains(first, fmt.Sprint(`"rows":`, rows)) || strings.Contains(again, "steps") {
				t.Errorf("%s: got %s%s", top, first, again)
			}
		}
	}
}

func TestATableThatAthenaCannotReadGetsOneWarning(t *testing.T) {
	tier.Slow(t)
	for name, value := range map[string]string{"ACCESS_KEY_ID": "dummy", "SECRET_ACCESS_KEY": "dummy", "REGION": "us-east-1", "EC2_METADATA_DISABLED": "true"} {
		t.Setenv("AWS_"+name, value)
	}
	for _, c := range []struct {
		flag, mode         string
		ofFormat, ofColumn bool
	}{
		{"--catalog-sign=glue", "merge-on-read", true, false},
		{"--catalog-sign=glue", "copy-on-write", false, false},
		{"--catalog-sign=s3tables", "merge-on-read", true, true},
		{"--warehouse=1:s3tablescatalog/lake", "copy-on-write", false, true},
		{"--warehouse=other", "merge-on-read", false, false},
	} {
		t.Setenv("LEDGERFOLD_STORE", t.TempDir())
		url := catalogServer(t, filepath.Join(t.TempDir(), "warehouse"))
		run := func(p *program.Program, in string, words ...string) string {
			var errs strings.Builder
			if code := p.Run(t.Context(), words, program.Streams{In: strings.NewReader(in), Out: io.Discard, Err: &errs}); code != program.Done {
				t.Fatalf("%q: exit %d\n%s", words, code, errs.String())
			}
			return errs.String()
		}
		run(compact.Program(), "", "create", "orders", "--set", "table_mode="+c.mode)
		for i, line := range []string{`{"key":"a","value":"{\"Total\":1}"}`, `{"key":"b","value":"{\"Total\":2}"}`} {
			run(compact.Program(), line, "ingest", "orders")
			got := run(icebergProgram(), "", "publish", "orders", "--catalog", url, "--namespace", "shop", c.flag)
			isFirst := i == 0
			if strings.Contains(got, "table_mode=copy-on-write") != (c.ofFormat && isFirst) || strings.Contains(got, "Total") != (c.ofColumn && isFirst) {
				t.Errorf("%+v, update %d: got %q", c, i, got)
			}
		}
	}
}
