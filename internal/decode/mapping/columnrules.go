package mapping

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/value/headers"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ruling is what the conditions and the event times of rules have made of the rows of a table.
type ruling struct {
	headers.Columns
	formerEvents []int64 // see eventtime.Time.Former; nil if they are Events

	conditions ConditionCheck
	lastTime   []byte // see timeline.last
}

// findDeletes is mapper.deletes for the rows that have values. It reports false where that has an error.
func (r *ruling) findDeletes(rules *Rules, t *Table) bool {
	var room []byte
	for i := range rules.DeleteWhen {
		c := &rules.DeleteWhen[i]
		cells, ok := t.Find(c.Path)
		if !ok {
			return false
		}
		var known markerCache
		for row := range t.Values.Rows {
			leaf := cells.At(row)
			if leaf == nil || r.IsDelete(row) {
				continue
			}
			r.conditions.hasMarker = true
			switch known.verdictOn(rules, c, leaf.Text(row, &room)) {
			case isMet:
				r.SetDelete(row, t.Values.Rows)
				r.conditions.hasDeletes = true
			case isMetInOtherCase:
				r.conditions.otherCase = cmp.Or(r.conditions.otherCase, c)
			case mayBeNull:
				return false
			}
		}
	}
	return true
}

// markerCache has the verdicts on the first texts of a column of markers, which seldom has others.
type markerCache []cachedVerdict

type cachedVerdict struct {
	text    string
	verdict verdict
}

func (known *markerCache) verdictOn(rules *Rules, c *Condition, text []byte) verdict {
	const most = 8
	for _, k := range *known {
		if k.text == string(text) {
			return k.verdict
		}
	}
	v := rules.verdictOn(c, text)
	if len(*known) < most {
		*known = append(*known, cachedVerdict{string(text), v})
	}
	return v
}

// findTimes is mapper.setTime and timeline.decide for the rows that have values. It reports false if one has an error or a doubt, or would
// change what is known of the unit.
func (r *ruling) findTimes(rules *Rules, t *Table, settled eventtime.Settled) bool {
	cells, ok := t.Find(rules.EventTime)
	if !ok {
		return false
	}
	parser, numbers, count := eventtime.Parser{Format: rules.TimeFormat}, settled.Numbers(), t.Values.Rows
	r.Events, r.EventNanos = slices.Repeat([]int64{headers.None}, count), nil
	var text, room []byte
	for row := range count {
		leaf := cells.At(row)
		if leaf == nil && t.Outlines().OfRow[row] < 0 {
			continue
		}
		if leaf == nil {
			return false
		}
		if text = leaf.Text(row, &room); len(text) == 0 || (text[0]-'0' > 9 && len(bytes.TrimSpace(text)) == 0) {
			continue
		}
		time, err := parser.Parse(text)
		if err == nil && time.IsNumber {
			var read eventtime.Reading
			read, err = numbers.Read(&time, false)
			if read.WasBad || read.HasOtherUnit {
				return false
			}
			time.At = read.At
		}
		if err != nil || time.At.Millis == headers.None {
			return false
		}
		r.SetEvent(row, count, int64(time.At.Millis), time.At.Nanos)
		r.noteFormer(row, &time)
	}
	r.lastTime = bytes.Clone(text)
	return settled.Is(numbers)
}

// noteFormer takes the time of a row whose event time was just set.
func (r *ruling) noteFormer(row int, time *eventtime.Time) {
	former := time.At.Millis
	if time.IsNumber {
		former = time.Former
	}
	if r.formerEvents == nil && former != time.At.Millis {
		r.formerEvents = slices.Clone(r.Events)
	}
	if r.formerEvents != nil {
		r.formerEvents[row] = int64(former)
	}
}

// formerEvent returns the event time that the digest of a row has.
func (r *ruling) formerEvent(row int) (at segments.Null[segments.Millis]) {
	times := r.formerEvents
	if times == nil {
		times = r.Events
	}
	if times == nil || times[row] == headers.None {
		return at
	}
	return segments.Some(segments.Millis(times[row]))
}

// withConstants returns a view of a table whose rows have the constants of the rules, or nil.
func (r *Rules) withConstants(t *Table) *Table {
	m := mapper{Rules: r}
	view := t.Edit(nil, func(o *shred.Outline) ([]byte, bool) {
		row := objectOf(o)
		m.addConstants(row, new([]byte))
		return row.JSON, true
	})
	if view == nil {
		return nil
	}
	return NewTable(view, nil)
}

// valuesOf returns a view of what the rows of a table have at a path, or nil unless that is an object or null. It leaves out the deletes. A
// row that has a null there becomes one.
func valuesOf(t *Table, p Path, h *headers.Columns) *shred.Batch {
	if t.hides(p) {
		return nil
	}
	nulls := make(map[*shred.Outline]*shred.Leaf)
	view := t.Edit(h.Deletes, func(o *shred.Outline) ([]byte, bool) {
		v, err := t.finder.find(objectOf(o), p, true)
		if err == nil && v.json[0] != '{' {
			nulls[o] = o.LeafOf(v.json)
			return nil, true
		}
		return v.json, err == nil && !v.isBase64
	})
	o := t.Outlines()
	for row := 0; len(nulls) > 0 && row < len(o.OfRow); row++ {
		if h.IsDelete(row) {
			continue
		}
		if leaf := nulls[&o.All[o.OfRow[row]]]; leaf != nil && !leaf.IsNull(row) {
			return nil
		} else if leaf != nil {
			h.SetDelete(row, len(o.OfRow))
		}
	}
	return view
}
