package mysql

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// statement is SQL in the log. Only its first words and the names in it count. A wrong guess must cost a comparison, and never a row.
type statement struct {
	kind     statementKind
	database string // the default one
	text     string // in lower case
}

type statementKind int

const (
	otherStatement statementKind = iota // it can change any table, as by a view or a trigger
	harmless
	beginsXA
	commitsXA
	createsTable // that does not exist
	dropsDatabase
	definesTables // DDL, which changes only the tables that it names
)

var (
	// A comment with an exclamation mark is executed, so only its opening is left out. So are the settings that MariaDB takes for one statement.
	leadingComments = lazy.Regexp(`^(?s:\s+|/\*m?!\d*|/\*.*?\*/|(?:#|-- )[^\n]*|set\s+statement\s.*?\sfor\s)*`)

	statementKinds = []struct {
		kind    statementKind
		pattern func() *regexp.Regexp
	}{
		{beginsXA, lazy.Regexp(`^xa\s+(start|begin)\b`)},
		{commitsXA, lazy.Regexp(`^xa\s+commit\b`)},
		{harmless, lazy.Regexp(`^(savepoint|release\s+savepoint|xa\s+(end|prepare|rollback)|grant|revoke|flush|analyze\s+tables?|set\s+(password|default\s+role))\b`)},
		{harmless, lazy.Regexp(`^(create|alter|drop|rename)\s+(or\s+replace\s+)?(algorithm\s*=|definer\s*=|(temporary|user|role|view|trigger|procedure|function|event)\b)`)},
		{harmless, lazy.Regexp(`^(create|alter)\s+(database|schema)\b`)},
		{createsTable, lazy.Regexp(`^create\s+table\b`)},
		{dropsDatabase, lazy.Regexp(`^(drop|create\s+or\s+replace)\s+(database|schema)\b`)},
		{definesTables, lazy.Regexp(`^(create|alter|drop|rename|truncate|optimize|repair)\b`)},
	}

	// Hosted services write their heartbeats into the database mysql, as statements.
	ownTable = lazy.Regexp("^(insert\\s+into|replace\\s+into|delete\\s+from|update)\\s+`?mysql`?\\.")
)

func parseStatement(database string, text []byte) statement {
	if string(text) == "BEGIN" || string(text) == "COMMIT" {
		return statement{kind: harmless}
	}
	s := statement{database: strings.ToLower(database), text: strings.ToLower(string(text))}
	words := s.text[len(leadingComments().FindString(s.text)):]
	if strings.HasPrefix(words, "create") && slices.ContainsFunc(s.readings(), tokens.createsFromQuery) {
		return s
	}
	for _, k := range statementKinds {
		if k.pattern().MatchString(words) {
			s.kind = k.kind
			return s
		}
	}
	if ownTable().MatchString(words) {
		s.kind = definesTables
	}
	return s
}

// mayRedefine reports whether the statement may have altered, emptied, replaced or dropped a table.
func (s *statement) mayRedefine(table catalog.Name) bool {
	switch s.kind {
	case dropsDatabase:
		return s.has(table.Database)
	case definesTables, otherStatement:
		return s.names(table)
	}
	return false
}

func (s *statement) names(table catalog.Name) bool {
	return s.has(table.Table) && (s.database == strings.ToLower(table.Database) || s.has(table.Database))
}

// has reports whether the text has a name as a word.
func (s *statement) has(name string) bool {
	isPlain := func(text string) bool {
		return !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
	}
	if !isPlain(name) { // the text is in the character set of its client
		return !isPlain(s.text)
	}
	if strings.ContainsAny(name, "`\"") { // it has these twice, or not
		return true
	}
	isInWord := func(at int) bool {
		return at >= 0 && at < len(s.text) && (s.text[at] == '_' || s.text[at] == '$' || s.text[at]-'a' < 26 || s.text[at]-'0' < 10)
	}
	name = strings.ToLower(name)
	for from := 0; ; from++ {
		at := strings.Index(s.text[from:], name)
		if at < 0 {
			return false
		}
		from += at
		followsVersion := from > 0 && strings.HasSuffix(strings.TrimRight(s.text[:from], "0123456789"), "!")
		if (!isInWord(from-1) || followsVersion) && !isInWord(from+len(name)) {
			return true
		}
	}
}
