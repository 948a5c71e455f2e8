package reading

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The files of an event table need no key, so the options may not tell rows from message lines. The first record decides
// for its whole file, and once the topic has had rows in a format, all files of that format are rows. A file that is
// taken for message lines cannot lose a column: see format.Settings.IsForEventTable.

// resolveEvents is resolve for a topic with fold=all.
func (m Memory) resolveEvents(given Way, probe Probe) Choice {
	if probe == nil || given.isLog() || !given.isPlain() || m.key() != "" || m.Decodes() {
		return m.resolve(given, probe)
	}
	hadRows := m.find(func(w Way) bool { return w.isRows() && w.system() == given.system() }) != nil
	if !hadRows && beginsWithMessage(given, probe) {
		return Choice{Way: given}
	}
	c := m.rows(given, probe)
	if c.Value == "" {
		c.Value = "."
	}
	return c
}

// beginsWithMessage reports whether the first record of a file is a message line.
func beginsWithMessage(given Way, probe Probe) bool {
	isJSON := given.system() == format.NDJSON
	rows := given.at("", ".", probe)
	if len(rows) == 0 {
		return isJSON || len(probe(given)) > 0
	}
	return IsMessageLine(rows[0].Value, isJSON)
}

// IsMessageLine reports whether a row, given as a JSON object, describes a message. Rows often have columns such as value,
// id or sequence, so these alone do not make one. isJSON says that the file has JSON lines, where a value does,
// alone or with a key.
func IsMessageLine(row []byte, isJSON bool) bool {
	var members map[string]jsontext.Value
	if json.Unmarshal(jsonscan.MaskNumbers(row), &members, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)) != nil {
		return false
	}
	has := func(name string) bool { return members[name] != nil || members[name+"_base64"] != nil }
	if has("ledger") && has("entry") && has("batch_index") { // as reader read writes Arrow and Parquet
		return true
	}
	for name := range members {
		if !format.IsMessageMember(name) {
			return false
		}
	}
	if !has("value") {
		return has("marker") && has("txn") || members["batch"].Kind() == '['
	}
	_, err := segments.ParsePosition(strings.Trim(string(members["id"]), `"`))
	hasPosition := err == nil
	switch {
	case has("id") && !hasPosition && members["id"].Kind() != 'n':
		return false
	case has("publish_time"), has("txn"):
		return true
	case isJSON:
		return hasPosition || has("key") || len(members) == 1
	}
	return hasPosition && has("key")
}
