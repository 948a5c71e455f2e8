package format

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// changeFile applies what the rows of a change file of AWS DMS say beside their values; see Settings.IsChangeFile.
type changeFile struct {
	*keyedRows
	operation     string // the name of the column with I, U or D
	coversDeletes bool   // a condition takes each row with D

	hasLooked      bool // at the columns of a row
	hasBeforeImage bool // of a key column

	scanner jsonscan.Scanner
	keys    *mapping.KeyMaker
	pair    [2]segments.Message
}

// beforePrefix begins the names of the columns that the rule add-before-image-columns adds, unless it names another prefix.
const beforePrefix = "BI_"

// newChangeFile returns nil if the settings need none.
func newChangeFile(f *keyedRows) *changeFile {
	if !f.s.IsChangeFile || len(f.rules.Key) == 0 || len(f.rules.Value) > 0 {
		return nil
	}
	c := &changeFile{keyedRows: f, operation: "Op", keys: mapping.NewKeyMaker(f.rules.Key, false)}
	if f.s.Name == CSV && len(f.s.Columns) > 0 {
		c.operation = f.s.Columns[0]
	}
	isRule := func(condition string) bool {
		return strings.EqualFold(condition, c.operation+"=D") && strings.HasSuffix(condition, "D")
	}
	c.coversDeletes = f.s.IsForEventTable || slices.ContainsFunc(f.s.DeleteWhen, isRule)
	return c
}

// needsRows reports whether later rows can need a decision, so that they cannot be read in batches. c may be nil.
func (c *changeFile) needsRows() bool {
	return c != nil && (!c.hasLooked || !c.coversDeletes || c.hasBeforeImage)
}

// apply takes a row that has become the only message of its record.
func (c *changeFile) apply(rec *Record, row []byte) {
	if _, err := c.scanner.Value(row); err != nil || row[0] != '{' {
		return
	}
	m := &rec.Messages[0]
	operation := string(c.member(row, c.operation))
	if operation == `"D"` && m.Value != nil && !c.coversDeletes {
		rec.Unsure = "the row is a delete of AWS DMS, and was stored as a row; add delete-when " + c.operation + "=D"
	}

	before, now := c.keyRow(row, beforePrefix), c.keyRow(row, "")
	c.hasLooked = true
	if operation != `"U"` || bytes.Equal(before, now) {
		return
	}
	oldKey := c.spell(before)
	if oldKey == nil || !bytes.Equal(c.spell(now), m.Key) {
		rec.Unsure = "the row has another key in its before image, and the row with that key was not deleted"
		return
	}
	if !bytes.Equal(oldKey, m.Key) {
		c.pair = [2]segments.Message{*m, *m}
		c.pair[0].Key, c.pair[0].Value = oldKey, nil
		makeBatch(c.pair[:])
		replaceMessages(rec, c.pair[:])
		rec.Batch = true
	}
}

// member returns the value of a column of the row that was scanned last, or nil.
func (c *changeFile) member(row []byte, name string) jsontext.Value {
	var room []byte
	for _, m := range c.scanner.Members {
		if strings.EqualFold(string(jsonscan.Unquote(&room, row[m.NameFrom:m.NameTo])), name) {
			return m.Value(row)
		}
	}
	return nil
}

// keyRow returns an object with the key columns of a row. It takes the value of each from the column with a prefix, if that has one.
func (c *changeFile) keyRow(row []byte, prefix string) []byte {
	var object []byte
	for i, path := range c.rules.Key {
		name := strings.Join(path, ".")
		value := c.member(row, prefix+name)
		c.hasBeforeImage = c.hasBeforeImage || (prefix != "" && value != nil)
		if isNull(value) || (prefix != "" && string(value) == `""`) {
			value = c.member(row, name)
		}
		object = append(jsonvalue.AppendText(append(object, "{,"[min(i, 1)]), name), ':')
		object = append(object, value...)
	}
	return append(object, '}')
}

// spell returns the key of a keyRow as the topic writes it, or nil if it has none.
func (c *changeFile) spell(object []byte) []byte {
	text, isJSON, err := c.keys.KeyOfFileRow(object)
	if err != nil {
		return nil
	}
	key := c.key
	key.Bytes, key.IsJSON = text, isJSON
	spelled, _ := c.speller.Spell(key)
	return bytes.Clone(spelled)
}
