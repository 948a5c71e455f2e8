package snapshot

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// KeyTest lets Postgres tell whether the keys of stored rows belong into certain partitions. The key of a partitioned table has the
// columns that decide that. The test reads no table, so it stays true to the time when it was made.
type KeyTest struct {
	key     []string
	columns string            // a select list with the columns of the key, taken from a JSON object called key
	bounds  map[uint32]string // the condition of each partition, by its OID; "" if it has none
}

// ReadKeyTest returns the test for some partitions of a table with a key.
func ReadKeyTest(ctx context.Context, conn *server.Conn, t *catalog.Table, parts []uint32) (*KeyTest, error) {
	var inBase64 []int
	for _, c := range t.Columns {
		if c.Type.Declared.Kind == declared.Base64 {
			inBase64 = append(inBase64, t.NumberOf(c.Name))
		}
	}
	type row struct {
		Bounds  map[uint32]string
		Columns string
	}
	rows, err := server.Select[row](ctx, conn, fmt.Sprintf(`
		select (select json_object_agg(part::int8, pg_get_partition_constraintdef(part)) from unnest($1::oid[]) part) as bounds,
			string_agg(concat(
				case when attnum = any($3::int2[]) then 'decode(key->>' || quote_literal(attname) || ', ''base64'')'
					when atttypid = 'money'::regtype then '(key->>' || quote_literal(attname) || ')::numeric'
					else '(key->>' || quote_literal(attname) || ')' end,
				'::', format_type(atttypid, atttypmod), ' collate ' || nullif(attcollation, 0)::regcollation, ' as ', quote_ident(attname)), ', ') as columns
		from pg_attribute where attrelid = %d and attnum = any($2::int2[])`, t.OID),
		server.Array(parts), server.Array(t.KeyNumbers()), server.Array(inBase64))
	if err != nil {
		return nil, err
	}
	return &KeyTest{key: t.Key, columns: rows[0].Columns, bounds: rows[0].Bounds}, nil
}

// Inside returns the indexes of the keys that belong into one of some partitions. It fails if the key does not decide that.
func (test *KeyTest) Inside(ctx context.Context, conn *server.Conn, parts []uint32, keys [][]byte) (indexes []int, _ error) {
	conditions := []string{"false"}
	for _, oid := range parts {
		if bounds, isKnown := test.bounds[oid]; isKnown && bounds == "" { // the only partition, and a default one
			conditions = append(conditions, "true")
		} else if isKnown {
			conditions = append(conditions, bounds)
		}
	}
	const ordinal = `"ledgerfold ordinal"`
	type row struct{ Index int }
	rows, err := server.Select[row](ctx, conn, fmt.Sprintf(`
		select %[1]s - 1 as index from (select %[1]s, %[2]s from json_array_elements($1::json) with ordinality keys (key, %[1]s)) stored where %[3]s`,
		ordinal, test.columns, strings.Join(conditions, " or ")), test.objects(keys))
	for _, r := range rows {
		indexes = append(indexes, r.Index)
	}
	return indexes, err
}

// objects returns a JSON array with the columns of each key as an object.
func (test *KeyTest) objects(keys [][]byte) string {
	objects := slices.Clone(keys)
	if len(test.key) == 1 {
		name := jsonvalue.AppendText(nil, test.key[0])
		for i, key := range keys {
			objects[i] = fmt.Appendf(nil, "{%s:%s}", name, jsonvalue.AppendText(nil, string(key)))
		}
	}
	return "[" + string(bytes.Join(objects, []byte(","))) + "]"
}

// HasScalarKey reports whether a table has a key without arrays, whose JSON Postgres could not cast.
func HasScalarKey(t *catalog.Table) bool {
	isArrayInKey := func(c catalog.Column) bool {
		return c.Type.Declared.Kind == declared.List && slices.Contains(t.Key, c.Name)
	}
	return t.Key != nil && !slices.ContainsFunc(t.Columns, isArrayInKey)
}
