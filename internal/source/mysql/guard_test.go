package mysql

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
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

// migrator is a table whose columns remember whether they have the values of one of the two secret ones.
type migrator struct {
	*rand.Rand
	names    []string
	isSecret map[string]bool // by name
	made     int

	hasTouchedSecret bool // by a rename or a removal
}

// alter makes one random change, and returns the words of its statements. Unless mayMove, the columns keep their order.
func (m *migrator) alter(mayMove bool) [][]string {
	m.made++
	free := fmt.Sprint("c", m.made)
	if used := []string{"secret", "pin", "a", "b"}[m.IntN(4)]; m.IntN(2) == 0 && !slices.Contains(m.names, used) && (mayMove || used == "secret") {
		free = used
	}
	at := m.IntN(len(m.names))
	name := m.names[at]
	passOn := func() {
		m.hasTouchedSecret = m.hasTouchedSecret || m.isSecret[name] || name == "secret" || name == "pin"
		m.isSecret[free] = m.isSecret[name]
		delete(m.isSecret, name)
	}
	switch kind := m.IntN(6); {
	case kind <= 1:
		m.names[at] = free
		passOn()
		return [][]string{[][]string{{"change", ":" + name, ":" + free, "int"}, {"rename", "column", ":" + name, "to", ":" + free}}[kind]}
	case kind == 2:
		return [][]string{{"change", "column", ":" + name, ":" + name, "text", "comment", `'it''s no change secret a'`}}
	case kind == 3 && mayMove && len(m.names) > 2:
		m.names = slices.Delete(m.names, at, at+1)
		passOn()
		delete(m.isSecret, free)
		return [][]string{{"drop", ":" + name}}
	case kind == 4 && mayMove && strings.HasPrefix(free, "c"): // an UPDATE copies the values between the two
		m.names = append(slices.Delete(m.names, at, at+1), free)
		passOn()
		return [][]string{{"add", ":" + free, "int"}, {"drop", "column", ":" + name}}
	}
	m.names = slices.Insert(m.names, at+1, free)
	return [][]string{{"add", ":" + free, "int", "comment", "'last change'", "after", ":" + name}}
}

func columnsNamed(names []string) (columns []catalog.Column) {
	for _, name := range names {
		columns = append(columns, catalog.Column{Name: name})
	}
	return columns
}

// The error must name each column that has secret values under another name, whichever of them the user has already dropped.
// A migration that the log shows, and that leaves the secret columns alone, stops nothing. Of one through a copy of the table, the log
// shows only the swap.
func TestADroppedColumnIsNeverStoredUnderAnotherName(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(10_000) {
		m := &migrator{Rand: rand.New(rand.NewPCG(seed, 2)), names: []string{"id", "a", "secret", "b", "pin"}, isSecret: map[string]bool{"secret": true, "pin": true}}
		were, isCopied := columnsNamed(m.names), seed%3 == 0
		source := &table{lane: lane{from: new(cursor)}}
		var log []string
		for range 1 + m.IntN(4) {
			for _, words := range m.alter(!isCopied) {
				log = append(log, spell(m.Rand, append([]string{"alter", "table", ":t"}, words...)...))
			}
		}
		shown := log
		if isCopied {
			shown = []string{"rename table t to _t_del, _t_gho to t"}
		}
		for _, text := range shown {
			source.noteMigration(new(parseStatement("shop", []byte(text))))
		}
		source.definition = &catalog.Definition{Columns: columnsNamed(m.names)}

		drop := []string{"secret", "pin"}
		for {
			_, suspects := source.mayBeRenamed(were, drop)
			leaks := slices.DeleteFunc(slices.Clone(m.names), func(name string) bool { return !m.isSecret[name] || slices.Contains(drop, name) })
			isUnnamed := func(name string) bool { return !slices.Contains(suspects, name) }
			if slices.ContainsFunc(leaks, isUnnamed) || (len(suspects) > 0 && !m.hasTouchedSecret && !isCopied) {
				t.Fatalf("seed %d: after %q the columns are %s. Without %s, %s would leak, and the error names %s", seed, log, m.names, drop, leaks, suspects)
			}
			if len(leaks) == 0 {
				break
			}
			drop = append(drop, leaks[0])
		}
	}
}
