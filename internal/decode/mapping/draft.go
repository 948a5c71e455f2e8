package mapping

import (
	"bytes"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/value/headers"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Draft is a batch while the options of its input are applied to it, on any goroutine. Each option is a Step on whole columns.
type Draft struct {
	Values  *shred.Batch // nil if all rows are deletes
	Keys    *shred.Array // nil without keys
	Headers headers.Columns

	SampleRows []int // of each of the Samples. Until Finish, those have the messages that the draft began with

	*Batch
}

// Step applies an option to a draft. It returns why the rows must be read one by one, or "". What depends on earlier rows it leaves to
// Batch.Require and Batch.WhenTaken.
type Step func(*Draft) record.Reason

// Batch is the messages of a chunk.
type Batch struct {
	record.ColumnBatch

	requirements []func() record.Reason
	effects      []func()
}

// Require adds a test that is made when all earlier rows have been read. It must change nothing.
func (b *Batch) Require(refusal func() record.Reason) {
	b.requirements = append(b.requirements, refusal)
}

// WhenTaken adds what the rows change for later ones, if they are taken as a batch.
func (b *Batch) WhenTaken(effect func()) { b.effects = append(b.effects, effect) }

// Refusal returns why the rows must be read one by one, now that it is their turn, or "".
func (b *Batch) Refusal() record.Reason {
	for _, refusal := range b.requirements {
		if why := refusal(); why != "" {
			return why
		}
	}
	return ""
}

// Take runs the effects.
func (b *Batch) Take() {
	for _, effect := range b.effects {
		effect()
	}
}

// Release implements rows.Batch.
func (b *Batch) Release() { b.Rows.Release() }

// Edit replaces the values with what a function makes of their outlines; see Table.Edit. It reports false, and changes nothing, if they
// would no longer fit into columns.
func (d *Draft) Edit(edit func(*shred.Outline) ([]byte, bool)) bool {
	if d.Values == nil {
		return true
	}
	view := NewTable(d.Values, nil).Edit(d.Headers.Deletes, edit)
	if view != nil {
		d.Values = view.TakeOver(d.Values)
	}
	return view != nil
}

// Finish applies some steps and returns the batch, or releases the values and returns the reason.
func (d *Draft) Finish(steps []Step, b rows.Batching) (rows.Batch, record.Reason) {
	for _, step := range steps {
		if why := step(d); why != "" {
			d.Values.Release()
			return nil, why
		}
	}
	for i, row := range d.SampleRows {
		m := d.Samples[i].Messages[0]
		m.Key, m.Value = bytes.Clone(d.Keys.Text(row)), nil
		if !d.Headers.IsDelete(row) {
			m.Value = d.Values.Value(row)
		}
		d.Samples[i].Messages = []segments.Message{m}
	}
	if d.Values != nil && !b.SkipsJSON {
		d.Values.AddChecksum()
	}
	d.Rows = segments.NewBatchWith(len(d.Lines), d.Values, d.Keys, &d.Headers)
	if d.Rows.Bytes() > b.MostBytes {
		d.Release()
		return nil, record.LargeRows
	}
	return d.Batch, ""
}

// DropStep returns the step of a Dropper with the same arguments.
func DropStep(names []string, value Path, findings *Findings) Step {
	return func(d *Draft) record.Reason {
		if d.Values == nil {
			return ""
		}
		for _, name := range names {
			if p, _ := ParsePath(name); NewTable(d.Values, nil).hides(p) {
				return record.InsideOfList
			}
		}
		found := new(Findings)
		dropper := NewDropper(names, value, found)
		isDone := d.Edit(func(o *shred.Outline) ([]byte, bool) {
			json, err := dropper.Append(nil, o.JSON)
			return json, err == nil
		})
		if !isDone {
			return record.NoColumns
		}
		d.Require(func() record.Reason {
			if !findings.knowsDropped(found.dropped) {
				return record.NewFinding
			}
			return ""
		})
		return ""
	}
}
