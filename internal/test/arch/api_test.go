package arch_test

import (
	"cmp"
	"flag"
	"fmt"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	loader "golang.org/x/tools/go/packages"
)

var (
	release = flag.String("release", "", "record the API as that of the release with this `version`")
	source  = flag.String("source", "../../..", "`folder` with the source of the release to record")
)

// TestTheAPIOfEachReleaseStillWorks compares the public packages with each file testdata/RELEASE.api.zst.
// These have the types of a release as export data, so the test needs no history of git.
func TestTheAPIOfEachReleaseStillWorks(t *testing.T) {
	if *release != "" {
		writeAPI(t, "testdata/"+*release+".api.zst", publicPackages(t, *source))
	}
	names, err := filepath.Glob("testdata/*.api.zst")
	if err != nil || len(names) == 0 {
		t.Fatalf("found %q, %v", names, err)
	}
	now := todaysPackages(t)
	for _, name := range names {
		for _, message := range incompatibleChanges(readAPI(t, name), now) {
			if name != "testdata/0.4.0.api.zst" || !lostInRelease050.MatchString(message) {
				t.Errorf("%s: %s", name, message)
			}
		}
	}
}

// lostInRelease050 matches a method of 0.4.0 that 0.5.0 was released without, and the internal type of its parameter.
var lostInRelease050 = regexp.MustCompile(`\bHealth\.WithSources: removed$|^internal/source/lag\.Source\.`)

// incompatibleChanges describes what can break a program that was written for the packages then.
func incompatibleChanges(then, now []*types.Package) (messages []string) {
	for _, c := range apidiff.ModuleChanges(&apidiff.Module{Path: top, Packages: then}, &apidiff.Module{Path: top, Packages: now}).Changes {
		if !c.Compatible && !isOnlyMove(c.Message) {
			messages = append(messages, c.Message)
		}
	}
	was, is := walkAPI(then), walkAPI(now)
	messages = append(messages, changesOfInternalTypes(was, is)...)
	for field, name := range was.jsonNames {
		if is.jsonNames[field] != name {
			messages = append(messages, fmt.Sprintf("%s: its name in JSON changed from %q to %q", field, name, is.jsonNames[field]))
		}
	}
	return messages
}

// changesOfInternalTypes returns the incompatible changes of the internal types that an alias, a field or a signature exposes.
// apidiff compares a type of another package only by its name, so it must be given those packages, too.
func changesOfInternalTypes(was, is apiWalk) (messages []string) {
	for name := range was.names {
		if !is.names[name] {
			messages = append(messages, name+": removed")
		}
	}
	reports := map[[2]*types.Package]apidiff.Report{}
	for name, old := range was.types {
		current := is.types[name]
		if current == nil || !isInternal(current.Pkg().Path()) {
			continue
		}
		pair := [2]*types.Package{old.Pkg(), current.Pkg()}
		if _, isKnown := reports[pair]; !isKnown {
			reports[pair] = apidiff.Changes(pair[0], pair[1])
		}
		for _, c := range reports[pair].Changes {
			subject := strings.FieldsFunc(c.Message, func(r rune) bool { return strings.ContainsRune("(*).:[ ", r) })[0]
			if subject == old.Name() && !c.Compatible && !isOnlyMove(c.Message) {
				messages = append(messages, current.Pkg().Path()+": "+c.Message)
			}
		}
	}
	return messages
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }

func TestAChangeOfAnExposedInternalTypeIsFound(t *testing.T) {
	const recorded = "testdata/0.5.0.api.zst"
	then, now := readAPI(t, recorded), readAPI(t, recorded)
	if found := incompatibleChanges(then, now); len(found) > 0 {
		t.Fatalf("a release differs from itself: %q", found)
	}

	result := walkAPI(now).types["internal/pipeline.Result"].Type().(*types.Named)
	var fields []*types.Var
	var tags []string
	for i, field := range slices.Collect(result.Underlying().(*types.Struct).Fields()) {
		tag := result.Underlying().(*types.Struct).Tag(i)
		switch field.Name() {
		case "Repair":
			continue
		case "Topic":
			field = types.NewField(token.NoPos, field.Pkg(), field.Name(), types.Typ[types.Int], false)
		case "State":
			tag = `json:"outcome"`
		}
		fields, tags = append(fields, field), append(tags, tag)
	}
	result.SetUnderlying(types.NewStruct(fields, tags))

	found := strings.Join(incompatibleChanges(then, now), "\n")
	for _, want := range []string{
		"Result.Repair: removed", "Result.Topic: changed from string to int", `Result.State: its name in JSON changed from "state" to "outcome"`,
	} {
		if !strings.Contains(found, want) {
			t.Errorf("want %q among the changes, got:\n%s", want, found)
		}
	}
}

// Some types have moved from one package to another, and left aliases. Programs cannot tell, but apidiff follows no type out of
// its package.
const movedFrom, movedTo = top + "/ingest/format", top + "/internal/decode/record"

// formerPaths gives moved packages and types the paths that they had. No program could name the internal ones.
var formerPaths = strings.NewReplacer(
	movedTo, movedFrom,
	top+"/internal/record", movedFrom,
	"/internal/shred", "/internal/decode/shred",
	"/internal/value/shred", "/internal/decode/shred",
	"/internal/ops/health/lag", "/internal/source/lag",
	"/internal/ops/health", "/internal/jobs",
	"/internal/ops/resync", "/internal/source/resync",
	"/internal/util/jobreport", "/internal/repairs",
	"/internal/util/limits", "/internal/limits",
	"/internal/store/", "/internal/util/",
	"/internal/ops/", "/internal/", "/internal/append/", "/internal/", "/internal/topic/", "/internal/", "/internal/value/", "/internal/",
)

// unpromised has the internal types, by their former paths, that only pass from one public package to another. Other programs have no
// use for their fields and methods, so these may change. Release 0.5.0 had them in the wrapper formerWrapper.
var unpromised = []string{
	"internal/decode/shred.Batch", "internal/decode/evolution.Schema", "internal/decode/rows.Batching", "internal/limits.Memory",
	"ingest/format.SumKind", "ingest/format.ColumnBatch", "internal/util/opaque.Value",
	"internal/preview.Channel", "internal/util/keypages.Handover",
	"ingest/format.Paths", "internal/headers.Columns", "internal/util/spill.Packed",
}

var formerWrapper = regexp.MustCompile(regexp.QuoteMeta(top) + `/internal/util/opaque\.Value\[([^]]+)]`)

// isOnlyMove reports whether a change has the same type before and after, apart from such moves.
func isOnlyMove(message string) bool {
	_, change, _ := strings.Cut(strings.ReplaceAll(formerPaths.Replace(formerWrapper.ReplaceAllString(message, "$1")), movedFrom+".", ""), ": changed from ")
	change = strings.ReplaceAll(change, top+"/internal/jobs.", "") // package health has types that were its neighbours
	before, after, isChange := strings.Cut(change, " to ")
	return isChange && before == after
}

// lastRelease is the release that new names are counted from.
const lastRelease = "0.5.0"

// TestEachNewExportedNameIsMeantForUsers keeps the API small, because a release promises each of its names for good.
func TestEachNewExportedNameIsMeantForUsers(t *testing.T) {
	const list = "internal/test/arch/testdata/new-names.txt"
	text, err := os.ReadFile("../../../" + list)
	if err != nil {
		t.Fatal(err)
	}
	added := addedNames(readAPI(t, "testdata/"+lastRelease+".api.zst"), todaysPackages(t))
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
	added := addedNames(readAPI(t, "testdata/0.3.0.api.zst"), readAPI(t, "testdata/0.4.0.api.zst"))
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
	added := walkAPI(now).names
	for name := range walkAPI(then).names {
		delete(added, name)
	}
	return added
}

// apiWalk is what other modules can use of some packages. This includes the fields and methods of internal and unexported
// types, if an alias, a field or a signature leads to them.
type apiWalk struct {
	names     map[string]bool            // such as "manifest.Topic" and "manifest.Topic.Commit"
	types     map[string]*types.TypeName // the named types of this module
	jsonNames map[string]string          // that tags give to fields; apidiff ignores tags
}

func walkAPI(public []*types.Package) apiWalk {
	w := apiWalk{names: map[string]bool{}, types: map[string]*types.TypeName{}, jsonNames: map[string]string{}}
	for _, p := range public {
		for _, name := range p.Scope().Names() {
			object := p.Scope().Lookup(name)
			if object.Exported() {
				w.names[qualified(object)] = true
				w.follow(qualified(object), object.Type())
			}
		}
	}
	return w
}

// follow adds the members of a type, and of the types that it leads to. Those of a type without a name count as the owner's.
func (w apiWalk) follow(owner string, typ types.Type) {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		if typ.Obj().Pkg() != nil && slices.Contains(unpromised, qualified(typ.Obj())) {
			return
		}
		for argument := range typ.TypeArgs().Types() {
			w.follow(owner, argument)
		}
		typ = typ.Origin()
		name := typ.Obj()
		isOurs := name.Pkg() != nil && strings.HasPrefix(name.Pkg().Path(), top)
		if !isOurs || w.types[qualified(name)] != nil {
			return
		}
		w.types[qualified(name)] = name
		for method := range typ.Methods() {
			w.addMember(qualified(name), method)
		}
		w.follow(qualified(name), typ.Underlying())
	case *types.Struct:
		for i, field := range slices.Collect(typ.Fields()) {
			w.addMember(owner, field)
			if tag, _, _ := strings.Cut(reflect.StructTag(typ.Tag(i)).Get("json"), ","); tag != "" && tag != "-" {
				w.jsonNames[owner+"."+field.Name()] = tag
			}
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

// loadedPackages keeps the result of todaysPackages. No test of this package is parallel.
var loadedPackages []*types.Package

// todaysPackages returns the public packages of the working tree. The caller must not change them.
func todaysPackages(t *testing.T) []*types.Package {
	t.Helper()
	if loadedPackages == nil {
		loadedPackages = publicPackages(t, "../../..")
	}
	return loadedPackages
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
		if p.Name != "main" && !isInternal(p.PkgPath) {
			paths = append(paths, p.PkgPath)
		}
	}
	for _, p := range load(loader.NeedName|loader.NeedTypes, paths...) {
		public = append(public, p.Types)
	}
	return public
}
