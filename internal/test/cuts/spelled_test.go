package cuts_test

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// wrapper is a type of Avro around a record.
type wrapper struct {
	schema        string // with %s for the record
	before, after []any  // the encoded values around those of the record
	names         []string
	isList        bool
	isUntyped     bool // its records stay as they were sent
}

var wrappers = []wrapper{
	{schema: `%s`},
	{schema: `["null",%s]`, before: []any{1}},
	{schema: `["string",%s,"null"]`, before: []any{1}, isUntyped: true},
	{schema: `[%s,{"type":"record","name":"Other","fields":[]}]`, before: []any{0}, names: []string{"In"}},
	{schema: `{"type":"map","values":%s}`, before: []any{1, "k"}, after: []any{0}, names: []string{"k"}},
	{schema: `{"type":"array","items":%s}`, before: []any{1}, after: []any{0}, isList: true},
}

// namedField is a field that an option names, in each version of a schema. Beside it is another field, which is renamed in each version.
type namedField struct {
	r        *rand.Rand
	in       *wrapper // nil: the field is not nested
	isValue  bool     // all of this is in the field that the option value names
	isBeside bool     // that field only has the other one, and all of this is beside it
	isBytes  bool
	suffixes []string // that options may give a field of bytes
	versions []fieldNames
}

type fieldNames struct{ parent, own, other string }

func drawNamedField(r *rand.Rand, isDropped bool) *namedField {
	f := &namedField{r: r, isValue: r.IntN(3) == 0, isBytes: r.IntN(3) == 0, versions: []fieldNames{{"myBox0", "myField0", "other0"}}}
	if in := pick(r, wrappers...); r.IntN(4) > 0 && (isDropped || !in.isList) {
		f.in = &in
	}
	f.isBeside = !isDropped && !f.isValue && r.IntN(3) == 0
	for version := range 1 + r.IntN(2) {
		next := f.versions[version]
		next.other = fmt.Sprint("other", version+1)
		if f.in != nil && r.IntN(2) == 0 {
			next.parent = fmt.Sprint("myBox", version+1)
		} else {
			next.own = fmt.Sprint("myField", version+1)
		}
		f.versions = append(f.versions, next)
	}
	return f
}

func (f *namedField) schema(version int) string {
	field := func(name func(fieldNames) string, typ string) string {
		var aliases []string
		for _, earlier := range f.versions[:version] {
			aliases = append(aliases, fmt.Sprintf("%q", name(earlier)))
		}
		return fmt.Sprintf(`{"name":%q,"aliases":[%s],"type":%s}`, name(f.versions[version]), strings.Join(slices.Compact(aliases), ","), typ)
	}
	record := func(name, fields string) string {
		return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, fields)
	}
	typ := `"string"`
	if f.isBytes {
		typ = `"bytes"`
	}
	other := field(func(n fieldNames) string { return n.other }, `"string"`)
	fields := field(func(n fieldNames) string { return n.own }, typ) + "," + other
	if f.in != nil {
		fields = field(func(n fieldNames) string { return n.parent }, fmt.Sprintf(f.in.schema, record("In", fields)))
	}
	if f.isValue {
		fields = fmt.Sprintf(`{"name":"theData","type":%s}`, record("Data", fields))
	}
	if f.isBeside {
		fields += fmt.Sprintf(`,{"name":"theData","type":%s}`, record("Data", other))
	}
	return record("Row", fields)
}

func (f *namedField) record(key string, version int, text string) record {
	values := []any{text, "kept"}
	if f.in != nil {
		values = slices.Concat(f.in.before, values, f.in.after)
	}
	if f.isBeside {
		values = append(values, "kept")
	}
	return record{[]byte(key), framed(version+1, values...)}
}

// spell returns one of the ways in which an option may write a name.
func (f *namedField) spell(name string) string {
	return pick(f.r, name, strings.ToLower(name), strings.ToUpper(strings.Replace(name, "my", "my_", 1)))
}

// path returns what an option may call the field. With mayBeShort, it may leave out the path of the option value.
func (f *namedField) path(names fieldNames, mayBeShort bool) string {
	var path []string
	if f.isValue && (!mayBeShort || f.r.IntN(2) == 0) {
		path = append(path, f.spell("theData"))
	}
	if f.in != nil {
		path = append(append(path, f.spell(names.parent)), f.in.names...)
	}
	name := f.spell(names.own)
	if f.isBytes {
		name += pick(f.r, f.suffixes...)
	}
	return strings.Join(append(path, name), ".")
}

// load imports records in random cycles. It returns a text for failures, and the error of the last cycle.
func (f *namedField) load(w *world, options string, records []record) (story string, _ error) {
	var schemas []string
	for version := range f.versions {
		schemas = append(schemas, f.schema(version))
	}
	if f.isValue || f.isBeside {
		options += ", value: " + f.spell("theData")
	}
	take := pick(f.r, w.sends, w.sendsToPulsar)(options, records, schemas...)
	for i := range records {
		take(i, i+1)
		if f.r.IntN(4) == 0 {
			w.kill(f.r.Int64N(40))
		}
	}
	return strings.Join(append(schemas, w.Text), "\n"), w.cycle()
}

// hasOtherField reports whether each row has the other field under its last name, or under the one that it was sent with if such rows stay
// as they are. A key ends with the version of its record.
func (f *namedField) hasOtherField(rows []string) bool {
	isAsSent := f.isValue || f.isBeside || (f.in != nil && f.in.isUntyped)
	return !slices.ContainsFunc(rows, func(row string) bool {
		version := len(f.versions) - 1
		if isAsSent {
			version = int(row[strings.Index(row, "=")-1] - '0')
		}
		return !strings.Contains(row, fmt.Sprintf(`%q:"kept"`, f.versions[version].other))
	})
}

// An option that has each name of its field must work, however it spells them. One that lacks the last name must stop the import, and
// so must a delete-when that lacks the first.
func TestAnOptionFollowsItsFieldOrStopsTheImport(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, r *rand.Rand) {
		const mark = "secret"
		isDrop, isComplete := r.IntN(2) == 0, r.IntN(2) == 0
		f := drawNamedField(r, isDrop)
		var listed []string
		var records []record
		first, unlisted := 0, len(f.versions)-1
		lacksFirst := !isComplete && !isDrop && r.IntN(2) == 0
		if lacksFirst {
			unlisted = 0
		}
		if isComplete { // the topic may have no records of the early versions
			first = r.IntN(len(f.versions))
		}
		f.suffixes = []string{"", "_base64"}
		if first > 0 || (isComplete && !isDrop) { // for a name that no record has, only the suffix of another shows that the field has bytes
			f.suffixes = []string{pick(r, f.suffixes...)}
		}
		for version := range f.versions {
			if isComplete || version != unlisted {
				listed = append(listed, f.path(f.versions[version], isDrop))
			}
			if version >= first {
				records = append(records, f.record(fmt.Sprint("a", version), version, "plain"), f.record(fmt.Sprint("b", version), version, mark))
			}
		}
		if isComplete {
			records = append(records, f.record(fmt.Sprint("late", first), first, "plain"))
		}
		if oldest, newest := f.versions[0], f.versions[len(f.versions)-1]; isComplete && !isDrop {
			// A topic does not know the nested fields of its rows, so delete-when needs each combination of the names.
			listed = append(listed, f.path(fieldNames{parent: oldest.parent, own: newest.own}, false), f.path(fieldNames{parent: newest.parent, own: oldest.own}, false))
		}
		options, wantRows := ", drop: ["+strings.Join(listed, ", ")+"]", len(records)
		if !isDrop {
			options, wantRows = ", delete-when: ["+strings.Join(listed, "="+mark+", ")+"="+mark+"]", len(f.versions)-first+1
			if f.isBytes { // under its name with the suffix, a field has the text of its base64
				options = strings.ReplaceAll(options, "_base64="+mark, "_base64="+base64.StdEncoding.EncodeToString([]byte(mark)))
			}
		}

		w := &world{pipelinetest.NewWorld(t, ""), r}
		story, err := f.load(w, options, records)
		o := w.outcome("")
		log := strings.Join(o.log, "\n")
		hasMark := strings.Contains(log, mark) || strings.Contains(log, base64.StdEncoding.EncodeToString([]byte(mark)))
		isSuspect := slices.ContainsFunc(o.doubts, func(kind manifest.DoubtKind) bool { return kind != manifest.DoubtLostColumn })
		isRight := err == nil && !isSuspect && len(o.rows) == wantRows && f.hasOtherField(o.rows)
		if !isComplete {
			isRight = strings.Contains(fmt.Sprint(err), "a schema has renamed")
		}
		if (hasMark && !lacksFirst) || !isRight {
			t.Fatalf("%s\nerror: %v\nrows: %s\ndoubts: %s", story, err, o.rows, cmp.Or(strings.Join(o.reasons, "; "), "none"))
		}
	}
	forSeeds(t, tier.Rounds(t, 10, 60, 180), test)
	withSeed(t, 960000022, test) // rare: a cycle is killed between finding the last column of delete-when and settling its doubt
}

func TestRenamedParentsDoNotHideAMisspelledColumn(t *testing.T) {
	t.Parallel()
	for _, in := range wrappers {
		schema := func(name, alias string) string {
			typ := fmt.Sprintf(in.schema, `{"type":"record","name":"In","fields":[{"name":"mail","type":"string"}]}`)
			return fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":%q,"aliases":[%q],"type":%s}]}`, name, alias, typ)
		}
		values := slices.Concat(in.before, []any{"x"}, in.after)
		records := []record{{[]byte("a"), framed(1, values...)}, {[]byte("b"), framed(2, values...)}}
		misspelled := strings.Join(append(slices.Clone(in.names), "mial"), ".")
		w := &world{pipelinetest.NewWorld(t, ""), rand.New(rand.NewPCG(0, 0))}
		w.sends(fmt.Sprintf(", drop: [n.%s, m.%[1]s]", misspelled), records, schema("m", "n"), schema("n", "m"))(0, 2)
		w.Equal("whether the import is refused in "+in.schema, strings.Contains(fmt.Sprint(w.cycle()), "no row has the column"), true)
		w.Equal("the log", w.outcome("").log, "[]")
	}
}

func TestTheEventTimeFollowsASimilarAliasUnlessAFieldHasItsName(t *testing.T) {
	t.Parallel()
	for second, want := range map[string]string{"other": "1700000001000", "created_at": "1700000002000"} {
		schema := `{"type":"record","name":"R","fields":[{"name":"at","type":"long","aliases":["createdAt"]},{"name":"` + second + `","type":"long"}]}`
		w := &world{pipelinetest.NewWorld(t, ""), rand.New(rand.NewPCG(0, 0))}
		w.sends(", event-time: created_at", []record{{[]byte("a"), framed(1, 1700000001000, 1700000002000)}}, schema)(0, 1)
		w.Must(w.cycle())
		var times []string
		for m, err := range source.Read(w.Context(), w.Topic("t"), readerlib.Options{}) {
			w.Must(err)
			times = append(times, fmt.Sprint(int64(m.EventTime.V)))
		}
		w.Equal("the event times beside the field "+second, times, "["+want+"]")
	}
}

func TestAnAliasDoesNotHideASuffixOnAFieldOfText(t *testing.T) {
	w := newWorld(t, "")
	const schema = `{"type":"record","name":"R","fields":[{"name":"m","type":{"type":"record","name":"In","fields":[{"type":"string",%s}]}}]}`
	w.sends(", drop: [m.mail_base64, m.contact]", []record{{[]byte("a"), framed(2, "x")}, {[]byte("b"), framed(1, "y")}},
		fmt.Sprintf(schema, `"name":"mail"`), fmt.Sprintf(schema, `"name":"contact","aliases":["mail"]`))(0, 2)
	w.Equal("whether the import is refused", strings.Contains(fmt.Sprint(w.cycle()), `no row has the column "m.mail_base64"`), true)
}

func TestAMarkerIsNotTakenForTheSimilarAliasOfAnotherField(t *testing.T) {
	t.Parallel()
	const schema = `{"type":"record","name":"R","fields":[{"name":"data","type":"string"},{"name":"m","type":{"type":"record","name":"In","fields":[
		{"name":"act","type":"string","aliases":["opCode"]},{"name":"op_code","type":"string"}]}}]}`
	for _, options := range []string{"", ", value: data", ", drop: m", ", drop: [m.op_code, m.act]"} {
		w := &world{pipelinetest.NewWorld(t, ""), rand.New(rand.NewPCG(0, 0))}
		records := []record{{[]byte("a"), framed(1, "x", "D", "U")}, {[]byte("b"), framed(1, "y", "U", "D")}}
		take := w.sends(", delete-when: m.op_code=D"+options, records, schema)
		for i := range records {
			take(i, i+1)
			w.Must(w.cycle())
		}
		rows := w.outcome("").rows
		w.Equal("whether only the first row is left with "+options, len(rows) == 1 && strings.HasPrefix(rows[0], "a="), true)
	}
}
