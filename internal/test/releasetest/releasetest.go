// Package releasetest has stores that earlier releases wrote, and compares today's answers with theirs.
// See testdata/README.md.
package releasetest

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"embed"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/test/warm"
)

//go:embed testdata/*.tar.gz
var archives embed.FS

// Files returns the files of an archive, by their paths.
func Files(t *testing.T, archive string) fstest.MapFS {
	t.Helper()
	packed, err := archives.ReadFile("testdata/" + archive + ".tar.gz")
	must(t, err)
	plain, err := gzip.NewReader(bytes.NewReader(packed))
	must(t, err)
	return untar(t, plain)
}

func untar(t *testing.T, in io.Reader) fstest.MapFS {
	t.Helper()
	files := make(fstest.MapFS)
	for r := tar.NewReader(in); ; {
		h, err := r.Next()
		if err == io.EOF {
			return files
		}
		must(t, err)
		if h.Typeflag == tar.TypeReg {
			data, err := io.ReadAll(r)
			must(t, err)
			files[path.Clean(h.Name)] = &fstest.MapFile{Data: data}
		}
	}
}

// buildScript takes a repository, a commit, the folder for the programs, and their packages. It keeps the GOFLAGS of the tests, so that
// the libraries come from the build cache. The build profile would double the time.
const buildScript = `
repository=$1 commit=$2 programs=$3
shift 3
mkdir -p "$programs/source"
git -C "$repository" archive -o "$programs/source.tar" "$commit" || { echo "the clone needs its history"; exit 1; }
tar -xf "$programs/source.tar" -C "$programs/source"
go build -C "$programs/source" -buildvcs=false -pgo=off -ldflags='-s -w' -o "$programs/" "$@"
rm -r "$programs/source" "$programs/source.tar"`

// Build builds programs of a release from the history of the repository, and returns their folder in the user's cache.
// It puts the test into the second tier.
func Build(t *testing.T, release string, names ...string) string {
	t.Helper()
	tier.Second(t)
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	must(t, err)
	commit := commitOf(t, strings.TrimSpace(string(top)), release)
	return tier.Installed(t, append([]string{commit, runtime.Version()}, names...), func(folder string) []string {
		words := []string{"sh", "-ec", buildScript, "sh", strings.TrimSpace(string(top)), commit, folder}
		for _, name := range names {
			words = append(words, "./cmd/"+name)
		}
		return words
	})
}

// Folder is a working folder, whose store is ./store.
type Folder struct {
	T    *testing.T
	Path string

	// Programs lists folders with the programs of releases, which take turns. "" stands for PATH, and so does no list.
	Programs []string
	turn     int

	// Env has more environment variables for the commands, as NAME=value.
	Env []string

	// Steps are the commands of an archive that the test runs itself, by name. Each gets its arguments.
	Steps map[string]func(args []string)
}

// Unpack makes a working folder of an archive.
func Unpack(t *testing.T, archive string) *Folder {
	t.Helper()
	f := &Folder{T: t, Path: t.TempDir()}
	must(t, os.CopyFS(f.Path, Files(t, archive)))
	return f
}

// Run runs a command. The test fails if it has another exit code.
func (f *Folder) Run(code int, words ...string) (stdout, stderr string) {
	f.T.Helper()
	name := words[0]
	if len(f.Programs) > 0 && (name == "compact" || name == "compact-iceberg" || name == "reader") {
		name = filepath.Join(f.Programs[f.turn%len(f.Programs)], name)
		f.turn++
	}
	var out, errOut strings.Builder
	cmd := exec.CommandContext(f.T.Context(), warm.Program(name), words[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = f.Path, append(os.Environ(), "LEDGERFOLD_STORE=./store"), &out, &errOut
	cmd.Env = append(cmd.Env, f.Env...)
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != code {
		f.T.Errorf("%s %s: %v, want exit code %d\n%s", name, words[1:], err, code, &errOut)
	}
	return out.String(), errOut.String()
}

// Replay runs the steps of the archive, and compares their answers.
func (f *Folder) Replay() {
	f.T.Helper()
	for line := range strings.Lines(f.read("steps.ndjson")) {
		var step struct {
			Run    []string
			Exit   int
			Answer string
			Sorted bool // the command prints its lines in any order
		}
		must(f.T, json.Unmarshal([]byte(line), &step))
		var got string
		switch name := step.Run[0]; {
		case name == "table-rows":
			got = f.tableRows(step.Run[1])
		case name == "cursors":
			got = f.cursors(step.Run[1])
		case f.Steps[name] != nil:
			f.Steps[name](step.Run[1:])
		default:
			got, _ = f.Run(step.Exit, step.Run...)
		}
		if step.Sorted {
			got = strings.Join(slices.Sorted(strings.Lines(got)), "")
		}
		if step.Answer != "" && !covers(parse(got), parse(f.read(step.Answer))) {
			f.T.Errorf("%s prints\n%.1000s\nwant\n%.1000s", step.Run, got, f.read(step.Answer))
		}
	}
}

func (f *Folder) read(name string) string {
	data, err := os.ReadFile(filepath.Join(f.Path, name))
	must(f.T, err)
	return string(data)
}

// tableRows returns the id of a Delta table and the number of its rows.
func (f *Folder) tableRows(table string) string {
	commits, err := fs.Glob(os.DirFS(f.Path), table+"/_delta_log/*.json")
	must(f.T, err)
	id, rowsIn := "", make(map[string]int)
	for _, commit := range commits {
		added := make(map[string]int)
		for line := range strings.Lines(f.read(commit)) {
			var action struct {
				MetaData    struct{ ID string }
				Add, Remove struct {
					Path, Stats    string
					DeletionVector struct{ Cardinality int }
				}
			}
			must(f.T, json.Unmarshal([]byte(line), &action))
			id = cmp.Or(action.MetaData.ID, id)
			delete(rowsIn, action.Remove.Path)
			if add := action.Add; add.Path != "" {
				var stats struct{ NumRecords int }
				must(f.T, json.Unmarshal([]byte(add.Stats), &stats))
				added[add.Path] = stats.NumRecords - add.DeletionVector.Cardinality
			}
		}
		maps.Copy(rowsIn, added)
	}
	rows := 0
	for file, n := range rowsIn {
		f.read(path.Join(table, file)) // it must be there
		rows += n
	}
	return fmt.Sprintf(`{"id":%q,"rows":%d}`, id, rows)
}

// cursors returns the newest version of a topic as it is stored, which has the cursors of Postgres and Pulsar.
func (f *Folder) cursors(topic string) string {
	versions, err := fs.Glob(os.DirFS(f.Path), "store/*/m/*")
	must(f.T, err)
	for _, file := range slices.Backward(versions) {
		text := f.read(file)
		var version struct{ Name string }
		must(f.T, json.Unmarshal([]byte(text), &version))
		if version.Name == topic {
			return text
		}
	}
	return ""
}

// parse returns the value of each line, or its text if it is no JSON.
func parse(text string) (lines []any) {
	for line := range strings.Lines(text) {
		var v any
		if json.Unmarshal([]byte(line), &v) != nil {
			v = strings.TrimSuffix(line, "\n")
		}
		lines = append(lines, v)
	}
	return lines
}

// covers reports whether got is want, but for more members in objects.
func covers(got, want any) bool {
	switch want := want.(type) {
	case []any:
		list, ok := got.([]any)
		return ok && slices.EqualFunc(list, want, covers)
	case map[string]any:
		object, ok := got.(map[string]any)
		for name, v := range want {
			member, has := object[name]
			ok = ok && has && covers(member, v)
		}
		return ok
	}
	return got == want
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
