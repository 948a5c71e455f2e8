package scaffold

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
)

// advice says how to read one topic, table or set of files.
type advice struct {
	options     []Option // in addition to those of the request
	keepsAll    bool     // the topic gets fold=all
	isTimed     bool     // the topic gets order=event_time
	isUnsampled bool     // no record was seen

	// These become comments. They name columns, but never quote the data.
	evidence     []string // sentences; the first is a summary
	alternatives []alternative
}

// alternative is a line of YAML that the user may want to turn on.
type alternative struct{ line, effect string }

// decision is equal for sources that can share an entry of the file.
func (a advice) decision() string { return fmt.Sprint(a.options, a.keepsAll, a.isTimed) }

func (a *advice) note(text string, args ...any) {
	a.evidence = append(a.evidence, fmt.Sprintf(text, args...))
}

// advisor makes the advice for one match. Whenever it chooses an option, it samples again with that option, so its
// evidence counts the keys that an import would really make.
type advisor struct {
	match     *source.Match
	source    source.Description
	limit     int // of the records in a sample
	maxMemory int64
	advice

	sample  source.Sample
	records []source.SampledRecord // of all parts of the sample

	conventions   []string // sentences about the options of adviseCSV
	isMessageFile bool     // its lines are messages with a key and a value, and not rows
}

func (a *advisor) advise(ctx context.Context) (advice, error) {
	if err := a.detectEncoding(ctx); err != nil {
		return advice{}, err
	}
	if a.sample.HasSeveralTables {
		return advice{}, source.Usagef("%s has several tables of AWS DMS", a.match.Options.From).
			WithHint("name the folder of a schema, which has a folder for each table, without {topic}")
	}
	if err := a.adviseCSV(ctx); err != nil {
		return advice{}, err
	}
	var err error
	switch given := a.match.Options.Format; {
	case a.sample.IsDeclared && len(a.sample.PrimaryKey) == 0:
		a.note("No primary key, or only a deferrable one; rows are identified by all their columns.")
	case a.sample.IsDeclared:
		a.note("The key is (%s), as in the database.", strings.Join(a.sample.PrimaryKey, ", "))
	case len(a.records) == 0:
		err = a.adviseWithoutRecords(ctx)
	case given.Key != "" || a.countKeyless() == 0:
		err = a.adviseKeyed(ctx)
	default:
		err = a.adviseKeyless(ctx)
	}
	if err == nil && a.keepsAll && a.hasDeletes() {
		err = source.Usagef("snapshots and deletes need a key, and no column is clearly the key").WithHint("add {key COLUMN}")
	}
	a.evidence = append(a.evidence, a.conventions...)
	for _, warning := range a.sample.Warnings {
		a.note("Warning: %s.", warning)
	}
	// The log of a database is in order already, and a snapshot wins whatever its times are.
	isInOrder := a.sample.IsDeclared || a.hasEvents() || a.match.Options.Snapshot
	a.isTimed = a.match.Options.Format.EventTime != "" && !a.keepsAll && !isInOrder
	return a.advice, err
}

// hasDeletes reports whether the request says how rows are deleted.
func (a *advisor) hasDeletes() bool {
	return a.match.Options.Snapshot || len(a.match.Options.Format.DeleteWhen) > 0
}

// read takes a sample with the options chosen so far and some more.
func (a *advisor) read(ctx context.Context, more ...Option) error {
	o, err := withOptions(a.match.Options, slices.Concat(a.options, more))
	if err != nil {
		return err
	}
	return a.readWith(ctx, o)
}

// readRows is read for plain rows, which need no key.
func (a *advisor) readRows(ctx context.Context) error { return a.read(ctx, option("value", ".")) }

func (a *advisor) readWith(ctx context.Context, o source.Options) error {
	sampler, ok := a.match.Source.(source.Sampler)
	if !ok {
		return nil
	}
	var env source.Env
	env.Topics.MaxMemory = a.maxMemory
	sample, err := sampler.Sample(ctx, source.NewJob(o, env), a.limit)
	if err == nil {
		a.sample, a.records = sample, slices.Concat(sample.Parts...)
	}
	return err
}

// mayHaveRows reports whether the source has files whose lines can be plain rows instead of messages.
func (a *advisor) mayHaveRows() bool {
	o := a.match.Options
	isTabular := o.Format.Unit() == format.Lines || o.Format.Unit() == format.Rows
	return !a.source.IsBroker && isTabular && !o.Format.HasEvents() && o.Schema == "" && o.Registry == ""
}

// detectEncoding takes the first sample, and recognises change events, message lines and values that need a registry.
func (a *advisor) detectEncoding(ctx context.Context) error {
	given := a.match.Options.Format
	if given.HasEvents() || given.Value != "" {
		return a.read(ctx)
	}
	raw := a.match.Options // without the options that name columns, which may be inside an envelope
	raw.Format.Key, raw.Format.EventTime, raw.Format.TimeFormat = "", "", ""
	raw.Format.DeleteWhen, raw.Format.Drop = nil, nil
	raw.Format.Unwrapped, raw.Format.Unavailable = false, ""
	hasRows := a.mayHaveRows()
	if hasRows {
		raw.Format.Value = "."
	}
	if err := a.readWith(ctx, raw); err != nil || len(a.records) == 0 {
		return err
	}
	if hasRows && !a.sample.IsJSON && a.anyValue(isChangeEvent) { // rows of Parquet or Arrow
		a.options = append(a.options, option("value", format.Debezium))
		return a.read(ctx)
	}
	if hasRows && a.anyValue(isEventLine) {
		a.options = append(a.options, option("format", format.Debezium))
		return a.read(ctx)
	}
	if hasRows && given.Key == "" && a.hasMessageLines() {
		hasRows = false
		a.isMessageFile = true
		if err := a.read(ctx); err != nil {
			return err
		}
	}
	switch {
	case hasRows:
		return a.readRows(ctx)
	case a.anyValue(isChangeEvent):
		a.options = append(a.options, option("value", format.Debezium))
	case given.Unwrapped || a.anyValue(isUnwrappedEvent):
		a.options = append(a.options, option("value", format.Debezium), option("unwrapped", "true"))
	case a.anyValue(hasSchemaID) && !a.anyValue(func(value []byte) bool { return !hasSchemaID(value) }):
		return source.Usagef("the values look like Avro or Protobuf from a schema registry").WithHint("add {registry http://HOST:8081}")
	}
	return a.read(ctx)
}

// hasMessageLines reports whether the sample, taken as plain rows, consists of messages. JSON needs less evidence than
// other formats, but a lone value is taken for a column.
func (a *advisor) hasMessageLines() bool {
	first := a.records[0].Value
	return reading.IsMessageLine(first, a.sample.IsJSON && len(fieldsOf(first)) > 1)
}

// anyValue tests the first values of the sample, without tombstones.
func (a *advisor) anyValue(test func([]byte) bool) bool {
	first := a.records[:min(len(a.records), minSampleSize)]
	return slices.ContainsFunc(first, func(r source.SampledRecord) bool { return r.Value != nil && test(r.Value) })
}

func isEventLine(line []byte) bool {
	return isChangeEvent(line) || isChangeEvent(fieldsOf(line)["value"])
}

func isChangeEvent(value []byte) bool {
	fields := payloadOf(value)
	hasRow := fields["after"].Kind() == '{' || fields["before"].Kind() == '{'
	hasOperation := slices.Contains([]string{`"c"`, `"r"`, `"u"`, `"d"`}, string(fields["op"]))
	return hasOperation && (hasRow || fieldsOf(fields["source"])["connector"] != nil)
}

func isUnwrappedEvent(value []byte) bool {
	fields := payloadOf(value)
	return fields["__deleted"] != nil || fields["__op"] != nil
}

// hasSchemaID reports whether a value begins with a zero byte and a plausible schema id, as in Confluent's wire format.
func hasSchemaID(value []byte) bool {
	return len(value) > 5 && value[0] == 0 && value[1] == 0 && binary.BigEndian.Uint32(value[1:]) > 0
}

func (a *advisor) hasEvents() bool {
	return a.match.Options.Format.HasEvents() || slices.ContainsFunc(a.options, func(o Option) bool { return o.Values[0] == format.Debezium })
}

func (a *advisor) adviseWithoutRecords(ctx context.Context) error {
	a.isUnsampled = true
	a.note("No records were sampled, so these settings are unchecked.")
	switch {
	case !a.mayHaveRows():
	case a.match.Options.Format.Key == "":
		a.keepAll()
	case a.sample.IsOfDMS: // the names alone tell how rows are deleted
		return a.adviseKeyedRows(ctx)
	}
	return nil
}

// adviseKeyed handles records that have keys, either their own or those of the option key.
func (a *advisor) adviseKeyed(ctx context.Context) error {
	isPlaceholder := bytes.Equal(bytes.Trim(a.records[0].Key, `"`), []byte("default")) // Debezium Server sends it for no key
	if a.hasEvents() && isPlaceholder {
		return errEventsNeedKey
	}
	a.note("Found %s in %s.", count(a.countKeys(), "distinct key"), a.describeSample())
	a.note("The table keeps the latest row of each key.")
	if a.isMessageFile {
		a.note("The lines are read as messages, so a null value deletes its key. To read them as rows, add `key: COLUMN`.")
	}
	switch {
	case a.hasEvents():
	case a.match.Options.Format.Key == "":
		a.alternatives = append(a.alternatives, alternative{"set: {fold: all}", "keep every message, if they are events and not updates"})
	default:
		return a.adviseKeyedRows(ctx)
	}
	return nil
}

var errEventsNeedKey = source.Usagef("the Debezium change events have no keys").WithHint("name the columns of the primary key, as in {key id}")

// adviseKeyless looks for a key among the columns. A wrong key would make rows replace each other, so it takes one only
// if its name is that of an identifier, and no row of the sample would be lost.
func (a *advisor) adviseKeyless(ctx context.Context) error {
	if a.hasEvents() {
		return errEventsNeedKey
	}
	// A pattern also stands for future topics, whose columns are unknown.
	if keyless := a.countKeyless(); keyless < len(a.records) || (names.IsPattern(a.source.Name) && a.source.IsBroker) {
		a.note("Found %s without a key in %s.", count(keyless, "record"), a.describeSample())
		a.keepAll()
		return nil
	}
	a.noteInnerRows()
	subject := path.Base(a.match.Name)
	p := profileOf(a.sample)
	hasTitle := a.skipTitle(ctx, subject)
	if hasTitle {
		titleWidth := p.countNamed()
		p = profileOf(a.sample)
		if titleWidth >= p.countNamed() { // the later header may be a row, such as "ID,Indonesia" after an empty line
			return source.Usagef("two lines of the file could be its header").WithHint("add {key COLUMN} or {header-line NUMBER}")
		}
	}
	if key := p.key(subject); key != nil {
		// Different texts can be the same key, as 1 and 1.0 are.
		err := a.read(ctx, option("key", key.path()))
		if err != nil && !errors.Is(err, format.ErrBadInput) {
			return err
		}
		if err == nil && a.countKeys() == len(a.records) {
			a.options = append(a.options, option("key", key.path()))
			a.note("%s is unique and never empty in %s.", key.path(), a.describeSample())
			a.note("Check that it identifies a row: a later row with the same key replaces the earlier one. To keep every row, replace key with `set: {fold: all}`.")
			a.noteCandidates("Other candidates", p.candidates(subject, key))
			return a.adviseKeyedRows(ctx)
		}
	}
	if isDone, err := a.adviseExports(ctx, subject); isDone || err != nil {
		return err
	}
	if hasTitle {
		return source.Usagef("the file has a title above its header, and no column is clearly the key").WithHint("add {key COLUMN} or {header-line NUMBER}")
	}
	a.note("No column is clearly the key in %s.", a.describeSample())
	a.keepAll()
	a.noteCandidates("Candidates", p.candidates(subject, nil))
	if a.sample.IsOfDMS {
		a.note("The files are named as AWS DMS names them. For a table of the current rows, run init again with the option key.")
	} else if condition := p.deleteCondition(); condition != "" {
		a.note("The rows look like a change log. For a table of the current rows, set the key and `delete-when: %s`.", condition)
	}
	if p.hasMixedParts && a.mayHaveRows() {
		a.note("The files have different columns. If they are different tables, give each a source of its own.")
	}
	return a.readAsEvents(ctx)
}

// noteInnerRows names the list of objects in files that are one object each, as GeoJSON and the answers of many services are.
func (a *advisor) noteInnerRows() {
	if !a.sample.IsJSON || len(a.records) != len(a.sample.Parts) {
		return
	}
	path, rows := longestList(a.records[0].Value)
	if rows < 2 {
		return
	}
	filter := "."
	for _, name := range path {
		filter += "[" + strconv.Quote(name) + "]"
	}
	a.note("The file is one object, and becomes one row. If the rows are the %s of its list %q, write them to a file of their own: jq -c %s FILE",
		count(rows, "object"), strings.Join(path, "."), shell.Quote(filter+"[]"))
}

// longestList returns the path and the length of the longest list of objects in a JSON object, or in the objects that are nested in it.
func longestList(object []byte) (path []string, length int) {
	fields := fieldsOf(object)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		var list []map[string]jsontext.Value
		if json.Unmarshal(fields[name], &list) == nil && len(list) > length {
			path, length = []string{name}, len(list)
		}
		if inner, innerLength := longestList(fields[name]); innerLength > length {
			path, length = append([]string{name}, inner...), innerLength
		}
	}
	return path, length
}

// adviseExports looks for a key that each dated export has once, and reports whether these are exports of the whole table.
func (a *advisor) adviseExports(ctx context.Context, subject string) (bool, error) {
	exports := exportsOf(a.sample)
	if exports == nil || a.hasDeletes() || exports[0].deleteCondition() != "" {
		return false, nil
	}
	key := exports[len(exports)-1].key(subject)
	if key == nil {
		return false, nil
	}
	err := a.read(ctx, option("key", key.path()))
	if err != nil && !errors.Is(err, format.ErrBadInput) {
		return false, err
	}
	if err != nil || !a.areFullExports() {
		a.alternatives = append(a.alternatives, alternative{"newest: true", "with key instead of set, if each file is a full export"})
		return false, a.readRows(ctx)
	}
	a.options = append(a.options, option("key", key.path()))
	a.note("%s is unique and never empty in each export of %s.", key.path(), a.describeSample())
	return true, a.adviseKeyedRows(ctx)
}

// readAsEvents returns the error with which a sync would refuse files without a key, such as a doubtful header.
func (a *advisor) readAsEvents(ctx context.Context) error {
	if !a.mayHaveRows() || a.isMessageFile {
		return nil
	}
	o, err := withOptions(a.match.Options, slices.Concat(a.options, []Option{option("value", ".")}))
	if err != nil {
		return err
	}
	o.Format.IsForEventTable = true
	return a.readWith(ctx, o)
}

// skipTitle samples again if a CSV file has a title above its header, and reports whether it has one. The reader finds such a
// header only by the name of the key, so a cell of the first rows that is named like an id is tried as the key.
func (a *advisor) skipTitle(ctx context.Context, subject string) bool {
	const searchedRows = 20
	head := profileOf(source.Sample{Parts: [][]source.SampledRecord{a.records[:min(len(a.records), searchedRows)]}})
	if !a.mayHaveRows() || slices.ContainsFunc(head.columns, func(c *column) bool { return c.isIDOf(subject) }) {
		return false
	}
	key := head.idAmongValues(subject)
	return key != "" && a.read(ctx, option("key", key)) == nil
}

func (a *advisor) keepAll() {
	a.keepsAll = true
	a.note("The table keeps every row. To keep only the latest row of each key, replace the set line with `key: COLUMN` before the first sync.")
}

func (a *advisor) noteCandidates(title string, list []string) {
	if len(list) > 0 {
		a.note("%s: %s.", title, strings.Join(list, ", "))
	}
}

// adviseKeyedRows adds the ways in which plain rows can be deleted.
func (a *advisor) adviseKeyedRows(ctx context.Context) error {
	if a.hasDeletes() {
		return nil
	}
	if a.sample.IsOfDMS {
		condition := "Op=D"
		if columns := a.match.Options.Format.Columns; len(columns) > 0 {
			condition = columns[0] + "=D"
		}
		a.options = append(a.options, option("delete-when", condition))
		a.note("The files are named as AWS DMS names them, so %s in a change file deletes a row, and a new full load replaces the table.", condition)
		return a.read(ctx)
	}
	if condition := profileOf(a.sample).deleteCondition(); condition != "" {
		a.options = append(a.options, option("delete-when", condition))
		a.note("The rows look like a change log, in which %s deletes a row.", condition)
		return a.read(ctx)
	}
	if a.mayHaveRows() && a.areFullExports() {
		a.options = append(a.options, option("newest", "true"))
		a.note("Each dated file repeats the rows of the one before, so each is a full export. The table follows the newest, and loses the rows that it lacks. " +
			"If the files have only changes, remove newest. To keep the rows of each day, replace newest and key with `set: {fold: all}`.")
		return nil
	}
	if a.mayHaveRows() {
		a.alternatives = append(a.alternatives, alternative{"snapshot: true", "if the source is a full export that gets overwritten"})
	}
	if a.mayHaveRows() && len(a.sample.Parts) > 1 {
		a.alternatives = append(a.alternatives, alternative{"newest: true", "if each file is a full export, and the last one counts"})
	}
	return nil
}

func (a *advisor) countKeyless() (n int) {
	for _, r := range a.records {
		if r.Key == nil {
			n++
		}
	}
	return n
}

func (a *advisor) countKeys() int {
	keys := make(map[string]bool)
	for _, r := range a.records {
		keys[string(r.Key)] = true
	}
	return len(keys)
}

func (a *advisor) describeSample() string {
	unit := "message"
	switch {
	case a.hasEvents():
		unit = "Debezium change event"
	case a.mayHaveRows():
		unit = "row"
	}
	if a.sample.IsPartial {
		return "a sample of " + count(len(a.records), unit)
	}
	return "the source's " + count(len(a.records), unit)
}

func count(n int, noun string) string {
	return humanize.Comma(int64(n)) + " " + english.PluralWord(n, noun, "")
}
