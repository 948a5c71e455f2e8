package arch_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"flag"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/gcexportdata"
	loader "golang.org/x/tools/go/packages"
)

var (
	release = flag.String("release", "", "record the API as that of the release with this `name`")
	source  = flag.String("source", "../../..", "`folder` with the source of the release to record")
)

// TestTheAPIOfEachReleaseStillWorks compares the public packages with each file testdata/RELEASE.api.gz.
// These have the types of a release as export data, so the test needs no history of git.
func TestTheAPIOfEachReleaseStillWorks(t *testing.T) {
	if *release != "" {
		writeAPI(t, "testdata/"+*release+".api.gz", publicPackages(t, *source))
	}
	names, err := filepath.Glob("testdata/*.api.gz")
	if err != nil || len(names) == 0 {
		t.Fatalf("found %q, %v", names, err)
	}
	now := publicPackages(t, "../../..")
	nowInJSON := jsonNames(now)
	for _, name := range names {
		then := readAPI(t, name)
		for _, c := range apidiff.ModuleChanges(&apidiff.Module{Path: top, Packages: then}, &apidiff.Module{Path: top, Packages: now}).Changes {
			if !c.Compatible && !isOnlyMove(c.Message) {
				t.Errorf("%s: %s", name, c.Message)
			}
		}
		for _, message := range changesOfMovedTypes(then, now) {
			t.Errorf("%s: %s", name, message)
		}
		for field, was := range jsonNames(then) {
			if is := nowInJSON[field]; is != was {
				t.Errorf("%s: %s: its name in JSON changed from %q to %q", name, field, was, is)
			}
		}
	}
}

// Some types have moved from one package to another, and left aliases. Programs cannot tell, but apidiff follows no type out of
// its package.
const movedFrom, movedTo = top + "/ingest/format", top + "/internal/record"

// formerPaths gives moved packages the paths that they had. No program could name the internal one.
var formerPaths = strings.NewReplacer(movedTo, movedFrom, top+"/internal/shred", top+"/internal/decode/shred")

// isOnlyMove reports whether a change has the same type before and after, apart from such moves.
func isOnlyMove(message string) bool {
	_, change, _ := strings.Cut(strings.ReplaceAll(formerPaths.Replace(message), movedFrom+".", ""), ": changed from ")
	before, after, isChange := strings.Cut(change, " to ")
	return isChange && before == after
}

// changesOfMovedTypes returns the incompatible changes of what the new package has taken over.
func changesOfMovedTypes(then, now []*types.Package) (messages []string) {
	withPath := func(list []*types.Package, path string) *types.Package {
		return list[slices.IndexFunc(list, func(p *types.Package) bool { return p.Path() == path })]
	}
	moved := types.Unalias(withPath(now, movedFrom).Scope().Lookup("Record").Type()).(*types.Named).Obj().Pkg()
	for _, c := range apidiff.Changes(withPath(then, movedFrom), moved).Changes {
		name := strings.FieldsFunc(c.Message, func(r rune) bool { return strings.ContainsRune("(*).:", r) })[0]
		if !c.Compatible && moved.Scope().Lookup(name) != nil {
			messages = append(messages, c.Message)
		}
	}
	return messages
}

// lastRelease is the release that new names are counted from.
const lastRelease = "0.4.0"

// TestEachNewExportedNameIsMeantForUsers keeps the API small, because a release promises each of its names for good.
func TestEachNewExportedNameIsMeantForUsers(t *testing.T) {
	const list = "internal/test/arch/testdata/new-names.txt"
	text, err := os.ReadFile("../../../" + list)
	if err != nil {
		t.Fatal(err)
	}
	added := addedNames(readAPI(t, "testdata/"+lastRelease+".api.gz"), publicPackages(t, "../../.."))
	for line := range strings.Lines(string(text)) {
		name, reason, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch {
		case name == "" || name[0] == '#':
		case reason == "":
			t.Errorf("%s: %s has no reason", list, name)
		case !added[name]:
			t.Errorf("%s: %s is listed twice, is gone, or is in release %s; remove the line", list, name, lastRelease)
		}
		delete(added, name)
	}
	if len(added) > 0 {
		t.Errorf("these exported names are new since release %s, and the next release would promise them for good:\n\n%s\n\n"+
			"Unexport each, or move it to a package below internal/. If users need it, or if it is a field that must be\n"+
			"stored or printed as JSON, add a line with the name and the reason to %s.",
			lastRelease, strings.Join(slices.Sorted(maps.Keys(added)), "\n"), list)
	}
}

func TestNewNamesOfEachKindAreFound(t *testing.T) {
	added := addedNames(readAPI(t, "testdata/0.3.0.api.gz"), readAPI(t, "testdata/0.4.0.api.gz"))
	for _, name := range []string{
		"scan.Latest", "segments.LayoutColumns", "segments.File.UseHasher", "manifest.Manifest.Postgres", "ledgerfold.Topic.Rebuild",
		"internal/pipeline.Result.Repair",
	} {
		if !added[name] {
			t.Errorf("%s is not among the %d new names", name, len(added))
		}
	}
	if added["segments.File.Lookup"] {
		t.Error("an old name counts as new")
	}
}

func addedNames(then, now []*types.Package) map[string]bool {
	added := exportedNames(now)
	for name := range exportedNames(then) {
		delete(added, name)
	}
	return added
}

// exportedNames returns what other modules can use of some packages, as "manifest.Topic" and "manifest.Topic.Commit". This
// includes the fields and methods of internal and unexported types, if an alias, a field or a signature leads to them.
func exportedNames(public []*types.Package) map[string]bool {
	w := apiWalk{names: map[string]bool{}, seen: map[*types.TypeName]bool{}}
	for _, p := range public {
		for _, name := range p.Scope().Names() {
			object := p.Scope().Lookup(name)
			if object.Exported() {
				w.names[qualified(object)] = true
				w.follow(qualified(object), object.Type())
			}
		}
	}
	return w.names
}

type apiWalk struct {
	names map[string]bool
	seen  map[*types.TypeName]bool
}

// follow adds the members of a type, and of the types that it leads to. Those of a type without a name count as the owner's.
func (w apiWalk) follow(owner string, typ types.Type) {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		if pkg := typ.Obj().Pkg(); pkg != nil && pkg.Path() == top+"/internal/util/opaque" {
			return // only packages of this module can get at what it holds
		}
		for argument := range typ.TypeArgs().Types() {
			w.follow(owner, argument)
		}
		typ = typ.Origin()
		name := typ.Obj()
		isOurs := name.Pkg() != nil && strings.HasPrefix(name.Pkg().Path(), top)
		if !isOurs || w.seen[name] {
			return
		}
		w.seen[name] = true
		for method := range typ.Methods() {
			w.addMember(qualified(name), method)
		}
		w.follow(qualified(name), typ.Underlying())
	case *types.Struct:
		for field := range typ.Fields() {
			w.addMember(owner, field)
			if field.Embedded() { // its members are promoted, also if its own name is not exported
				w.follow(owner, field.Type())
			}
		}
	case *types.Interface:
		for method := range typ.Methods() {
			w.addMember(owner, method)
		}
	case *types.Signature:
		for _, v := range slices.AppendSeq(slices.Collect(typ.Params().Variables()), typ.Results().Variables()) {
			w.follow(owner, v.Type())
		}
	case *types.Map:
		w.follow(owner, typ.Key())
		w.follow(owner, typ.Elem())
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		w.follow(owner, typ.Elem())
	}
}

func (w apiWalk) addMember(owner string, member types.Object) {
	if name := owner + "." + member.Name(); member.Exported() && !w.names[name] {
		w.names[name] = true
		w.follow(name, member.Type())
	}
}

// qualified names an object by the folder of its package, or by "ledgerfold" for the package at the top. A type that has moved
// behind an alias keeps its name.
func qualified(object types.Object) string {
	path := formerPaths.Replace(object.Pkg().Path())
	folder := strings.TrimPrefix(strings.TrimPrefix(path, top), "/")
	return cmp.Or(folder, object.Pkg().Name()) + "." + object.Name()
}

// publicPackages returns the packages below a folder that other modules can import.
func publicPackages(t *testing.T, folder string) (public []*types.Package) {
	t.Helper()
	load := func(mode loader.LoadMode, patterns ...string) []*loader.Package {
		list, err := loader.Load(&loader.Config{Dir: folder, Mode: mode}, patterns...)
		if err != nil || loader.PrintErrors(list) > 0 {
			t.Fatalf("load the packages of %s: %v", folder, err)
		}
		return list
	}
	var paths []string
	for _, p := range load(loader.NeedName|loader.NeedFiles, "./...") {
		_, _ = os.ReadDir(p.Dir) // so that go test does not reuse its result after a file has changed
		if p.Name != "main" && !slices.Contains(strings.Split(p.PkgPath, "/"), "internal") {
			paths = append(paths, p.PkgPath)
		}
	}
	for _, p := range load(loader.NeedName|loader.NeedTypes, paths...) {
		public = append(public, p.Types)
	}
	return public
}

// jsonNames returns the names that tags give to the fields of exported structs. apidiff ignores tags.
func jsonNames(list []*types.Package) map[string]string {
	names := map[string]string{}
	for _, p := range list {
		for _, name := range p.Scope().Names() {
			s, isStruct := p.Scope().Lookup(name).Type().Underlying().(*types.Struct)
			if !isStruct || !token.IsExported(name) {
				continue
			}
			for i := range s.NumFields() {
				if tag, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ","); tag != "" && tag != "-" {
					names[p.Path()+"."+name+"."+s.Field(i).Name()] = tag
				}
			}
		}
	}
	return names
}

func writeAPI(t *testing.T, name string, list []*types.Package) {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	// An empty set of files leaves out positions, which would name folders of this machine.
	if err := errors.Join(gcexportdata.WriteBundle(w, token.NewFileSet(), list), w.Close()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

func readAPI(t *testing.T, name string) []*types.Package {
	t.Helper()
	packed, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	list, err := gcexportdata.ReadBundle(r, token.NewFileSet(), map[string]*types.Package{})
	if err != nil || len(list) == 0 {
		t.Fatalf("%s: %d packages, %v", name, len(list), err)
	}
	return list
}
