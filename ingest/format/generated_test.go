package format

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// eventGenerator writes events of every kind that Debezium sends, for a few keys and tables, so that they meet.
type eventGenerator struct {
	*rand.Rand
	isUnwrapped bool
}

// oneOf returns the first choice at least half of the time.
func (g eventGenerator) oneOf(choices ...string) string {
	return choices[g.IntN(2)*g.IntN(len(choices))]
}

// object writes names and values as an object. It leaves out empty values, and sometimes shuffles or adds blanks.
func (g eventGenerator) object(namesAndValues ...string) string {
	var members []string
	blank := g.oneOf("", "", " ")
	for i := 0; i < len(namesAndValues); i += 2 {
		if value := namesAndValues[i+1]; value != "" {
			members = append(members, fmt.Sprintf("%q:%s%s", namesAndValues[i], blank, value))
		}
	}
	if g.IntN(8) == 0 {
		g.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	}
	return "{" + strings.Join(members, ","+blank) + "}"
}

func (g eventGenerator) columns() []string {
	const unsent = `"__debezium_unavailable_value"`
	return []string{
		"id", g.oneOf("7", "8", "9", "7.0", `"7"`, "null", ""),
		"region", g.oneOf(`"eu"`, `"eu"`, `"\u0065u"`, `"é"`, "null"),
		"price", g.oneOf(`"BNI="`, "12.34", "null", `"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="`, ""),
		"day", g.oneOf("20000", "-1", ""),
		"note", g.oneOf(`"a b"`, unsent, "[ "+unsent+" ]", `"x"`, strings.Repeat("[", 70)+strings.Repeat("]", 70)),
	}
}

// row is that of a table, a document of MongoDB, or none.
func (g eventGenerator) row() string {
	row := g.object(g.columns()...)
	return g.oneOf(row, row, fmt.Sprintf("%q", row), "null", "")
}

func (g eventGenerator) time() string {
	return g.oneOf(fmt.Sprint(1700000000000+g.Int64N(1000)), "0", "-5", "null", "")
}

func (g eventGenerator) position() string {
	return g.oneOf(fmt.Sprint(g.Int64()), "-3", "1.5", "99999999999999999999", `"0/16B"`, "null", "")
}

func (g eventGenerator) payload() string {
	source := g.object("connector", g.oneOf(`"postgresql"`, `"mongodb"`), "name", `"shop"`, "ts_ms", g.time(), "db", `"shop"`,
		"schema", g.oneOf(`"public"`, "null", ""), "table", g.oneOf(`"orders"`, `"orders"`, `"items"`, ""), "lsn", g.position(), "pos", g.position())
	switch kind := g.IntN(20); {
	case kind == 0:
		return "null"
	case kind == 1: // a heartbeat
		return g.object("ts_ms", g.time(), "ts_ns", g.position())
	case kind == 2: // a transaction
		return g.object("status", `"END"`, "id", g.oneOf(`"571:5"`, ""), "ts_ms", g.time())
	case kind == 3: // a schema change
		return g.object("source", source, "ddl", g.oneOf(`"DROP TABLE t"`, ""), "tableChanges", g.oneOf("[]", ""), "partition", g.oneOf("", "0"))
	case g.isUnwrapped == (kind > 4):
		return g.object(append(g.columns(), "__deleted", g.oneOf("", `"true"`, "true", `"false"`), "__op", g.oneOf("", `"c"`, `"u"`, `"d"`),
			"__ts_ms", g.time(), "__source_ts_ms", g.time(), "value", g.oneOf("", "", "{}"), "op", g.oneOf("", "", `"u"`))...)
	}
	return g.object("before", g.row(), "after", g.row(), "source", g.oneOf(source, source, "null", ""),
		"op", g.oneOf(`"u"`, `"c"`, `"r"`, `"d"`, `"d"`, `"t"`, `"m"`, `"x"`, `"\u0064"`), "ts_ms", g.time(), "ts_ns", g.position(),
		"updateDescription", g.oneOf("", "{}", "null"), "patch", g.oneOf("", "null", `"{}"`))
}

// maybeWrapped sometimes puts a payload beside its schema.
func (g eventGenerator) maybeWrapped(schema, payload string) string {
	if g.IntN(2) == 0 {
		return payload
	}
	return g.object("schema", g.oneOf("{"+schema+"}", "null", "{}"), "payload", payload)
}

func (g eventGenerator) record() keyValue {
	key := g.object("region", `"eu"`, "id", g.oneOf("7", "8"), "day", g.oneOf("", "3"), "__dbz__physicalTableIdentifier", g.oneOf("", "", `"shop.public.items"`))
	key = g.oneOf(g.maybeWrapped(connectRow, key), "-", "-", "null", "7", `"default"`, "text", "")
	schema := connectEvent
	if g.isUnwrapped {
		schema = connectRow
	}
	value := g.maybeWrapped(schema, g.payload())
	if g.IntN(12) == 0 {
		value = g.oneOf("-", "")
	}
	return keyValue{key, value}
}

func TestEventsOfAllKindsAreDecodedAsByTheOracle(t *testing.T) {
	for seed := range uint64(tier.Rounds(t, 40, 150, 150)) {
		random := rand.New(rand.NewPCG(seed, 2))
		bits := uint16(random.Uint32()) &^ 1 // without Avro
		g := eventGenerator{random, settingsOf(bits).Unwrapped}
		records := []keyValue{jsonSamples[0]}
		for range 60 {
			records = append(records, g.record())
		}
		wantSameOutcomes(t, bits, records)
	}
}

// Topics whose keys stay as written have always taken the keys of such rows from these columns.
func TestAnUnwrappedRowWithColumnsBeforeAndAfterIsDecodedAsByTheOracle(t *testing.T) {
	const unwrappedWithKeysAsWritten = 1<<2 | 1<<3 | 1<<5 | 1<<6 | 1<<10 // see settingsOf
	row := `{"before":{"id":7,"region":"eu"},"after":{"id":8,"region":"eu"}}`
	wantSameOutcomes(t, unwrappedWithKeysAsWritten, []keyValue{{"-", wrapped(connectRow, row)}})
}
