package mysql

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
)

// spell joins words as people and tools do. A word that begins with a colon is a name.
func spell(r *rand.Rand, words ...string) string {
	gaps := []string{" ", " ", "\n", "/**/", " /* change secret x, it's a select */ ", " -- rename column secret to a\n", " # don't\n"}
	var text string
	for _, word := range words {
		if name, isName := strings.CutPrefix(word, ":"); isName {
			word = fmt.Sprintf([]string{"%s", "`%s`", `"%s"`}[r.IntN(3)], name)
		}
		word = []string{word, strings.ToUpper(word), "/*!50100 " + word + "*/"}[r.IntN(3)]
		text += word + gaps[r.IntN(len(gaps))]
	}
	return text
}

func TestATableFromAQueryIsFoundInAnySpelling(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for sql, isFromQuery := range map[string]bool{
		"create table :x select f ( )":                                                             true,
		"create or replace temporary table :x ( :n int ) as ( select f ( ) )":                      true,
		"create table :x as value ( f ( ) )":                                                       true,
		"create table :x ( values ( f ( ) ) )":                                                     true,
		"create table :x ( value text comment 'select' , key ( value ( 9 ) ) )":                    false,
		"create table :x ( `select` int ) partition by list ( n ) ( partition a values in ( 1 ) )": false,
		"create view :x as select 1":                                                               false,
	} {
		for range 100 {
			text := spell(r, strings.Fields(sql)...)
			if got := parseStatement("shop", []byte(text)).kind == otherStatement; got != isFromQuery {
				t.Fatalf("%q may change any table: %t", text, got)
			}
		}
	}
}

// migrator is a table whose columns remember what they were.
type migrator struct {
	*rand.Rand
	names    []string
	secretAt int // -1 once it is dropped
	made     int
}

// alter makes one random change, and returns its words. Unless mayMove, the columns keep their order.
func (m *migrator) alter(mayMove bool) []string {
	m.made++
	free := fmt.Sprint("c", m.made)
	if at := m.IntN(3); m.IntN(2) == 0 && !slices.Contains(m.names, []string{"secret", "a", "b"}[at]) && (mayMove || at == 0) {
		free = []string{"secret", "a", "b"}[at]
	}
	at := m.IntN(len(m.names))
	name := m.names[at]
	switch m.IntN(5) {
	case 0:
		m.names[at] = free
		return []string{"change", ":" + name, ":" + free, "int"}
	case 1:
		m.names[at] = free
		return []string{"rename", "column", ":" + name, "to", ":" + free}
	case 2:
		return []string{"change", "column", ":" + name, ":" + name, "text", "comment", `'it''s no change secret a'`}
	case 3:
		if mayMove && len(m.names) > 2 {
			m.names = slices.Delete(m.names, at, at+1)
			m.secretAt = map[int]int{-1: m.secretAt - 1, 0: -1, 1: m.secretAt}[min(max(at-m.secretAt, -1), 1)]
			return []string{"drop", ":" + name}
		}
	}
	m.names = slices.Insert(m.names, at+1, free)
	if m.secretAt > at {
		m.secretAt++
	}
	return []string{"add", ":" + free, "int", "comment", "'last change'", "after", ":" + name}
}

func columnsNamed(names []string) (columns []catalog.Column) {
	for _, name := range names {
		columns = append(columns, catalog.Column{Name: name})
	}
	return columns
}

// A migration that the log shows must stop the import if the dropped column has another name, and must not if that has never had one.
// Of one through a copy of the table, the log shows only the swap.
func TestADroppedColumnIsNeverStoredUnderAnotherName(t *testing.T) {
	for seed := range uint64(3000) {
		m := &migrator{Rand: rand.New(rand.NewPCG(seed, 2)), names: []string{"id", "a", "secret", "b"}, secretAt: 2}
		were, isCopied := columnsNamed(m.names), seed%3 == 0
		source := &table{lane: lane{from: new(cursor)}}
		var log []string
		hasLeftName := false
		for range 1 + m.IntN(4) {
			log = append(log, spell(m.Rand, append([]string{"alter", "table", ":t"}, m.alter(!isCopied)...)...))
			hasLeftName = hasLeftName || m.secretAt < 0 || m.names[m.secretAt] != "secret"
		}
		shown := log
		if isCopied {
			shown = []string{"rename table t to _t_del, _t_gho to t"}
		}
		for _, text := range shown {
			source.noteMigration(new(parseStatement("shop", []byte(text))))
		}
		source.definition = &catalog.Definition{Columns: columnsNamed(m.names)}
		stops := source.mayBeNewNameOf("secret", were, []string{"secret"}) != ""
		leaks := m.secretAt >= 0 && m.names[m.secretAt] != "secret"
		if (leaks && !stops) || (stops && !hasLeftName && !isCopied) {
			t.Fatalf("seed %d: after %q the columns are %s, the dropped one is at %d, and the import stops: %t", seed, log, m.names, m.secretAt, stops)
		}
	}
}
