package logical

import (
	"bytes"
	"slices"
	"sync"

	input "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// run is some messages of a section that follow each other. It either has the columns of its changes, or says why these must be added
// one by one.
//
// A change is plain if its message follows from the change alone: it inserts, updates or deletes one key, and has all its values. A run with
// columns has only plain changes and the Begins between them. Any other change ends such a run, and the next one can begin right behind it.
// Each batch becomes a block of a segment, and small blocks compress badly. So a few plain changes between two others get no columns.
type run struct {
	bytes int          // of its messages, with their lengths
	why   input.Reason // "" if it has columns

	batchBytes int64 // at least segments.Batch.Bytes
	keys       shred.Array
	values     *shred.Batch // nil if all changes are deletes
	deletes    []bool
	begins     []runBegin
}

// runBegin says that a transaction begins with a row of a run.
type runBegin struct {
	row    int
	commit manifest.PostgresCommit
}

// memoryBytes estimates the size of a run. Columns are smaller than their JSON, but have room to grow.
func (r *run) memoryBytes() int64 {
	const ownBytes, rowBytes, beginBytes = 256, 8, 32
	size := ownBytes + rowBytes*len(r.deletes) + beginBytes*len(r.begins) + cap(r.keys.Data)
	if r.values != nil {
		size += r.values.Bytes()
	}
	return int64(size)
}

func releaseRuns(runs []run) {
	for i := range runs {
		runs[i].values.Release()
		runs[i].values = nil
	}
}

// runDecoder divides the sections of a lane into runs. It knows nothing of the topic's rows or of its cursor, so it can work on many
// sections at the same time, and before the import has a plan.
type runDecoder struct {
	batching rows.Batching
	describe func(relation *pgoutput.Message) *snapshot.Layout

	mu      sync.Mutex
	layouts map[string]*snapshot.Layout // by their Relation messages
}

// newRunDecoder returns the decoder for an import that drops some columns, or why the table has no plain changes.
func (t *table) newRunDecoder(batching rows.Batching, drop []string) (*runDecoder, input.Reason) {
	switch {
	case batching.MostBytes == 0:
		return nil, "" // the appender knows why
	case t.Definition.Key == nil:
		return nil, input.NoKey
	case t.feed.Decoder != nil:
		return nil, input.NotUTF8
	}
	batching.MostBytes = min(batching.MostBytes, limits.AlwaysFits) // so no row of a batch is too large for the memory
	describe := func(m *pgoutput.Message) *snapshot.Layout {
		all, _ := t.dropOfRelation(m, drop) // the import raises the doubt when it passes the message
		return layoutOfRelation(m, t.Definition, t.lane.record, t.feed.Catalog.Types, all)
	}
	return &runDecoder{batching: batching, describe: describe, layouts: make(map[string]*snapshot.Layout)}, ""
}

// layoutOf returns the layout of a Relation message, which the router has checked.
func (d *runDecoder) layoutOf(message []byte) *snapshot.Layout {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.layouts[string(message)]
	if l == nil {
		var m pgoutput.Message
		_ = m.Parse(message)
		l = d.describe(&m)
		d.layouts[string(message)] = l
	}
	return l
}

// decode returns the runs of a section with some relations and messages.
func (d *runDecoder) decode(relations map[uint32]*relation, data database.Framed) (runs []run) {
	room := runRooms.Get().(*runRoom)
	defer runRooms.Put(room)
	p := sectionParser{runDecoder: d, runRoom: room, before: relations, current: make(map[uint32]*snapshot.Layout)}
	p.mayHaveOmitted = server.Rows(data).MayHaveOmitted()
	for len(data) > 0 {
		next := p.lookAhead(data)
		if next.why == "" {
			next = p.build(data)
		}
		data = data[next.bytes:]
		if last := len(runs) - 1; last >= 0 && next.why != "" && next.why == runs[last].why {
			runs[last].bytes += next.bytes
		} else {
			runs = append(runs, next)
		}
	}
	return runs
}

// sectionParser is the state of one call of decode.
type sectionParser struct {
	*runDecoder
	*runRoom
	before         map[uint32]*relation
	current        map[uint32]*snapshot.Layout
	mayHaveOmitted bool

	change change
}

// runRoom is the memory that decode needs only while it runs.
type runRoom struct {
	text           []byte
	spans          []shred.Span
	oldKey, newKey []byte
}

var runRooms = sync.Pool{New: func() any { return new(runRoom) }}

// lookAhead returns the zero run if data begins with enough plain changes for a batch. Otherwise it returns these changes and the message
// that ends them.
func (p *sectionParser) lookAhead(data database.Framed) run {
	leastBytes := int(min(p.batching.Setting, p.batching.MostBytes) / 4)
	rest, count, nameBytes := data, 0, 0
	for len(rest) > 0 {
		var message []byte
		message, rest = rest.Cut()
		size := len(data) - len(rest)
		switch pgoutput.Kind(message[0]) {
		case pgoutput.Begin:
			continue
		case pgoutput.Relation:
			_ = p.change.Parse(message)
			p.current[p.change.Table] = p.layoutOf(message)
			return run{bytes: size, why: input.FewRows}
		}
		if why := p.parse(message); why != "" {
			return run{bytes: size, why: why}
		}
		count++
		if p.change.Kind != pgoutput.Delete {
			nameBytes += p.change.layout.NameBytes
		}
		if count == database.LeastBatchRows || size+nameBytes >= leastBytes {
			return run{}
		}
	}
	return run{bytes: len(data), why: input.FewRows}
}

// parse sets p.change, and returns why that is not plain, or "". Each reason stands for a branch of importer.addChange.
func (p *sectionParser) parse(message []byte) input.Reason {
	c := &p.change
	if c.Parse(message) != nil {
		return input.OddRow
	}
	if c.Kind != pgoutput.Insert && c.Kind != pgoutput.Update && c.Kind != pgoutput.Delete {
		return input.KeyChange
	}
	l := p.current[c.Table]
	if l == nil {
		l = p.layoutOf(p.before[c.Table].message)
		p.current[c.Table] = l
	}
	c.layout = l
	switch {
	case !c.HasWidth(l.Width):
		return input.OddRow
	case !l.HasTableKey || len(l.Key) == 0:
		return input.OtherKey
	}
	c.fillFromOld()
	hasOld, hasNew := len(c.Old) > 0, len(c.New) > 0
	if (hasOld && !l.HasKey(c.Old)) || (hasNew && !l.HasKey(c.New)) {
		return input.OddKey
	}
	if !hasNew {
		return ""
	}
	for i := range l.Fields {
		switch value := &c.New[l.Fields[i].At]; {
		case value.IsUnsent:
			return input.UnsentColumns
		case p.mayHaveOmitted && server.OmittedBytes(value.Text) > 0:
			return input.LargeRows
		}
	}
	if hasOld {
		p.oldKey, p.newKey = l.AppendKey(p.oldKey[:0], c.Old), l.AppendKey(p.newKey[:0], c.New)
		if !bytes.Equal(p.oldKey, p.newKey) {
			return input.KeyChange
		}
	}
	return ""
}

// build returns the run of the plain changes with which data begins, as far as they belong into one batch. The values are made as JSON, by
// the code that makes those of single changes. Postgres sends them as text, so most of that is copying.
func (p *sectionParser) build(data database.Framed) run {
	rowBytes := (&segments.Message{Producer: segments.Some(primarykey.Deleter)}).Bytes()
	r := run{keys: shred.Array{Offsets: make([]int32, 1, database.LeastBatchRows), Data: make([]byte, 0, 8*database.LeastBatchRows)}}
	p.text, p.spans = p.text[:0], p.spans[:0]
	fullBytes := p.batching.MostBytes / 3 * 2
	var begin []byte // that has come after the last row
	for rest := data; len(rest) > 0; {
		var message []byte
		message, rest = rest.Cut()
		if pgoutput.Kind(message[0]) == pgoutput.Begin {
			begin = message
			continue
		}
		if p.parse(message) != "" {
			break
		}

		c, span, row := &p.change, shred.NoValue, p.change.Old
		if c.Kind != pgoutput.Delete {
			from := len(p.text)
			p.text = c.layout.AppendValue(p.text, c.New)
			span, row = shred.Span{From: int32(from), To: int32(len(p.text))}, c.New
			if from == 0 {
				fullBytes = min(fullBytes, shred.BatchBytes(p.batching.Setting, len(p.text), len(c.layout.Fields)))
			}
		}
		keys := c.layout.AppendKey(r.keys.Data, row)
		size := int64(len(p.text)+len(keys)) + rowBytes*int64(len(p.spans)+1)
		if size > p.batching.MostBytes && len(p.spans) == 0 {
			return run{bytes: len(data) - len(rest), why: input.LargeRows}
		}
		if size > p.batching.MostBytes {
			break
		}
		if begin != nil {
			_ = c.Parse(begin) // the router has checked it
			r.begins, begin = append(r.begins, runBegin{len(p.spans), c.Commit}), nil
		}
		r.keys.Data, r.keys.Offsets = keys, append(r.keys.Offsets, int32(len(keys)))
		p.spans = append(p.spans, span)
		r.bytes, r.batchBytes = len(data)-len(rest), size
		if size >= fullBytes && len(rest) > r.bytes/2 { // a small rest of the section joins this batch
			break
		}
	}

	r.deletes = make([]bool, len(p.spans))
	for row, span := range p.spans {
		r.deletes[row] = span == shred.NoValue
	}
	if !slices.Contains(r.deletes, false) {
		return r
	}
	r.values = shred.Shred(p.text, p.spans, shred.Options{MaxColumns: p.batching.MaxColumns()})
	if r.values == nil || len(r.values.Whole) > 0 {
		r.values.Release()
		return run{bytes: r.bytes, why: input.NoColumns}
	}
	return r
}
