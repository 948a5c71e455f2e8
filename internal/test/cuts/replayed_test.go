package cuts_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// These resyncs meet Avro schemas in ways that the generator of kept_test.go lacks.

var keepsRows = pipeline.Env{Resync: "t", Missing: resync.Keep}

func avroRecord(key string, id int, values ...any) record {
	return record{[]byte(key), framed(id, values...)}
}

// rowOfTexts returns the schema of a record with strings. A field is NAME, NAME<ALIAS or NAME=DEFAULT.
func rowOfTexts(fields string) string {
	var all []string
	for field := range strings.FieldsSeq(fields) {
		more := ""
		if name, alias, isRenamed := strings.Cut(field, "<"); isRenamed {
			field, more = name, fmt.Sprintf(`,"aliases":[%q]`, alias)
		} else if name, value, hasDefault := strings.Cut(field, "="); hasDefault {
			field, more = name, fmt.Sprintf(`,"default":%q`, value)
		}
		all = append(all, fmt.Sprintf(`{"name":%q,"type":"string"%s}`, field, more))
	}
	return rowOf(strings.Join(all, ","))
}

func TestARowKeepsItsDefaultWhenTheSourceLosesALaterSchema(t *testing.T) {
	for _, last := range []string{"label<title cur=USD", "label<title cur"} {
		t.Run(last, func(t *testing.T) {
			w := newWorld(t, "")
			records := []record{avroRecord("a", 1, "A"), avroRecord("b", 2, "B", "x"), avroRecord("c", 3, "C", "x"), avroRecord("c", 4, "C", "x"), avroRecord("d", 4, "D", "x")}
			cluster, from, take := w.compactedKafka(records, rowOfTexts("name"), rowOfTexts("name cur=EUR"), rowOfTexts("title<name cur=EUR"), rowOfTexts(last))
			w.reads(from)
			take(0, len(records))
			w.Must(w.cycle())
			cluster.Compact()
			w.Must(w.SyncWith(pipeline.Env{Resync: "t"}, "")[0].Err)
			w.Equal("the first row", w.outcome("").rows[0], `a={"label":"A","cur":"EUR"}`)
		})
	}
}

func TestAFieldThatLeavesDropFollowsARenameThatTheSourceHasLost(t *testing.T) {
	w := newWorld(t, "")
	const drop = ", drop: [name, title, label]"
	records := []record{avroRecord("a", 1, "1", "A"), avroRecord("b", 2, "2", "B"), avroRecord("b", 3, "2", "B"), avroRecord("c", 3, "3", "C")}
	cluster, from, take := w.compactedKafka(records, rowOfTexts("n name"), rowOfTexts("n title<name"), rowOfTexts("n label<title"))
	w.reads(from + drop)
	take(0, len(records))
	w.Must(w.cycle())
	cluster.Compact()
	w.reads(from)
	w.Must(w.SyncWith(pipeline.Env{Resync: "t"}, "")[0].Err)
	o := w.outcome("label")
	w.Equal("the rows", o.rows, "[a=A b=B c=C]")
	w.Equal("whether a doubt names drop", strings.Contains(fmt.Sprint(o.reasons), "drop"), false)
}

func TestAKeptRowFollowsASchemaWithTheSameIDInAnotherSource(t *testing.T) {
	for name, send := range map[string]func(*world, string, []record, ...string) func(int, int){"Kafka": (*world).sends, "Pulsar": (*world).sendsToPulsar} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "")
			send(w, "", []record{avroRecord("a", 1, "A", "removed")}, rowOfTexts("name old"))(0, 1)
			w.Must(w.cycle())
			send(w, "", []record{avroRecord("b", 1, "B")}, rowOfTexts("title<name"))(0, 1)
			w.Must(w.SyncWith(keepsRows, "")[0].Err)
			w.Equal("the rows", w.outcome("title").rows, "[a=A b=B]")
		})
	}
}

// dropsTwoRenames returns a topic with the row "a", whose record is gone. Its source has two more schemas, and its file drops the
// field that these rename under some of its names. revert undoes that option.
func dropsTwoRenames(t *testing.T, names string) (_ *world, revert func()) {
	w := newWorld(t, "")
	records := []record{avroRecord("a", 1, "1", "A"), avroRecord("b", 1, "2", "B"), avroRecord("c", 2, "3", "C"), avroRecord("d", 3, "4", "D")}
	take := w.sends("", records, rowOfTexts("n name"), rowOfTexts("n title<name"), rowOfTexts("n label<title"))
	take(0, 2)
	w.Must(w.cycle())
	take(2, 4)
	w.removeRecordsBefore(1)
	text := w.Text
	w.Text = strings.Replace(text, "topic: t,", "topic: t, drop: ["+names+"],", 1)
	return w, func() { w.Text = text }
}

func TestAResyncAsksOnceAndBeforeItFollowsASchema(t *testing.T) {
	w, _ := dropsTwoRenames(t, "name, title, label")
	before, env := w.Latest("t").Last, keepsRows
	var asked []resync.Result
	env.Confirm = func(r resync.Result) error {
		asked = append(asked, r)
		if len(asked) == 1 {
			return errors.New("no")
		}
		return nil
	}
	_, err := w.Try(w.Context(), env)
	w.Must(err)
	w.Equal("the last position after a no", w.Latest("t").Last, before)

	result := w.SyncWith(env, "")[0]
	w.Must(result.Err)
	w.Equal("the questions", len(asked), 2)
	w.Equal("the gaps in the log", w.Latest("t").LatentGaps, "map[]")
	w.Equal("the counts", []int64{result.Resync.Added, result.Resync.Changed, result.Resync.Kept}, []int64{asked[0].Added, asked[0].Changed, 1})
	w.Equal("whether the doubt names the dropped columns", strings.Contains(fmt.Sprint(w.outcome("").reasons), "columns that are dropped now"), true)
}

func TestAKilledResyncLosesNoRenameIfItsDropIsReverted(t *testing.T) {
	tier.Slow(t)
	for at := int64(10); at < 70; at += 3 {
		t.Run(fmt.Sprint(at), func(t *testing.T) {
			w, revert := dropsTwoRenames(t, []string{"name, title, label", "label"}[at%2])
			w.killWith(keepsRows, at)
			revert()
			m := w.Latest("t")
			hasChanged := !strings.Contains(w.outcome("").rows[0], `"name"`)
			w.Equal("whether the rows have changed without a doubt", hasChanged && !m.HasDoubt(manifest.DoubtResync), false)
			w.Must(w.SyncWith(keepsRows, "")[0].Err)
			w.Equal("the rows", w.outcome("label").rows, "[a=A b=B c=C d=D]")
		})
	}
}

func TestAResyncLeavesRowsAloneThatFollowNoSchemaOfAvro(t *testing.T) {
	envelope := func(fields string) string {
		return strings.TrimSuffix(rowOfTexts(fields), "]}") + `,{"name":"row","type":` + strings.Replace(rowOfTexts("id"), `"R"`, `"In"`, 1) + `}]}`
	}
	envelopes := []string{envelope("id"), envelope("event<id"), envelope("event<id more")}
	plain := func(key string) record { return record{[]byte(key), append(framed(2), `{"name":"A"}`...)} }
	for name, c := range map[string]struct {
		options string
		records []record
		schemas []string
	}{
		"the newest envelope is lost": {
			", value: row", []record{avroRecord("a", 1, "e", "1"), avroRecord("b", 2, "e", "2"), avroRecord("b", 1, "e", "2"), avroRecord("c", 1, "e", "3")}, envelopes,
		},
		"an earlier envelope is lost": {
			", value: row", []record{avroRecord("a", 1, "e", "1"), avroRecord("b", 2, "e", "2"), avroRecord("b", 3, "e", "x", "2"), avroRecord("c", 3, "e", "x", "3")}, envelopes,
		},
		"the producer uses JSON Schema now": {
			"", []record{avroRecord("a", 1, "A", "USD"), plain("a"), plain("b")},
			[]string{rowOfTexts("title<name cur=EUR"), `{"type":"object","properties":{"name":{"type":"string"}}}`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "")
			cluster, from, take := w.compactedKafka(c.records, c.schemas...)
			w.reads(from + c.options)
			take(0, len(c.records))
			w.Must(w.cycle())
			before := w.outcome("").rows
			cluster.Compact()
			w.Must(w.SyncWith(keepsRows, "")[0].Err)
			w.Equal("the rows", w.outcome("").rows, before)
		})
	}
}

func TestAKeptRowFollowsNoOldSchemaThatAMirrorHasUnderAHigherID(t *testing.T) {
	w := newWorld(t, "")
	schemas := []string{rowOfTexts("n cur=EUR"), rowOfTexts("n money<cur"), rowOfTexts("n money x=0")}
	w.sends("", []record{avroRecord("a", 1, "1", "USD"), avroRecord("b", 1, "2", "USD"), avroRecord("c", 2, "3", "USD"), avroRecord("d", 3, "4", "USD", "1")}, schemas...)(0, 4)
	w.Must(w.cycle())
	before := w.outcome("").rows
	w.sends("", []record{avroRecord("b", 4, "2", "USD"), avroRecord("c", 5, "3", "USD"), avroRecord("d", 6, "4", "USD", "1")}, append(schemas, schemas...)...)(0, 3)
	w.Must(w.SyncWith(keepsRows, "")[0].Err)
	w.Equal("the rows", w.outcome("").rows, before)
}

func TestANewSchemaTakesNoPositionThatTheSourceAssigns(t *testing.T) {
	w := newWorld(t, "")
	options := "from: 's3://in/data/'" + w.registry(rowOfTexts("name"), rowOfTexts("title<name"))
	w.reads(options)
	for id, key := range []string{"a", "b"} {
		value := fmt.Sprintf(`\u0000\u0000\u0000\u0000\u000%d\u0002%s`, id+1, key)
		w.put(fmt.Sprintf("data/%d.ndjson", id), fmt.Appendf(nil, `{"id":"%d:0","key":%q,"value":"%s"}`+"\n", id+1, key, value))
		w.Must(w.cycle())
	}
	o := w.outcome("")
	w.Equal("the log and the doubts", []any{o.log, o.doubts}, []any{`[a={"name":"a"} b={"title":"b"}]`, []manifest.DoubtKind{manifest.DoubtMixedSchemas}})
}

func TestAResyncForgetsTheSchemasOfASourceThatWasReplaced(t *testing.T) {
	staging := []string{rowOfTexts("name"), rowOfTexts("title<name stage=test")}
	deletes := pipeline.Env{Resync: "t", Missing: resync.Delete}
	t.Run("Pulsar", func(t *testing.T) {
		w := newWorld(t, "")
		w.sendsToPulsar("", []record{avroRecord("s", 1, "S"), avroRecord("s", 2, "S", "test")}, staging...)(0, 2)
		w.Must(w.cycle())
		w.sendsToPulsar("", []record{avroRecord("a", 1, "A")}, staging[0])(0, 1)
		w.Must(w.SyncWith(deletes, "")[0].Err)
		w.Equal("the rows", w.outcome("").rows, `[a={"name":"A"}]`)
	})
	t.Run("files", func(t *testing.T) {
		w := newWorld(t, "")
		registry := w.registry(staging...)
		w.reads("from: 's3://in/staging/'" + registry)
		w.put("staging/1.ndjson", []byte(`{"key":"s","value":"\u0000\u0000\u0000\u0000\u0002\u0002S\u0002x"}`+"\n"))
		w.Must(w.cycle())
		w.reads("from: 's3://in/production/'" + registry)
		w.put("production/1.ndjson", []byte(`{"key":"a","value":"\u0000\u0000\u0000\u0000\u0001\u0002A"}`+"\n"))
		w.Must(w.SyncWith(deletes, "")[0].Err)
		w.Equal("the rows", w.outcome("").rows, `[a={"name":"A"}]`)
	})
}

func TestAResyncKeepsTheSchemaIfTheSourceHasOnlyDeletesLeft(t *testing.T) {
	w := newWorld(t, "")
	records := []record{avroRecord("a", 1, "A"), avroRecord("b", 2, "B"), {[]byte("z"), nil}, avroRecord("c", 1, "C")}
	take := w.sends("", records, rowOfTexts("name"), rowOfTexts("title<name"))
	take(0, 3)
	w.Must(w.cycle())
	w.removeRecordsBefore(2)
	w.Must(w.SyncWith(keepsRows, "")[0].Err)
	take(3, 4)
	w.Must(w.cycle())
	w.Equal("the rows", w.outcome("title").rows, "[a=A b=B c=C]")
}

func TestALostRenameFreesItsNameInAResync(t *testing.T) {
	w := newWorld(t, "")
	records := []record{avroRecord("b", 2, "B"), avroRecord("a", 1, "A"), avroRecord("b", 3, "B", "n")}
	w.sends("", records, rowOfTexts("name"), rowOfTexts("title<name"), rowOfTexts("title<name name=x"))(0, 3)
	w.Must(w.cycle())
	w.removeRecordsBefore(1)
	w.Must(w.SyncWith(pipeline.Env{Resync: "t"}, "")[0].Err)
	w.Equal("the rows", w.outcome("").rows, `[a={"title":"A","name":"x"} b={"title":"B","name":"n"}]`)
	w.Equal("whether the input is in doubt", w.Latest("t").HasDoubt(manifest.DoubtInput), false)
}

func TestRowsThatCannotFollowASchemaAreADoubtOnlyIfTheyWouldChange(t *testing.T) {
	other := strings.Replace(rowOfTexts("name"), `"R"`, `"Other"`, 1)
	value := func(id int) string { return fmt.Sprintf(`"\u0000\u0000\u0000\u0000\u000%d\u0002a"`, id) }
	for name, c := range map[string]struct {
		schemas, values []string
		hasPositions    bool
		isSuspect       bool
	}{
		"a delete before the first schema": {[]string{rowOfTexts("name=x")}, []string{"null", value(1)}, true, false},
		"a default is removed":             {[]string{rowOfTexts("name=x"), rowOfTexts("name")}, []string{value(1), value(2)}, true, false},
		"a default is added":               {[]string{rowOfTexts("name"), rowOfTexts("other=x")}, []string{value(1), value(2)}, true, true},
		"several records":                  {[]string{rowOfTexts("name"), other, rowOfTexts("more")}, []string{value(1), value(2), value(3)}, false, false},
		"several records and a rename":     {[]string{rowOfTexts("name"), other, rowOfTexts("title<name")}, []string{value(1), value(2), value(3)}, false, true},
	} {
		for _, isCut := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", cut: ", isCut), func(t *testing.T) {
				w := newWorld(t, "")
				w.reads("from: 's3://in/data/'" + w.registry(c.schemas...))
				for i, value := range c.values {
					id := ""
					if c.hasPositions {
						id = fmt.Sprintf(`"id":"%d:0",`, i+1)
					}
					w.put(fmt.Sprintf("data/%d.ndjson", i), fmt.Appendf(nil, `{%s"key":"%d","value":%s}`+"\n", id, i, value))
					if isCut || i == len(c.values)-1 {
						w.Must(w.cycle())
					}
				}
				w.Equal("whether the rows are in doubt", w.Latest("t").HasDoubt(manifest.DoubtMixedSchemas), c.isSuspect)
			})
		}
	}
}

func TestTheFirstSchemaOfAvroChangesOrDoubtsTheRowsBeforeItInAnyCut(t *testing.T) {
	lines := []string{`"key":"a","value":"\u0000\u0000\u0000\u0000\u0001{\"name\":\"A\"}"}`, `"key":"b","value":"\u0000\u0000\u0000\u0000\u0002\u0002B\u0002x"}`}
	for _, cut := range []string{"one file", "two files", "two cycles"} {
		for _, hasPositions := range []bool{false, true} {
			t.Run(fmt.Sprint(cut, ", with positions: ", hasPositions), func(t *testing.T) {
				w := newWorld(t, "")
				w.reads("from: 's3://in/data/'" + w.registry(`{"type":"object","properties":{"name":{"type":"string"}}}`, rowOfTexts("name cur=EUR")))
				texts, want := []string{"{" + lines[0] + "\n", "{" + lines[1] + "\n"}, "[a=EUR b=x]"
				if hasPositions {
					texts, want = []string{`{"id":"1:0",` + lines[0] + "\n", `{"id":"2:0",` + lines[1] + "\n"}, "[a= b=x]"
				}
				if cut == "one file" {
					texts = []string{texts[0] + texts[1]}
				}
				for i, text := range texts {
					w.put(fmt.Sprintf("data/%d.ndjson", i), []byte(text))
					if cut == "two cycles" || i == len(texts)-1 {
						w.Must(w.cycle())
					}
				}
				w.Equal("the rows", w.outcome("cur").rows, want)
				w.Equal("whether the rows are in doubt", w.Latest("t").HasDoubt(manifest.DoubtMixedSchemas), hasPositions)
			})
		}
	}
}

func TestAResyncTrustsAnotherRegistryIfItHasTheSameSchemas(t *testing.T) {
	schemas := []string{rowOfTexts("name"), rowOfTexts("title<name"), rowOfTexts("label<title")}
	records := []record{avroRecord("a", 1, "A"), avroRecord("b", 2, "B"), avroRecord("b", 3, "B"), avroRecord("c", 3, "C")}
	for name, c := range map[string]struct {
		schemas []string
		want    string
	}{
		"it has moved":        {schemas, `a={"label":"A"}`},
		"the first was wrong": {[]string{rowOfTexts("name"), "", rowOfTexts("other")}, `a={"name":"A"}`},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "")
			cluster, from, take := w.compactedKafka(records, schemas...)
			w.reads(from)
			take(0, len(records))
			w.Must(w.cycle())
			cluster.Compact()
			broker, _, _ := strings.Cut(from, ", registry")
			w.reads(broker + w.registry(c.schemas...))
			w.Must(w.SyncWith(pipeline.Env{Resync: "t"}, "")[0].Err)
			w.Equal("the first row", w.outcome("").rows[0], c.want)
		})
	}
}

func TestAResyncKnowsThatALostSchemaHasGivenAFieldItsFirstNameBack(t *testing.T) {
	w := newWorld(t, "")
	records := []record{avroRecord("x", 1, "X"), avroRecord("y", 2, "Y"), avroRecord("z", 3, "Z"), avroRecord("z", 4, "Z"), avroRecord("w", 4, "W")}
	cluster, from, take := w.compactedKafka(records, rowOfTexts("a"), rowOfTexts("b<a"), rowOfTexts("a<b"), rowOfTexts("a"))
	w.reads(from)
	take(0, len(records))
	w.Must(w.cycle())
	cluster.Compact()
	w.Must(w.SyncWith(pipeline.Env{Resync: "t"}, "")[0].Err)
	w.Equal("the rows", w.outcome("a").rows, "[w=W x=X y=Y z=Z]")
}

func TestANewRegistryThatNumbersFromOneIsADoubtUntilAResync(t *testing.T) {
	w := newWorld(t, "")
	records := []record{avroRecord("a", 3, "A", "closed"), avroRecord("b", 1, "B"), avroRecord("c", 2, "C")}
	_, from, take := w.compactedKafka(records, "", "", rowOfTexts("name status=active"))
	w.reads(from)
	take(0, 1)
	w.Must(w.cycle())
	broker, _, _ := strings.Cut(from, ", registry")
	w.reads(broker + w.registry(rowOfTexts("name"), rowOfTexts("title<name")))
	take(1, 2)
	w.removeRecordsBefore(1)
	w.Must(w.cycle())
	w.Equal("whether the rows are in doubt", w.Latest("t").HasDoubt(manifest.DoubtMixedSchemas), true)
	w.Must(w.SyncWith(pipeline.Env{Resync: "t", Missing: resync.Delete}, "")[0].Err)
	take(2, 3)
	w.Must(w.cycle())
	w.Equal("the rows", w.outcome("").rows, `[b={"title":"B"} c={"title":"C"}]`)
	w.Equal("whether it still is", w.Latest("t").HasDoubt(manifest.DoubtMixedSchemas), false)
}

func TestAResyncDoesNotRepeatAnAcknowledgedRename(t *testing.T) {
	w := newWorld(t, "")
	records := []record{avroRecord("a", 1, "A"), avroRecord("b", 2, "B"), avroRecord("c", 3, "C")}
	w.sends("", records, rowOfTexts("name"), rowOfTexts("title<name"), rowOfTexts("label<title"))(0, 3)
	w.Must(w.cycle())
	w.Equal("the doubts after the renames", w.outcome("").doubts, "[lost_column]")
	_, err := w.Runner.Acknowledge(w.Context(), w.Topic("t"), []manifest.DoubtKind{manifest.DoubtLostColumn})
	w.Must(err)
	w.Must(w.SyncWith(pipeline.Env{Resync: "t"}, "")[0].Err)
	w.Equal("the doubts after the resync", w.outcome("").doubts, "[]")
}

func TestAResyncRemembersTheRecordOfAKeptRow(t *testing.T) {
	w := newWorld(t, "")
	take := w.sends("", []record{avroRecord("b", 4, "B"), avroRecord("a", 1, "A"), avroRecord("c", 5, "C", "USD")}, versionsOfRecords("Order", "Refund")...)
	take(0, 2)
	w.Must(w.cycle())
	w.removeRecordsBefore(1)
	w.Must(w.SyncWith(keepsRows, "")[0].Err)
	take(2, 3)
	w.Must(w.cycle())
	w.Equal("whether its new default is a doubt", w.Latest("t").HasDoubt(manifest.DoubtMixedSchemas), true)
}

func TestAResyncNamesARenameThatIsNewToItsTopic(t *testing.T) {
	w := newWorld(t, "")
	_, from, take := w.compactedKafka([]record{avroRecord("a", 1, "A"), avroRecord("b", 2, "B")}, rowOfTexts("name"), rowOfTexts("title"))
	w.reads(from)
	take(0, 2)
	w.Must(w.cycle())
	broker, _, _ := strings.Cut(from, ", registry")
	w.reads(broker + w.registry(rowOfTexts("name"), rowOfTexts("title<name")))
	w.Must(w.SyncWith(pipeline.Env{Resync: "t"}, "")[0].Err)
	w.Equal("the doubts", w.outcome("").doubts, "[lost_column]")
}
