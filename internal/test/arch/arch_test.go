// Package arch tests the shape of the project: which package may import which.
package arch_test

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/ledgerfold/ledgerfold/"

const top = "github.com/ledgerfold/ledgerfold" // the package there

// layers lists the folders of each layer from the lowest up, as docs/internals/architecture.md draws them.
func layers(t *testing.T) (all [][]string) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/internals/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	_, drawing, _ := strings.Cut(string(page), "```text\n")
	drawing, _, _ = strings.Cut(drawing, "```")
	for line := range strings.Lines(strings.NewReplacer("ledgerfold", top).Replace(drawing)) {
		_, rooms, _ := strings.Cut(line, "|")
		all = slices.Insert(all, 0, strings.Fields(rooms))
	}
	return all
}

// onlyIn lists imports that the rest of the project must not depend on, each with
// the rooms that may have it.
var onlyIn = map[string][]string{
	"github.com/apache/arrow":          {"segments", "readerlib"},
	"github.com/apache/arrow-go":       {"segments", "internal/decode/rows/arrowrows", "internal/source/files/recount", "columns", "delta", "publish", "internal/ops/audit", "readerlib", "scan", top, "bench", "cmd/internal/reader", "cmd/compact-iceberg"},
	"github.com/apache/iceberg-go":     {"cmd/compact-iceberg"},
	module + "cmd/compact-iceberg":     {"cmd/compact-iceberg"},
	"github.com/parquet-go/parquet-go": {"segments/parquet", "internal/decode/rows/parquetrows", "internal/source/files/recount", "delta", "internal/test/tabletest", "internal/test/pipelinetest"},
	module + "segments/parquet":        {"cmd/internal/compact", "cmd/internal/reader", "cmd/compact-iceberg", "publish", "erase", "internal/ops/audit", "internal/test/tabletest"},
	"github.com/aws/aws-sdk-go-v2":     {"objstore/s3", "kafka"},
	"github.com/Azure":                 {"internal/store/azure"},
	"cloud.google.com":                 {"internal/store/gcs"},
	"github.com/aws/smithy-go":         {"objstore/s3"},
	"github.com/aws/aws-lambda-go":     {"cmd"},
	"github.com/minio/minio-go":        {"objstore/minio", "localstack"},
	"github.com/twmb/franz-go":         {"kafka", "bench"},
	"github.com/twmb/avro":             {"ingest/schema", "internal/ops/jobs/icebergmeta"},
	"github.com/bufbuild/protocompile": {"ingest/schema"},
	"github.com/urfave/cli":            {"cmd"},
	"github.com/prometheus":            {"cmd", "bench", "localstack"},
	"log/slog":                         {"internal/ops/jobs", "internal/ops/pipeline", "internal/test/pipelinetest", strings.TrimSuffix(module, "/"), "cmd", "bench", "localstack"},
	"log":                              {},
	"math/rand":                        {"objstore/retry", "cmd", "bench", "localstack", "internal/test/tabletest"},
	"crypto/rand":                      {"manifest", "cmd", "bench", "localstack", "internal/test/peers"},
	"github.com/oklog/ulid":            {"objstore/doctor", "manifest", "cmd", "bench", "localstack"},
	"github.com/vbauerster/mpb":        {"cmd"},
	"github.com/jedib0t/go-pretty":     {"cmd", "bench"},
	"github.com/RoaringBitmap/roaring": {"segments", "manifest", "compactor", "readerlib", "delta", "publish", "erase", "internal/ops/audit", "internal/append/change", "internal/ops/history", "internal/topic/replay", "internal/test/tabletest", "internal/test/pipelinetest", "cmd/compact-iceberg"},
}

// pkg is a package without its tests, as go list describes it.
type pkg struct {
	ImportPath, Dir  string
	GoFiles, Imports []string
}

var listPackages = sync.OnceValues(exec.Command("go", "list", "-e", "-json=ImportPath,Dir,GoFiles,Imports", module+"...").Output)

func packages(t *testing.T) []pkg {
	t.Helper()
	out, err := listPackages()
	if err != nil {
		t.Fatal(err)
	}
	var all []pkg
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}

func TestAPackageImportsOnlyItsOwnLayerOrALowerOne(t *testing.T) {
	for _, p := range packages(t) {
		from, _ := layer(t, p.ImportPath)
		for _, imp := range p.Imports {
			if !within(imp, top) {
				continue
			}
			if to, _ := layer(t, imp); to > from {
				t.Errorf("%s (layer %d) imports %s (layer %d)", p.ImportPath, from, imp, to)
			}
		}
	}
}

func TestHeavyImportsStayInTheirRoom(t *testing.T) {
	for _, p := range packages(t) {
		here := strings.TrimPrefix(p.ImportPath, module)
		for _, imp := range p.Imports {
			for prefix, rooms := range onlyIn {
				inStandardLibrary := !strings.Contains(prefix, ".")
				if inStandardLibrary && imp != prefix || !within(imp, prefix) {
					continue
				}
				if !slices.ContainsFunc(rooms, func(room string) bool { return within(here, room) }) {
					t.Errorf("%s imports %s, which only %q may", here, imp, rooms)
				}
			}
		}
	}
}

// TestTheClockCanBeReplaced: below the wiring only manifest.Env reads the system
// clock, so that --now and tests decide what time it is. time.Until is allowed: the
// deadline of a context is one of the system clock.
func TestTheClockCanBeReplaced(t *testing.T) {
	const wiring = 7 // the sources
	services := []string{"manifest", "kafka", "erase", "restore", "scan", "readerlib/consume", "internal/store/checked"}
	services = append(services, "internal/store/throttle")                    // it measures how long a real store refuses, whatever --now says
	services = append(services, "internal/store/azure", "internal/store/gcs") // the services check the times of signatures and tokens
	for _, p := range packages(t) {
		if n, _ := layer(t, p.ImportPath); n >= wiring || slices.Contains(services, strings.TrimPrefix(p.ImportPath, module)) {
			continue
		}
		for _, name := range p.GoFiles {
			set := token.NewFileSet()
			file, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for n := range ast.Preorder(file) {
				sel, ok := n.(*ast.SelectorExpr)
				if !ok {
					continue
				}
				x, ok := sel.X.(*ast.Ident)
				if ok && x.Name == "time" && slices.Contains([]string{"Now", "Since", "Sleep", "After", "Tick", "NewTicker"}, sel.Sel.Name) {
					t.Errorf("%s uses time.%s", set.Position(n.Pos()), sel.Sel.Name)
				}
			}
		}
	}
}

// within reports whether path is prefix or lies below it.
func within(path, prefix string) bool {
	return path == prefix || strings.HasPrefix(path, strings.TrimSuffix(prefix, "/")+"/")
}

// layer returns the number of the layer of a package, and the folder that puts it there.
func layer(t *testing.T, path string) (n int, room string) {
	t.Helper()
	path = strings.TrimPrefix(path, module)
	for i, rooms := range layers(t) {
		for _, r := range rooms {
			if within(path, r) && len(r) > len(room) {
				n, room = i+1, r
			}
		}
	}
	if room == "" {
		t.Errorf("%s is not drawn in docs/internals/architecture.md", path)
	}
	return n, room
}

// TestEveryDependencyIsExplained compares docs/internals/dependencies.md with go.mod.
func TestEveryDependencyIsExplained(t *testing.T) {
	out, err := exec.Command("go", "mod", "edit", "-json").Output()
	if err != nil {
		t.Fatal(err)
	}
	var mod struct {
		Require []struct {
			Path     string
			Indirect bool
		}
	}
	if err := json.Unmarshal(out, &mod); err != nil {
		t.Fatal(err)
	}
	var direct []string
	for _, r := range mod.Require {
		if !r.Indirect {
			direct = append(direct, r.Path)
		}
	}
	page, err := os.ReadFile("../../../docs/internals/dependencies.md")
	if err != nil {
		t.Fatal(err)
	}
	var listed []string
	for _, m := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|").FindAllSubmatch(page, -1) {
		listed = append(listed, string(m[1]))
	}
	slices.Sort(direct)
	if !slices.Equal(listed, direct) {
		t.Errorf("the page lists\n%q, go.mod requires\n%q", listed, direct)
	}
}

// TestPagesNameExistingFiles checks each file that the documentation names, and each
// function or type that it names with its file.
func TestPagesNameExistingFiles(t *testing.T) {
	names := regexp.MustCompile("(?:`(?:[A-Za-z]+\\.)?([A-Za-z]+)` in )?`([a-z][a-z0-9_/]*/[a-z0-9_]+\\.(?:go|yaml))`")
	for _, page := range glob(t, "README.md", "docs/*.md", "docs/*/*.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range names.FindAllSubmatch(text, -1) {
			source, err := os.ReadFile("../../../" + string(m[2]))
			declared := len(m[1]) == 0 || regexp.MustCompile(`(?m)^(func|type) .*\b`+string(m[1])+`\b`).Match(source)
			if err != nil || !declared {
				t.Errorf("%s names %s, which is not there", filepath.Base(page), m[0])
			}
		}
	}
}

// A driver brings the client library of its system, which every build and every start of reader would pay for.
func TestReaderLinksNoSourceDriver(t *testing.T) {
	linkedBy := func(folder string) []string {
		out, err := exec.Command("go", "list", "-deps", module+folder).Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(out))
	}
	ofCompact, ofReader := linkedBy("cmd/compact"), linkedBy("cmd/reader")
	for _, driver := range []string{"drivers", "files", "kafka", "postgres", "pulsar"} {
		isOfDriver := func(path string) bool { return within(path, module+"internal/source/"+driver) }
		if !slices.ContainsFunc(ofCompact, isOfDriver) {
			t.Errorf("compact has no package internal/source/%s; correct the list of this test", driver)
		}
		if i := slices.IndexFunc(ofReader, isOfDriver); i >= 0 {
			t.Errorf("reader links %s", ofReader[i])
		}
	}
}
