package scan_test

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/scan"
	"github.com/ledgerfold/ledgerfold/segments"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// topic has a clock that moves by a minute with each append.
type topic struct {
	*ledgerfold.Topic
	t       *testing.T
	minutes atomic.Int64
}

var start = time.Date(2026, time.March, 1, 0, 0, 0, 0, time.UTC)

func minute(n int64) time.Time { return start.Add(time.Duration(n) * time.Minute) }

func newTopicIn(t *testing.T, store objstore.Store, settings ...string) *topic {
	o := &topic{t: t}
	o.Topic = must(ledgerfold.New(store, o.env()).Create(t.Context(), "t", settings...))
	return o
}

func (o *topic) env() manifest.Env {
	return manifest.Env{Now: func() time.Time { return minute(o.minutes.Load()) }}
}

// newTopic has small batches, so that small segments have several blocks and a column directory.
func newTopic(t *testing.T, settings ...string) *topic {
	return newTopicIn(t, &mem.Store{Now: func() time.Time { return start }}, append([]string{"batch_bytes=4KiB"}, settings...)...)
}

// add appends messages that are written as KEY=VALUE. KEY deletes, and =VALUE has no key.
func (o *topic) add(lines ...string) *topic {
	messages := make([]ledgerfold.Message, len(lines))
	for i, line := range lines {
		key, value, hasValue := strings.Cut(line, "=")
		if key != "" {
			messages[i].Key = []byte(key)
		}
		if hasValue {
			messages[i].Value = []byte(value)
		}
	}
	o.minutes.Add(1)
	check(o.Append(o.t.Context(), messages...))
	return o
}

// numbered returns n lines of a format, in which # is the number of the line.
func numbered(n int, format string) (lines []string) {
	for i := range n {
		lines = append(lines, strings.ReplaceAll(format, "#", fmt.Sprint(i)))
	}
	return lines
}

func (o *topic) compact() *topic {
	must(o.Compact(o.t.Context()))
	return o
}

// collect deletes all that only old versions need, unless a pin holds it.
func (o *topic) collect() {
	o.minutes.Add(1)
	must(o.GC(o.t.Context(), ledgerfold.GCOptions{Ages: &ledgerfold.Ages{Hold: time.Hour}, Versions: 1}))
}

func (o *topic) scan(options ...scan.Option) *scan.Scan {
	return must(o.Scan(o.t.Context(), options...))
}

func (o *topic) rows(options ...scan.Option) ([]string, error) {
	s, err := o.Scan(o.t.Context(), options...)
	if err != nil {
		return nil, err
	}
	return rowsOf(s.Batches(o.t.Context()))
}

func rowsOf(batches iter.Seq2[arrow.RecordBatch, error]) (rows []string, _ error) {
	all, err := collect(batches) // so a batch must outlive the next ones
	for _, b := range all {
		for i := range int(b.NumRows()) {
			var cells []string
			for _, c := range b.Columns() {
				cells = append(cells, c.ValueStr(i))
			}
			rows = append(rows, strings.Join(cells, "|"))
		}
	}
	return rows, err
}

func collect[T any](seq iter.Seq2[T, error]) (all []T, _ error) {
	for v, err := range seq {
		if err != nil {
			return all, err
		}
		all = append(all, v)
	}
	return all, nil
}

func (o *topic) want(rows string, options ...scan.Option) {
	o.t.Helper()
	got, err := o.rows(options...)
	if err != nil || strings.Join(got, " ") != rows {
		o.t.Errorf("got %q, %v; want %s", got, err, rows)
	}
}

func wantError(t *testing.T, err, kind error, text string) {
	t.Helper()
	if err == nil || kind != nil && !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v; want %v with %q", err, kind, text)
	}
}

func (o *topic) wantError(kind error, text string, options ...scan.Option) {
	o.t.Helper()
	_, err := o.rows(options...)
	wantError(o.t, err, kind, text)
}

func eachLayout(t *testing.T, test func(t *testing.T, layout string)) {
	for _, layout := range []string{"layout=columns", "layout=rows"} {
		t.Run(layout, func(t *testing.T) { test(t, layout) })
	}
}

func TestTheDefaultViewIncludesTheFoldedTail(t *testing.T) {
	for fold, want := range map[string]string{
		"last":    "c|3|z a|4|(null)",
		"first":   "a|1|x c|3|z",
		"partial": "c|3|z a|4|x",
		"all":     "a|1|x b|2|y c|3|z a|4|(null) b|(null)|(null) (null)|5|(null)",
	} {
		o := newTopic(t, "fold="+fold).add(`a={"n":1,"s":"x"}`, `b={"n":2,"s":"y"}`, `c={"n":3,"s":"z"}`).compact()
		o.add(`a={"n":4}`, "b", `={"n":5}`)
		o.want(want, scan.Columns("_key", "n", "s"))
		o.compact().want(want, scan.Columns("_key", "n", "s"))
		o.want("upsert upsert upsert upsert delete upsert", scan.Log(), scan.Columns("_op"))
		if fold == "all" {
			o.want("c|3 a|4", scan.Latest(), scan.Columns("_key", "n"))
		}
	}
}

func TestRangesSelectRows(t *testing.T) {
	o, n, never := newTopic(t).add(`a={"n":1}`), scan.Columns("n"), time.Time{}
	end := o.scan().End()
	o.add(`b={"n":2}`).add(`a={"n":3}`)
	timed := ledgerfold.Message{Key: []byte("c"), Value: []byte(`{"n":4}`)}
	timed.SetEventTime(segments.InstantOf(start.Add(5)))
	check(o.Append(t.Context(), timed))

	o.want("2 3 4", n, scan.Log(), scan.After(end))
	o.want("1", n, scan.Log(), scan.Through(end))
	o.want("2", n, scan.Log(), scan.PublishTimes(minute(2), minute(3)))
	o.want("3 4", n, scan.PublishTimes(minute(2).Add(1), never))
	o.want("4", n, scan.Log(), scan.EventTimes(start.Add(5), start.Add(6)))
	o.want("", n, scan.Log(), scan.EventTimes(never, start.Add(5)))
	o.want("", n, scan.After(o.scan().End()))
	o.wantError(nil, "use AsOf", n, scan.Through(end))
	o.wantError(nil, "use AsOf", n, scan.PublishTimes(never, minute(2)))
}

func TestARangeOfTheLogThatWasTrimmedIsRefused(t *testing.T) {
	o := newTopic(t, "retention=1h").add(`a={"n":1}`)
	end, cursor := o.scan().End(), o.scan().Cursor()
	o.add(`a={"n":2}`).compact().minutes.Add(600)
	o.add(`a={"n":3}`)
	must(o.Trim(t.Context()))
	o.want("3", scan.Log(), scan.Columns("n"))
	o.wantError(scan.ErrTrimmed, "", scan.Log(), scan.After(end))
	o.wantError(scan.ErrTrimmed, "", scan.Log(), scan.Resume(cursor))
}

func TestTimeTravelReachesCollectedVersions(t *testing.T) {
	o := newTopic(t, "fold=partial").add(numbered(200, `a={"n":#,"s":"x"}`)...).add(`a={"n":-1}`).compact()
	o.add("a", `b={"n":7,"later":true}`).compact().collect()
	o.want("a|199|x|(null)", scan.AsOf(minute(1)), scan.Columns("_key", "n", "s", "later"), scan.Optional("later"))
	o.wantError(scan.ErrUnknownField, "later", scan.AsOf(minute(1)), scan.Columns("later"))
	o.want("-1|x", scan.AsOf(minute(2)), scan.Columns("n", "s"))
	o.want("7", scan.Columns("n"))
}

func TestAnUnknownFieldIsAnErrorThatSuggestsAName(t *testing.T) {
	eachLayout(t, func(t *testing.T, layout string) {
		o := newTopic(t, layout)
		o.want("", scan.Columns("anything"))
		o.add(`gone={"rare":1}`, "gone").add(numbered(200, `a={"amount":#,"note":null,"Unit Price":2}`)...)
		o.want("199", scan.Column("Amount", scan.Double))
		o.wantError(scan.ErrUnknownField, `did you mean "amount"?`, scan.Columns("amuont"), scan.After(o.scan().End()))
		o.wantError(scan.ErrUnknownField, `did you mean "_publish_time"?`, scan.Columns("_published_time"))
		o.wantError(scan.ErrUnknownField, "amount, note, rare", scan.Log(), scan.Columns("zzz"))
		o.wantError(scan.ErrUnknownField, "rare", scan.Columns("rare"))
		o.want("(null)|(null)|(null)", scan.Columns("note", "rare", "coupon"), scan.Optional("rare"), scan.Optional("coupon"))
		o.want("2|2", scan.Columns("Unit Price"), scan.Column("Unit_Price", scan.Long))
	})
}

func TestARenamedFieldIsUnknownAndARareOneIsNot(t *testing.T) {
	for _, settings := range [][]string{{"layout=rows"}, {"layout=columns"}, {"publish=true"}, {"publish=true", "schema=amount double, *"}} {
		o := newTopic(t, settings...).add(numbered(200, `k#={"amount":1}`)...).compact()
		before := o.scan().End()
		o.add(numbered(200, `k#={"total":1}`)...).add(`r={"rare":1}`)
		end := o.scan().End()
		o.add(`z={"total":2}`)
		for range 2 {
			o.wantError(scan.ErrUnknownField, "amount", scan.Column("amount", scan.Double))
			wantRefused[struct{ Amount float64 }](o, scan.ErrUnknownField, "total")
			o.want("2|(null)", scan.After(end), scan.Columns("total", "rare"))
			o.want("2|(null)", scan.Log(), scan.After(end), scan.Columns("total", "rare"))
			o.wantError(scan.ErrUnknownField, "amount", scan.Log(), scan.After(end), scan.Columns("total", "amount"))
			o.want("2|(null)", scan.Log(), scan.After(end), scan.Columns("total", "amount"), scan.Optional("amount"))
			must(o.rows(scan.Log(), scan.Through(before), scan.Columns("total", "amount")))
			for _, split := range must(o.scan(scan.Log(), scan.Unpinned()).Splits(t.Context(), 4)) {
				must(collect(scan.Structs[struct{ Amount, Total float64 }](t.Context(), must(o.ScanSplit(t.Context(), split)))))
			}
			o.compact()
		}
	}
}

func TestARenamedColumnOfAnExportIsUnknownUnderEachFold(t *testing.T) {
	for _, fold := range []string{"last", "first", "partial", "all"} {
		o := newTopic(t, "publish=true", "fold="+fold)
		export := func(header string) {
			options := []string{"format=csv", "key=id", "snapshot"}
			if fold == "all" {
				options = options[:2]
			}
			must(o.IngestReader(t.Context(), strings.NewReader(header+"\n1,10\n2,20\n"), options...))
			o.compact()
		}
		export("id,amount")
		cursor := o.scan().Cursor()
		export("id,total")
		o.wantError(scan.ErrUnknownField, "renamed or dropped", scan.Resume(cursor), scan.Columns("amount"))
		o.wantError(scan.ErrUnknownField, "renamed or dropped", scan.Log(), scan.Resume(cursor), scan.Columns("amount"))
		o.want("10 20", scan.Resume(cursor), scan.Columns("total"))
	}
}

func TestARenamedNestedFieldIsUnknownAndAnAnnouncedOneIsNot(t *testing.T) {
	o := newTopic(t, "publish=true", "columns=detect", "schema=coupon string, *").add(`a={"address":{"zip":1}}`).compact()
	o.add(`a={"address":{"postcode":1}}`).compact()
	wantRefused[struct{ Address struct{ Zip int } }](o, scan.ErrUnknownField, "Address.Zip")
	o.want("(null)", scan.Columns("coupon"))
}

func TestAFieldOfEventsIsUnknownOnlyIfItWasRegular(t *testing.T) {
	o := newTopic(t, "fold=all").add(`={"amount":1,"rare":1}`).add(numbered(100, `={"amount":#}`)...)
	since := scan.Resume(o.scan().Cursor())
	o.add(`={"total":1}`).want("1|(null)", since, scan.Columns("total", "rare"))
	o.wantError(scan.ErrUnknownField, "renamed or dropped", since, scan.Columns("amount"))
}

func TestAValueThatDoesNotFitIsAnError(t *testing.T) {
	eachLayout(t, func(t *testing.T, layout string) {
		for _, value := range []string{`"many"`, "1.5", "true", "[1]", `{"x":null}`, "1e30", "NaN", "1,"} {
			o := newTopic(t, layout).add(append(numbered(200, `k#={"n":#}`), `bad={"n":`+value+`}`)...).compact()
			o.wantError(scan.ErrUnfit, `with key "bad"`, scan.Column("n", scan.Long))
			rows := must(o.rows(scan.Column("n", scan.Long), scan.Columns("_rest")))
			if !strings.HasPrefix(rows[200], "(null)|{") {
				t.Errorf("with _rest, %s becomes %s", value, rows[200])
			}
			o.add("bad").want(strings.Join(numbered(200, "#"), " "), scan.Column("n", scan.Long))
		}
	})
	newTopic(t).add("\xff=1").wantError(scan.ErrUnfit, "_key", scan.Column("_key", scan.String))
}

func TestOptionsThatMakeNoSenseAreRefused(t *testing.T) {
	o := newTopic(t).add(`a={"n":1}`)
	o.wantError(nil, "two options set the view", scan.Log(), scan.Latest())
	o.wantError(nil, "chosen twice", scan.Columns("n", "n"))
	o.wantError(nil, "no valid type", scan.Column("n", scan.Decimal(50, 2)))
	o.wantError(nil, "cannot be read as string", scan.Column("_ledger", scan.String))
	o.wantError(nil, "not among the chosen", scan.Optional("n"))
	o.wantError(nil, "begins after its end", scan.Log(), scan.EventTimes(minute(2), minute(1)))
	_, err := scan.Open(t.Context(), "minio://unset/bucket", "t")
	wantError(t, err, nil, "MC_HOST_unset")
	_, err = scan.Open(t.Context(), t.TempDir()+"/stroe", "t")
	wantError(t, err, scan.ErrTopicNotFound, "stroe")
}

func TestTypesWidenForRowsThatTheTableLacks(t *testing.T) {
	eachLayout(t, func(t *testing.T, layout string) {
		o := newTopic(t, layout, "columns=detect", "publish=true")
		o.add(numbered(200, `k#={"n":#,"big":0.5,"at":"2026-01-02","box":{"w":#}}`)...).compact()
		o.add(numbered(200, `l#={"n":#.0,"big":9007199254740994.0,"at":"2026-01-02T03:04:05Z","box":{"tags":["x"]}}`)...)
		var got []string
		for _, f := range must(o.scan(scan.Columns("n", "big", "at", "box")).Schema(t.Context())).Fields() {
			got = append(got, f.Type.Name())
		}
		if want := []string{"float64", "float64", "timestamp", "struct"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if name := must(o.scan(scan.Columns("big")).Schema(t.Context())).Field(0).Type.Name(); name != "float64" {
			t.Errorf("without the shapes, big is %s", name)
		}
	})
}

func TestNewFieldsOfAStructAreInTheOrderOfTheirRows(t *testing.T) {
	eachLayout(t, func(t *testing.T, layout string) {
		o := newTopic(t, layout, "columns=detect", "publish=true")
		o.add(`a={"list":[{"p":1}],"b":1}`).compact()
		o.add(`b={"list":[{"x":1}],"b":1}`, `c={"list":[{"y":1}],"b":NaN}`) // the second value stays whole
		list := must(o.scan(scan.Columns("list")).Schema(t.Context())).Field(0).Type.(*arrow.ListType)
		var got []string
		for _, f := range list.Elem().(*arrow.StructType).Fields() {
			got = append(got, f.Name)
		}
		if want := []string{"p", "x", "y"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestBatchesOfTheRootPackageEndWithTheKey(t *testing.T) {
	for setting, end := range map[string]string{"fold=last": "|(null)|a", "fold=all": "|upsert|a"} {
		rows := must(rowsOf(newTopic(t, setting).add(`a={"n":1,"s":"x"}`).Batches(t.Context(), "n long")))
		if !strings.HasPrefix(rows[0], `1|{"_key":"a","s":"x"}|`) || !strings.HasSuffix(rows[0], end) {
			t.Errorf("%s: got %q", setting, rows)
		}
	}
}

func TestAChosenTimestampKeepsTheUnitOfTheTopic(t *testing.T) {
	o := newTopic(t, "schema=at timestamp(ms)").add(`a={"at":1772323200000,"extra":1.50}`)
	o.want("2026-03-01T00:00:00Z|1.5", scan.Column("at", scan.Timestamp), scan.Columns("extra"))
	o.want("1772323200000", scan.Column("at", scan.Long))
}
