package ledgerfold_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func TestAdviceNamesOptionsAsTheCallerSetsThem(t *testing.T) {
	for _, tt := range []struct {
		file         string
		contents     []string // the last one is wrong, or gets a warning
		options      []string
		inGo, inSync string
	}{
		{"a.ndjson", []string{"{\"id\":1,\"n\":1}\n", "{\"id\":1,\"n\":2}\n"}, []string{"source=s"}, `use "snapshot"`, "`snapshot: true`"},
		{"a.csv", []string{"id\n1\n2\n3\n", "id\n1\n"}, []string{"snapshot=true"}, `add "allow-mass-delete"`, "add `allow-mass-delete: true`"},
		{"a.csv", []string{"{\"id\":1}\n"}, []string{"format=csv"}, `use "format=ndjson"`, "use `format: ndjson`"},
		{"a.ndjson", []string{"{\"id\":\"" + strings.Repeat("x", 5000) + "\"}\n"}, []string{"max-line=2KiB"}, `"max-line" allows`, "`max-line` allows"},
		{"a.ndjson", []string{"{\"id\":\"\xe4\"}\n"}, []string{"encoding=utf-8"}, `"encoding=windows-1252"`, "`encoding: windows-1252`"},
		{"a.csv", []string{"id,name\n1,M\xfcller\n"}, nil, `as in "encoding=windows-1250"`, "as in `encoding: windows-1250`"},
	} {
		ctx, dir := t.Context(), t.TempDir()
		store := ledgerfold.New(new(mem.Store), manifest.Env{})
		topic, err := store.Create(ctx, "go")
		if err != nil {
			t.Fatal(err)
		}
		options := append(tt.options, "key=id")
		yaml := "sources: [{from: " + tt.file + ", " + strings.ReplaceAll(strings.Join(options, ", "), "=", ": ") + "}]"
		var inGo, inSync strings.Builder
		for _, content := range tt.contents {
			if err := os.WriteFile(filepath.Join(dir, tt.file), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			r, err := topic.Ingest(ctx, filepath.Join(dir, tt.file), options...)
			inGo.WriteString(strings.Join(r.Warnings, "\n"))
			if err != nil {
				inGo.WriteString(err.Error())
			}
			o := ledgerfold.SyncOptions{Text: []byte(yaml), Log: slog.New(slog.NewTextHandler(&inSync, nil))}
			if _, err := store.Sync(ctx, filepath.Join(dir, "sync.yaml"), o); err != nil {
				inSync.WriteString(err.Error())
			}
		}
		for want, got := range map[string]string{tt.inGo: inGo.String(), tt.inSync: inSync.String()} {
			if !strings.Contains(got, want) || strings.Contains(strings.NewReplacer(" --resync", "", " --sync", "").Replace(got), " --") {
				t.Errorf("%v: want %s and no flag in: %s", options, want, got)
			}
		}
	}
}
