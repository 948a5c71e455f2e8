package appender

import (
	"bytes"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// distinctSpellings finds the fields that one JSON message has in two spellings, such as userId and user_id. They are two fields. After
// fold=partial has merged values, that can no longer be told from a field whose spelling has changed. So the topic stores it with the
// declared types, which have both spellings of such a header anyway.
type distinctSpellings struct {
	ids []uint32 // see declared.Type.Distinct

	scanner jsonscan.Scanner
	room    []byte
	names   []byte // of the members of the last value, as they are written
	keys    []byte // the colname.Key of each member of one value, one after the other
	members []spelledMember
}

type spelledMember struct {
	jsonscan.Member
	keyFrom, keyTo int
}

// maxDistinctSpellings bounds the work for values whose field names are data.
const maxDistinctSpellings = 64

func (d *distinctSpellings) add(rec *Record) {
	for i := range rec.Messages {
		if value := rec.Messages[i].Value; len(value) > 0 && len(d.ids) < maxDistinctSpellings {
			d.addValue(value)
		}
	}
}

// addBatch is add for the rows of a batch. It looks at their values only if the batch has a new pair of spellings.
func (d *distinctSpellings) addBatch(rows *segments.Batch) {
	if values := rows.Shredded(); values != nil && !d.hasNewPair(values.Members()) {
		return
	}
	rows.EachValue(func(value []byte) {
		if len(value) > 0 && len(d.ids) < maxDistinctSpellings {
			d.addValue(value)
		}
	})
}

func (d *distinctSpellings) hasNewPair(names []string) bool {
	isSeen := make(map[string]bool, len(names))
	for _, name := range names {
		key := colname.Key(name)
		if isSeen[key] && !slices.Contains(d.ids, declared.SpellingID([]byte(key))) {
			return true
		}
		isSeen[key] = true
	}
	return false
}

func (d *distinctSpellings) addValue(value []byte) {
	if _, err := d.scanner.Value(value); err != nil || !bytes.HasPrefix(jsonscan.TrimStart(value), []byte("{")) {
		return
	}
	if d.hasLastNames(value) {
		return
	}
	nameOf := func(m jsonscan.Member) []byte {
		d.room = d.room[:0]
		return jsonscan.Unquote(&d.room, value[m.NameFrom:m.NameTo])
	}
	d.keys, d.members = d.keys[:0], d.members[:0]
	for _, m := range d.scanner.Members {
		from := len(d.keys)
		d.keys = colname.AppendKey(d.keys, nameOf(m))
		d.members = append(d.members, spelledMember{m, from, len(d.keys)})
	}
	byKey := func(a, b spelledMember) int {
		return bytes.Compare(d.keys[a.keyFrom:a.keyTo], d.keys[b.keyFrom:b.keyTo])
	}
	slices.SortStableFunc(d.members, byKey)
	for i := 1; i < len(d.members); i++ {
		if byKey(d.members[i-1], d.members[i]) != 0 {
			continue
		}
		m := d.members[i]
		id, before := declared.SpellingID(d.keys[m.keyFrom:m.keyTo]), string(nameOf(d.members[i-1].Member))
		if before != string(nameOf(m.Member)) && !slices.Contains(d.ids, id) {
			d.ids = append(d.ids, id)
		}
	}
}

// hasLastNames reports whether the value that was just scanned has the names of the one before, as most do. It notes them.
func (d *distinctSpellings) hasLastNames(value []byte) bool {
	d.room = d.room[:0]
	for _, m := range d.scanner.Members {
		d.room = append(append(d.room, value[m.NameFrom:m.NameTo]...), 0)
	}
	d.names, d.room = d.room, d.names
	return bytes.Equal(d.names, d.room)
}
