package cuts_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
)

// rowOf returns the schema of a record with some fields.
func rowOf(fields string) string { return `{"type":"record","name":"R","fields":[` + fields + `]}` }

func TestAColumnThatASchemaMovesStopsTheImport(t *testing.T) {
	const card = `{"type":"record","name":"Card","fields":[{"name":"cardNumber","type":"string"}]}`
	const creditCard = `{"type":"record","name":"Credit","aliases":["Card"],"fields":[{"name":"cardNumber","type":"string"}]}`
	const bank = `{"type":"record","name":"Bank","fields":[{"name":"iban","type":"string"}]}`
	pay := func(types ...string) string { return `{"name":"pay","type":["null",` + strings.Join(types, ",") + `]}` }
	for name, c := range map[string]struct {
		before, after, options, want string
		values                       []any
	}{
		"a union gains a type": {pay(card), pay(card, bank), "drop: pay.card_number", `"pay.Card.card_number"`, []any{1, "secret"}},
		"the same in a value":  {pay(card), pay(card, bank), "value: pay, drop: card_number", `"pay.Card.card_number"`, []any{1, "secret"}},
		"the same for deletes": {pay(card), pay(card, bank), "delete-when: pay.card_number=secret", `"pay.Card.card_number"`, []any{1, "secret"}},
		"a branch is renamed":  {pay(card, bank), pay(creditCard, bank), "drop: pay.card.card_number", `"pay.Credit.card_number"`, []any{1, "secret"}},
		"a name passes to another field": {
			`{"name":"a","type":"string"},{"name":"b","type":"string"}`, `{"name":"c","type":"string","aliases":["a"]},{"name":"a","type":"string"}`,
			"drop: a", `"a" to "c"`, []any{"secret", "plain"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "")
			records := []record{{[]byte("x"), framed(1, c.values...)}, {[]byte("y"), framed(2, c.values...)}}
			take := w.sends(", "+c.options, records, rowOf(c.before), rowOf(c.after))
			take(0, 1)
			w.Must(w.cycle())
			take(1, 2)
			if err := w.cycle(); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want an error with %s", err, c.want)
			}
			w.Equal("whether the log has the value", strings.Contains(fmt.Sprint(w.outcome("").log), "secret"), false)
		})
	}
}

func TestAKeyOfAMapIsDroppedWhenItsValuesBecomeBytes(t *testing.T) {
	w := newWorld(t, "")
	const headers = `{"name":"headers","type":{"type":"map","values":%q}}`
	records := []record{{[]byte("x"), framed(1, 1, "token", "secret", 0)}, {[]byte("y"), framed(2, 1, "token", "secret", 0)}}
	w.sends(", drop: headers.token", records, rowOf(fmt.Sprintf(headers, "string")), rowOf(fmt.Sprintf(headers, "bytes")))(0, 2)
	w.Must(w.cycle())
	w.Equal("the rows", w.outcome("").rows, `[x={"headers":{}} y={"headers_base64":{}}]`)
}

func TestABadRecordDoesNotTakeARenamedColumnToTheRejects(t *testing.T) {
	w := newWorld(t, "")
	rejects := filepath.Join(t.TempDir(), "rejects.ndjson")
	records := []record{{[]byte("x"), framed(1, "secret", "2026-01-02T03:04:05Z")}, {[]byte("y"), framed(2, "secret", "no time")}}
	const at = `,{"name":"at","type":"string"}`
	w.sends(", drop: mail, event-time: at, rejects: "+rejects, records,
		rowOf(`{"name":"mail","type":"string"}`+at), rowOf(`{"name":"contact","type":"string","aliases":["mail"]}`+at))(0, 2)
	w.Equal("whether the rename is reported", strings.Contains(fmt.Sprint(w.cycle()), "a schema has renamed"), true)
	text, _ := os.ReadFile(rejects) // it need not exist
	w.Equal("the rejects", string(text), "")
}

func TestValueKeepsItsTypesInAnotherSpelling(t *testing.T) {
	w := newWorld(t, "")
	schema := rowOf(`{"name":"orderData","type":{"type":"record","name":"In","fields":[{"name":"day","type":{"type":"int","logicalType":"date"}}]}}`)
	w.sends(", value: order_data", []record{{[]byte("x"), framed(1, 20000)}}, schema)(0, 1)
	w.Must(w.cycle())
	types, err := w.Latest("t").DeclaredTypes(w.Context())
	w.Must(err)
	w.Equal("whether the day is a date", len(types.Fields) == 1 && types.Fields[0].Type.Kind == declared.Date, true)
}

func TestARowThatAResyncKeepsFollowsTheSchemaThatTheResyncHasRead(t *testing.T) {
	for _, settings := range []string{"fold: last", "fold: partial", "fold: first"} {
		t.Run(settings, func(t *testing.T) {
			w := newWorld(t, "")
			records := []record{{[]byte("a"), framed(1, "A", "secret")}, {[]byte("b"), framed(1, "B", "secret")}, {[]byte("c"), framed(2, "C", "secret", "paid")}}
			take := w.sends(", set: {"+settings+"}, drop: [mail]", records, rowOf(`{"name":"name","type":"string"},{"name":"mail","type":"string"}`),
				rowOf(`{"name":"title","type":"string","aliases":["name"]},{"name":"contact","type":"string","aliases":["mail"]},
				{"name":"tier","type":"string","default":"free"}`))
			take(0, 2)
			w.Must(w.cycle())
			w.removeRecordsBefore(1)
			take(2, 3)

			w.Text = strings.Replace(w.Text, "[mail]", "[mail, contact]", 1)
			result := w.SyncWith(pipeline.Env{Resync: "t", Missing: resync.Keep}, "")[0]
			w.Must(result.Err)
			w.Equal("the kept rows", result.Resync.Kept, 1)
			w.Equal("the rows", w.outcome("").rows, `[a={"title":"A","tier":"free"} b={"title":"B","tier":"free"} c={"title":"C","tier":"paid"}]`)
		})
	}
}

func TestARowThatAResyncKeepsGetsNoDefaultForAValueThatWasDropped(t *testing.T) {
	w := newWorld(t, "")
	const inner = `,{"name":"u","type":{"type":"record","name":"In","fields":[{"name":"tier","type":"string","default":"free"}]}}`
	records := []record{{[]byte("a"), framed(1, "A", "paid")}, {[]byte("b"), framed(2, "B", "paid")}}
	take := w.sends(", drop: [u.tier]", records, rowOf(`{"name":"name","type":"string"}`+inner), rowOf(`{"name":"title","type":"string","aliases":["name"]}`+inner))
	take(0, 1)
	w.Must(w.cycle())
	take(1, 2)
	w.removeRecordsBefore(1)
	w.Text = strings.Replace(w.Text, ", drop: [u.tier]", "", 1)
	w.Must(w.SyncWith(pipeline.Env{Resync: "t", Missing: resync.Keep}, "")[0].Err)
	w.Equal("the rows", w.outcome("").rows, `[a={"title":"A","u":{}} b={"title":"B","u":{"tier":"paid"}}]`)
}

func TestARowThatASecondResyncKeepsFollowsEachRename(t *testing.T) {
	w := newWorld(t, "")
	records := []record{{[]byte("a"), framed(1, "A")}, {[]byte("b"), framed(1, "B")}, {[]byte("c"), framed(2, "C")}, {[]byte("d"), framed(3, "D")}}
	take := w.sends("", records, rowOf(`{"name":"name","type":"string"}`), rowOf(`{"name":"title","type":"string","aliases":["name"]}`),
		rowOf(`{"name":"label","type":"string","aliases":["title"],"default":"none"}`))
	keep := func() { w.Must(w.SyncWith(pipeline.Env{Resync: "t", Missing: resync.Keep}, "")[0].Err) }
	take(0, 2)
	w.Must(w.cycle())
	w.removeRecordsBefore(1)
	keep()
	take(2, 4)
	keep()
	w.Equal("the rows", w.outcome("label").rows, "[a=A b=B c=C d=D]")
}

func TestADefaultDoesNotBringBackAFieldThatOneKeyOfAMapDrops(t *testing.T) {
	const prices = `{"name":"m","type":{"type":"map","values":{"type":"record","name":"In","fields":[{"name":"n","type":"long"}%s]}}}`
	w := newWorld(t, "")
	old := framed(1, 2, "k", 1, "other", 2, 0)
	records := []record{{[]byte("a"), framed(2, 1, "k", 1, "USD", 0)}, {[]byte("b"), old}, {[]byte("c"), framed(3, 1, "k", 1, "USD", "x", 0)}, {[]byte("d"), old}}
	const currency = `,{"name":"cur","type":"string","default":"EUR"}`
	w.sends(", drop: m.k.cur", records, rowOf(fmt.Sprintf(prices, "")), rowOf(fmt.Sprintf(prices, currency)),
		rowOf(fmt.Sprintf(prices, currency+`,{"name":"u","type":"string","default":"-"}`)))(0, 4)
	w.Must(w.cycle())
	const both = `{"m":{"k":{"n":1,"u":"-"},"other":{"n":2,"cur":"EUR","u":"-"}}}`
	w.Equal("the rows", w.outcome("").rows, `[a={"m":{"k":{"n":1,"u":"-"}}} b=`+both+` c={"m":{"k":{"n":1,"u":"x"}}} d=`+both+`]`)
}

func TestARowFromAnEnvelopeGetsNoDefaultOfTheEnvelope(t *testing.T) {
	w := newWorld(t, "")
	schema := rowOf(`{"name":"op","type":"string","default":"c"},{"name":"row","type":{"type":"record","name":"In","fields":[{"name":"n","type":"long"}]}}`)
	take := w.sends(", value: row", []record{{[]byte("a"), framed(1, "u", 1)}, {[]byte("b"), framed(1, "u", 2)}}, schema)
	take(0, 1)
	w.Must(w.cycle())
	take(1, 2)
	w.Text = strings.Replace(w.Text, "value: row", "reset-reading: true", 1)
	w.Must(w.cycle())
	w.Equal("the rows", w.outcome("").rows, `[a={"n":1} b={"op":"u","row":{"n":2}}]`)
}

// removeRecordsBefore does to the source of Kafka what its retention would do.
func (w *world) removeRecordsBefore(offset int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(regexp.MustCompile(`kafka://([^/]+)`).FindStringSubmatch(w.Text)[1]))
	w.Must(err)
	defer client.Close()
	_, err = kadm.NewClient(client).DeleteRecords(w.Context(), kadm.Offsets{"k": {0: {Topic: "k", At: int64(offset)}}})
	w.Must(err)
}
