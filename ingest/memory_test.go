package ingest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Under these limits, the row with largeText is skipped unread, is read and then refused, and is added with a warning.
const skippingLimit, refusingLimit, tightLimit = 24 << 20, 40 << 20, 56 << 20

var largeText = strings.Repeat("x", 13<<20)

type textRow struct {
	ID string `parquet:"id"`
	V  string `parquet:"v,plain,zstd"`
}

func plainParquet(t *testing.T, list []textRow) string {
	var file bytes.Buffer
	if err := parquet.Write(&file, list); err != nil {
		t.Fatal(err)
	}
	return file.String()
}

func kcatLine(offset int, value string) string {
	return fmt.Sprintf(`{"topic":"t","partition":0,"offset":%d,"ts":1,"key":"%[1]d","payload":"%s"}`+"\n", offset, value)
}

// limitedTopic is a topic that keeps its rejects, if it is asked to.
type limitedTopic struct {
	*testtopic.Topic
	t       *testing.T
	rejects []segments.Message
}

func newLimitedTopic(t *testing.T) *limitedTopic { return &limitedTopic{Topic: testtopic.New(t), t: t} }

func (l *limitedTopic) run(limit int64, text string, s ingest.Settings) (ingest.Result, error) {
	return ingest.Run(l.t.Context(), l.within(limit), strings.NewReader(text), s)
}

// within opens the topic in a process with a memory limit.
func (l *limitedTopic) within(limit int64) *manifest.Topic {
	env := l.Env()
	env.MaxMemory = limit
	topic, err := manifest.Open(l.t.Context(), l.Objects(), l.Name(), env)
	l.Must(err)
	return topic
}

func (l *limitedTopic) reject(_ context.Context, list []segments.Message) error {
	l.rejects = append(l.rejects, list...)
	return nil
}

func (l *limitedTopic) wantKeys(want string) {
	l.t.Helper()
	var keys []string
	for _, m := range l.Originals() {
		keys = append(keys, string(m.Key))
	}
	if got := strings.Join(keys, " "); got != want {
		l.t.Errorf("the topic has the keys %q, want %q", got, want)
	}
}

func TestARecordThatCannotFitIsABadRecord(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		format.Settings
		text, place, nextPlace string
	}{
		"lines":    {format.Settings{Key: "id"}, "{\"id\":1}\n{\"id\":2,\"v\":\"" + largeText + "\"}\n{\"id\":3}\n{}\n", "line 2", "line 4"},
		"list":     {format.Settings{Key: "id"}, "[{\"id\":1},\n{\"id\":2,\n\"v\":\"}" + largeText + "\"},{\"id\":3},\n\n{}]", "line 2", "line 5"},
		"CSV":      {format.Settings{Name: format.CSV, Key: "id"}, "id,v\n1,a\n2,\"a\n" + largeText + "\n4,\"\"\"\n3,b\n5,c,d\n", "line 3", "line 7"},
		"messages": {format.Settings{}, "{\"key\":\"1\",\"value\":\"\"}\n{\"key\":\"2\",\"value\":\"" + largeText + "\"}\n{\"key\":\"3\",\"value\":\"\"}\n1\n", "line 2", "line 4"},
		"offsets":  {format.Settings{Name: format.Kcat}, kcatLine(1, "a") + kcatLine(2, largeText) + kcatLine(3, "b"), "offset 2", ""},
		"Parquet":  {format.Settings{Name: format.Parquet, Key: "id"}, plainParquet(t, []textRow{{"1", "a"}, {"2", largeText}, {"3", "b"}}), "row 2", ""},
	} {
		t.Run(name, func(t *testing.T) {
			for _, limit := range []int64{skippingLimit, refusingLimit} {
				topic := newLimitedTopic(t)
				r, err := topic.run(limit, c.text, ingest.Settings{Format: c.Settings, Reject: topic.reject})
				if err != nil || !topic.Head().HasDoubt(manifest.DoubtRejects) {
					t.Fatalf("in %d MiB: %+v, %v", limit>>20, r, err)
				}
				topic.wantKeys("1 3")
				var places []string
				for _, m := range topic.rejects {
					places = append(places, string(m.Properties[1].Value))
				}
				if want := slices.DeleteFunc([]string{c.place, c.nextPlace}, func(s string) bool { return s == "" }); !slices.Equal(places, want) {
					t.Fatalf("in %d MiB, the rejects are at %q, want %q", limit>>20, places, want)
				}
				if m := topic.rejects[0]; m.Bytes() > 1000 || !strings.Contains(string(m.Properties[2].Value), "--max-memory 192MiB") {
					t.Errorf("in %d MiB, the reject has %d bytes and the reason %s", limit>>20, m.Bytes(), m.Properties[2].Value)
				}
			}
			topic := newLimitedTopic(t)
			_, err := topic.run(tightLimit, c.text, ingest.Settings{Format: c.Settings, Reject: topic.reject})
			topic.Must(err)
			topic.wantKeys("1 2 3")
			if value := topic.Originals()[1].Value; !bytes.Contains(value, []byte(largeText)) {
				t.Errorf("the value has %d bytes", len(value))
			}
		})
	}
}

func TestARowThatShrinksNeedsRoomForOnlyOneCopy(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	row := `{"id":1,"v":"a","large":"` + largeText + `"}`
	indented := newLimitedTopic(t)
	_, err := indented.run(skippingLimit, `[{"id":1`+strings.Repeat(" ", len(largeText))+`}]`, ingest.Settings{Format: format.Settings{Key: "id"}})
	indented.Must(err)
	indented.wantKeys("1")
	for _, text := range []string{row + "\n", "[" + row + "]"} {
		for _, s := range []format.Settings{{Key: "id", Drop: []string{"large"}}, {Key: "id", Value: "v"}, {Key: "id", DeleteWhen: []string{"v=a"}}} {
			topic := newLimitedTopic(t)
			_, err := topic.run(skippingLimit, text, ingest.Settings{Format: s})
			topic.Must(err)
			topic.wantKeys("1")
		}
	}
}

func TestAnInputStaysTheSameUnderAnyLimit(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	text, more := "{\"id\":1}\n{\"id\":2,\"v\":\""+largeText+"\"}\n{\"id\":3}\n", "{\"id\":4}\n"
	for _, c := range []struct {
		first, second int64
		want          string
	}{
		{skippingLimit, skippingLimit, "1 3 4"},
		{skippingLimit, tightLimit, "1 3 4"},
		{refusingLimit, tightLimit, "1 3 4"},
		{tightLimit, refusingLimit, "1 2 3 4"},
		{tightLimit, skippingLimit, "1 2 3"},
	} {
		topic := newLimitedTopic(t)
		s := ingest.Settings{Format: format.Settings{Key: "id"}, Source: "s", Reject: topic.reject}
		_, err := topic.run(c.first, text, s)
		topic.Must(err)
		s.Reject = nil
		_, err = topic.run(c.second, text+more, s)
		topic.wantKeys(c.want)
		// An ErrBadInput would make the file another one, whose rows are all new.
		if errors.Is(err, ingest.ErrBadInput) || errors.As(err, new(limits.NeedsMemory)) == strings.HasSuffix(c.want, "4") {
			t.Errorf("in %d and then %d MiB: %v", c.first>>20, c.second>>20, err)
		}
		if c.first == skippingLimit && c.second == tightLimit {
			if _, err := topic.run(c.second, strings.Replace(text, `"id":3`, `"id":5`, 1)+more, s); !errors.Is(err, ingest.ErrBadInput) {
				t.Errorf("another input: %v", err)
			}
		}
	}
}

func TestABlankLineIsNoRecordHoweverLongItIs(t *testing.T) {
	t.Parallel()
	text := "{\"id\":1}\n" + strings.Repeat(" ", len(largeText)) + "\n{\"id\":3}\n"
	topic := newLimitedTopic(t)
	for _, limit := range []int64{skippingLimit, tightLimit} {
		_, err := topic.run(limit, text, ingest.Settings{Format: format.Settings{Key: "id"}, Source: "s"})
		topic.Must(err)
		topic.wantKeys("1 3")
	}
}

func TestARejectWithoutItsValueReplacesNoRow(t *testing.T) {
	t.Parallel()
	topic := newLimitedTopic(t)
	_, err := topic.run(refusingLimit, `{"key":"1","value":"`+largeText+`"}`, ingest.Settings{Reject: topic.reject})
	topic.Must(err)
	m := topic.rejects[0]
	line := fmt.Sprintf(`{"key":%q,"value":%q,"properties":[{"key":%q,"value":%q}]}`, m.Key, m.Value, m.Properties[0].Key, m.Properties[0].Value)
	if _, err := topic.run(0, line, ingest.Settings{}); string(m.Key) != "1" || !errors.Is(err, ingest.ErrBadRecord) || !strings.Contains(err.Error(), "without its value") {
		t.Errorf("%s: %v", line, err)
	}
}

func TestAParquetPageIsRefusedOnlyIfItCannotBeHeld(t *testing.T) {
	t.Parallel()
	list := make([]textRow, 16)
	for i := range list {
		list[i] = textRow{fmt.Sprint(i), largeText[:len(largeText)/len(list)]}
	}
	var file bytes.Buffer
	if err := parquet.Write(&file, list, parquet.PageBufferSize(2*len(largeText))); err != nil {
		t.Fatal(err)
	}
	topic, s := newLimitedTopic(t), ingest.Settings{Format: format.Settings{Name: format.Parquet, Key: "id"}}
	_, err := topic.run(16<<20, file.String(), s)
	if needs, _ := errors.AsType[limits.NeedsMemory](err); needs.What != limits.Page || errors.Is(err, ingest.ErrBadInput) {
		t.Errorf("in 16 MiB: %v", err)
	}
	if r, err := topic.run(skippingLimit, file.String(), s); err != nil || r.Messages != int64(len(list)) {
		t.Errorf("with room for one copy: %+v, %v", r, err)
	}
}

func TestEachLargeValueGetsASegmentOfItsOwn(t *testing.T) {
	tier.Slow(t)
	var text strings.Builder
	for i := range 3 {
		fmt.Fprintf(&text, "{\"id\":%d,\"v\":%q}\n", i, strings.Repeat("x", 9<<20))
	}
	topic := newLimitedTopic(t).within(128 << 20)
	_, err := ingest.Run(t.Context(), topic, strings.NewReader(text.String()), ingest.Settings{Format: format.Settings{Key: "id"}})
	if err != nil {
		t.Fatal(err)
	}
	m, err := topic.Latest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := m.OriginalTotals().Items; got != 3 {
		t.Errorf("%d segments, want 3", got)
	}
}
