package audit

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// maxExamples is how many rows of each kind of difference are named.
const maxExamples = 5

// suspects are the rows that may differ. They are compared by their JSON, in which it does not matter how a file stores a value.
type suspects struct {
	*comparison
	names []string // of the columns

	// A record has the digests of the key and of the row, and the side. Its data is a digest of each column, and then the key.
	sorters [2]*spill.Sorter
}

const cellBytes = 4

func newSuspects(c *comparison) *suspects {
	return &suspects{c, c.table.schema.Names(), [2]*spill.Sorter{reconcile.NewSorter(c.job.Memory), reconcile.NewSorter(c.job.Memory)}}
}

func (s *suspects) close() {
	s.sorters[0].Close()
	s.sorters[1].Close()
}

// add adds some rows of a chunk. It is called for both sides at the same time.
func (s *suspects) add(side int, from *chunk, isSuspect func(i int) bool) error {
	last := len(from.digests) - 1
	for last >= 0 && !isSuspect(last) {
		last--
	}
	var row rows.Row
	var room, data []byte
	for i := 0; i <= last && from.Next(&row, &room); i, room = i+1, room[:0] {
		if row.Err != nil {
			return row.Err
		}
		if !isSuspect(i) {
			continue
		}
		text := row.Object.JSON
		data = zeros(data, cellBytes*len(s.names))
		var digest uint64
		var key []byte
		for _, m := range row.Object.Members {
			column, cell, hasKey := s.cellOf(from, text[m.NameFrom:m.NameTo], m.Value(text))
			if hasKey != nil {
				key = hasKey
			}
			if cell != nil {
				ofCell := xxh3.HashSeed(cell, uint64(column))
				digest += ofCell
				binary.LittleEndian.PutUint32(data[cellBytes*column:], uint32(ofCell))
			}
		}
		group := digest // without a key, a row is either there or not
		if key != nil {
			group = xxh3.Hash(key)
		}
		if err := s.sorters[side].Add(spill.Key{group, digest, uint64(side)}, append(data, key...)); err != nil {
			return err
		}
	}
	return nil
}

// cellOf returns the column of a member of a row, its value in one spelling, and the key if it has that. The value is nil if it is null,
// or not compared.
func (s *suspects) cellOf(from *chunk, quotedName, value []byte) (column int, cell, key []byte) {
	name := textOf(quotedName, false)
	column, isCompared := from.columns[string(name)]
	isBase64 := !isCompared
	if isBase64 {
		column, isCompared = from.columns[strings.TrimSuffix(string(name), jsonvalue.BinarySuffix)]
	}
	switch {
	case !isCompared || string(value) == "null":
		return 0, nil, nil
	case s.names[column] == restColumn:
		cell, key = s.restOf(textOf(value, false))
		return column, cell, key
	case s.names[column] == keyColumn:
		key = textOf(value, isBase64)
	case value[0] == '{' || value[0] == '[':
		value = canonical(decode(value))
	}
	return column, append(name[len(name):], value...), key
}

// restOf is cellOf for the column of the fields that have no other. The order of these is not defined.
func (s *suspects) restOf(text []byte) (cell, key []byte) {
	members, isObject := decode(text).(map[string]any)
	if !isObject {
		return text, nil
	}
	for name, isBase64 := range map[string]bool{keyColumn: false, keyColumn + jsonvalue.BinarySuffix: true} {
		if !s.isCompared(keyColumn) {
			delete(members, name)
		} else if members[name] != nil {
			key = textOf(canonical(members[name]), isBase64)
		}
	}
	return canonical(members), key
}

// textOf returns the contents of a JSON string, and any other value as it is.
func textOf(value []byte, isBase64 bool) []byte {
	var text string
	var decoded []byte
	switch {
	case isBase64 && json.Unmarshal(value, &decoded) == nil:
		return decoded
	case value[0] != '"':
		return bytes.Clone(value)
	case !bytes.Contains(value, []byte(`\`)):
		return bytes.Clone(value[1 : len(value)-1])
	}
	_ = json.Unmarshal(value, &text) // it was scanned
	return []byte(text)
}

// decode returns the text itself if it is not JSON.
func decode(text []byte) (value any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&value) != nil {
		return text
	}
	return value
}

// canonical returns JSON with sorted members. It has none that are null, because an older file lacks the newer fields of a struct.
func canonical(value any) []byte {
	dropNulls(value)
	text, _ := json.Marshal(value) // it was JSON
	return text
}

func dropNulls(value any) {
	switch value := value.(type) {
	case map[string]any:
		maps.DeleteFunc(value, func(_ string, member any) bool { return member == nil })
		for _, member := range value {
			dropNulls(member)
		}
	case []any:
		for _, element := range value {
			dropNulls(element)
		}
	}
}

// unmatched counts the rows of one key that only one side has.
type unmatched struct {
	counts [2]int64
	first  [2][]byte // the data of one record of each side
	last   lastMessage
}

// match finds the differences among the rows that were added.
func (s *suspects) match(ctx context.Context) error {
	if s.excuses.needsLog() {
		if err := s.excuses.addLog(ctx, s.sorters[0]); err != nil {
			return err
		}
	}
	actual, err := s.sorters[0].Sorted(ctx)
	if err != nil {
		return err
	}
	wanted, err := s.sorters[1].Sorted(ctx)
	if err != nil {
		return err
	}
	read := spill.Merge(actual, wanted)
	var next spill.Record
	for err = read(&next); err == nil; {
		var u unmatched
		for group := next.Key[0]; err == nil && next.Key[0] == group; {
			if next.Key[1] == ofLog {
				u.last = lastMessage(next.Data[0])
				err = read(&next)
				continue
			}
			row, data, surplus := next.Key[1], bytes.Clone(next.Data), int64(0)
			for ; err == nil && next.Key[0] == group && next.Key[1] == row; err = read(&next) {
				surplus += 1 - 2*int64(next.Key[2])
			}
			if surplus > 0 {
				u.counts[0], u.first[0] = u.counts[0]+surplus, data
			} else if surplus < 0 {
				u.counts[1], u.first[1] = u.counts[1]-surplus, data
			}
		}
		if err := s.report(ctx, &u); err != nil {
			return err
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

func (s *suspects) report(ctx context.Context, u *unmatched) error {
	data := u.first[0]
	if data == nil {
		data = u.first[1]
	}
	if data == nil {
		return nil
	}
	var key []byte
	if end := cellBytes * len(s.names); len(data) > end {
		key = data[end:]
	}
	different := min(u.counts[0], u.counts[1])
	extra := u.counts[0] - different
	missing, err := s.excuses.apply(ctx, key, u.last, u.counts[1]-different)
	if err != nil {
		return err
	}
	var columns []string
	for i, name := range s.names {
		if at := cellBytes * i; different > 0 && !bytes.Equal(u.first[0][at:at+cellBytes], u.first[1][at:at+cellBytes]) {
			columns = append(columns, name)
		}
	}
	for _, name := range columns {
		if !slices.Contains(s.Columns, name) {
			s.Columns = append(s.Columns, name)
		}
	}
	s.count(&s.Different, different, Example{"different", shown(key), columns})
	s.count(&s.Extra, extra, Example{Kind: "extra", Key: shown(key)})
	s.count(&s.Missing, missing, Example{Kind: "missing", Key: shown(key)})
	return nil
}

func (s *suspects) count(total *int64, rows int64, e Example) {
	if rows > 0 && *total < maxExamples {
		s.Examples = append(s.Examples, e)
	}
	*total += rows
}

func shown(key []byte) string {
	if utf8.Valid(key) {
		return string(key)
	}
	return base64.StdEncoding.EncodeToString(key)
}
