package scaffold

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// profile has statistics of the top-level columns of a sample.
type profile struct {
	rows          int
	columns       []*column // sorted by name
	hasMixedParts bool      // at least half of the columns are missing from some file
}

type column struct {
	name   string
	filled int             // rows in which it is a number, a boolean or a text that is not blank
	values map[string]bool // of those rows
	parts  map[int]bool    // that have the column

	isObjectID bool // it has ids of MongoDB, whose texts count as its values
	isNested   bool // it has other objects or lists, so it cannot be the key
}

func profileOf(sample source.Sample) (p profile) {
	columns := make(map[string]*column)
	parts := make(map[int]bool)
	for part, records := range sample.Parts {
		for _, r := range records {
			isBlank := true
			parts[part] = true
			for name, value := range fieldsOf(r.Value) {
				if columns[name] == nil {
					columns[name] = &column{name: name, values: make(map[string]bool), parts: make(map[int]bool)}
				}
				columns[name].add(part, value)
				isBlank = isBlank && (string(value) == "null" || string(value) == `""`)
			}
			if !isBlank { // an import with a key skips the empty rows of a spreadsheet
				p.rows++
			}
		}
	}
	shared := 0
	for _, name := range slices.Sorted(maps.Keys(columns)) {
		p.columns = append(p.columns, columns[name])
		if len(columns[name].parts) == len(parts) {
			shared++
		}
	}
	p.hasMixedParts = len(columns) > 0 && 2*shared <= len(columns)
	return p
}

// objectID is the one member of an id in the extended JSON of MongoDB.
const objectID = "$oid"

func (c *column) add(part int, value jsontext.Value) {
	c.parts[part] = true
	if value.Kind() == '{' {
		if fields := fieldsOf(value); len(fields) == 1 && fields[objectID] != nil {
			value, c.isObjectID = fields[objectID], true
		}
	}
	c.isNested = c.isNested || value.Kind() == '{' || value.Kind() == '['
	text := strings.Trim(string(value), `" `)
	if kind := value.Kind(); kind != 'n' && kind != '{' && kind != '[' && text != "" {
		c.filled++
		c.values[text] = true
	}
}

// key returns the column that is clearly the key of a source named subject, or nil.
func (p profile) key(subject string) *column {
	if p.hasMixedParts {
		return nil
	}
	var key *column
	for _, c := range p.columns {
		if !c.isIDOf(subject) {
			continue
		}
		if len(c.values) < p.rows {
			return nil // if one id repeats and another does not, only the user knows what a row is
		}
		if key == nil || len(c.name) < len(key.name) {
			key = c
		}
	}
	return cmp.Or(key, p.onlyIdentifier())
}

// onlyIdentifier returns the column that is unique and named like an identifier, unless there are none or several.
func (p profile) onlyIdentifier() *column {
	isOther := func(c *column) bool {
		return c.isNested || len(c.values) < p.rows || !identifierName().MatchString(c.name)
	}
	unique := slices.DeleteFunc(slices.Clone(p.columns), isOther)
	if len(unique) != 1 || p.rows < 2 {
		return nil
	}
	if mayBeForeignKey := strings.HasSuffix(strings.ToLower(unique[0].name), "id"); mayBeForeignKey && p.rows < 3 {
		return nil // two different values are no evidence
	}
	return unique[0]
}

// countNamed returns the number of columns that have a name in the header.
func (p profile) countNamed() (n int) {
	for _, c := range p.columns {
		if !unnamedColumn().MatchString(c.name) {
			n++
		}
	}
	return n
}

// idAmongValues returns a value that is named like the id column, or "". It may belong to a header that was read as a row.
func (p profile) idAmongValues(subject string) string {
	for _, c := range p.columns {
		for _, value := range slices.Sorted(maps.Keys(c.values)) {
			if named := (column{name: value}); named.isIDOf(subject) {
				return named.path()
			}
		}
	}
	return ""
}

// candidates describes the columns other than the chosen one that the user might want as the key, the likeliest first.
func (p profile) candidates(subject string, chosen *column) []string {
	const maxListed = 4
	var own, ids, others []string
	for _, c := range p.columns {
		isUnique := len(c.values) == p.rows
		evidence := count(len(c.values), "distinct value")
		if isUnique {
			evidence = "unique"
		} else if c.filled < p.rows {
			evidence += ", empty in " + count(p.rows-c.filled, "row")
		}
		text := c.path() + " (" + evidence + ")"
		switch {
		case c == chosen, c.isNested:
		case c.isIDOf(subject):
			own = append(own, text)
		case identifierName().MatchString(c.name):
			ids = append(ids, text)
		case isUnique:
			others = append(others, text)
		}
	}
	list := append(own, ids...)
	if len(list) == 0 && chosen == nil { // in a small sample, most columns are unique by chance
		list = others
	}
	return list[:min(len(list), maxListed)]
}

var (
	identifierName = lazy.Regexp(`(?i:(^|[^a-z])(id|uuid|guid|key|no|number|code|sku|email|isbn|iata|icao|fips|zip|zipcode|geoid)\.?$)|[a-z](I[dD]|Key|Code|Number)$`)
	idSuffix       = lazy.Regexp(`(uuid|guid|id)$`)
	notLetter      = lazy.Regexp(`\PL`)
	separator      = lazy.Regexp(`[ _-]`)
	unnamedColumn  = lazy.Regexp(`^(column_\d+)?$`)
	plainColumn    = lazy.Regexp(`^[\pL\w]([\pL\w -]*[\pL\w])?$`)
)

// isIDOf reports whether the column is named like the id of the rows themselves: id, or order_id in orders-2026.
// A column such as customer_id refers to something else, and may be unique in a sample only by chance.
func (c *column) isIDOf(subject string) bool {
	name := separator().ReplaceAllString(strings.ToLower(c.name), "")
	entity := idSuffix().ReplaceAllString(name, "")
	if entity == name {
		return false
	}
	subject = subject[strings.LastIndexByte(subject, '.')+1:]
	subject = notLetter().ReplaceAllString(strings.ToLower(subject), "")
	return entity == "" || entity == subject || english.PluralWord(2, entity, "") == subject
}

// path returns the column as the option key takes it.
func (c *column) path() string {
	if c.isObjectID {
		return mapping.Path{c.name, objectID}.Text()
	}
	if plainColumn().MatchString(c.name) {
		return c.name
	}
	return mapping.Path{c.name}.Text()
}

func (c *column) hasOnly(values ...string) bool {
	for value := range c.values {
		if !slices.Contains(values, value) {
			return false
		}
	}
	return c.filled > 0
}

// fieldsOf returns the fields of a JSON object, or nil for any other value.
func fieldsOf(value []byte) (fields map[string]jsontext.Value) {
	if json.Unmarshal(jsonscan.MaskNumbers(value), &fields, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)) != nil {
		return nil
	}
	return fields
}

// payloadOf is fieldsOf for a value that Kafka Connect may have wrapped together with its schema.
func payloadOf(value []byte) map[string]jsontext.Value {
	fields := fieldsOf(value)
	if fields["schema"] != nil && fields["payload"] != nil {
		return fieldsOf(fields["payload"])
	}
	return fields
}
