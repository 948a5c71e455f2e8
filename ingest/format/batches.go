package format

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
)

// A Reader is a stack of layers, each of which changes the records of the one below. Batches pass the same stack: the innermost layer
// makes a draft of a whole chunk, and each other one has a step that does to its columns what Next does to one record.
//
//	Next        rows -> decimalCommas.Next -> dropping.Next -> one record
//	PeekBatch   draft -> decimalCommas.step -> dropping.step -> one batch     (on any goroutine)
//
// A step gives up at a row that has an error or that would teach its layer something, and Next returns the rows of that chunk.

// batchSource is the layer that makes drafts.
type batchSource interface {
	// isAtBatch reports whether a batch can begin with the next record. It is called before each.
	isAtBatch() bool

	// peekBatch returns the next records after the steps, or why they must be read one by one. plan seldom changes.
	peekBatch(plan *batchPlan) (*mapping.Batch, record.Reason)

	// takeBatch passes over the batch that peekBatch has just returned.
	takeBatch(*mapping.Batch)
}

// batchLayer is a layer that batches can pass. Any other layer makes a Reader return all records one by one.
type batchLayer interface {
	// step returns what the layer does to the columns of a draft, or nil.
	step() mapping.Step

	// describe sets what the records of a batch have in common, when it is their turn.
	describe(*record.ColumnBatch)
}

// learningLayer is a batchLayer whose step holds only for what the layer knew when it made the step.
type learningLayer interface {
	hasLearned() bool
}

// batchPlan says how the drafts of an input become batches.
type batchPlan struct {
	rows.Batching
	sum   record.SumKind
	steps []mapping.Step
}

// batches is the part of a Reader that returns batches.
type batches struct {
	source  batchSource   // nil if the input has none
	refusal record.Reason // for that
	layers  []batchLayer

	batching rows.Batching
	plan     *batchPlan // nil before the first batch
	peeked   *mapping.Batch
}

// addLayer puts a layer over the format of the reader, which it must have as its input.
func (r *Reader) addLayer(layer format) {
	r.format = layer
	if l, ok := layer.(batchLayer); ok {
		r.batches.layers = append(r.batches.layers, l)
	} else if r.batches.source != nil {
		r.batches.source, r.batches.refusal = nil, record.NoBatches
	}
}

// CheapestSum returns the kind of checksum that costs least for the batches of the input. Like PeekBatch, it is for the packages of
// this module.
func (r *Reader) CheapestSum() record.SumKind { return r.cheapestSum }

// cheapestSum is Reader.CheapestSum for the rows of a file with paths.
func (s *Settings) cheapestSum() record.SumKind {
	rules := s.rules()
	switch {
	case s.Name == NDJSON, len(rules.Value) > 0:
		return record.SumOfValues
	case rules.EventTime != nil:
		return record.SumOfTimedMembers
	}
	return record.SumOfMembers
}

// PeekBatch returns the next records as one batch, or nil if the next one has to be read by Next. The batch stays the reader's
// until TakeBatch. Otherwise Next returns its first record. Like Settings.Batching, it is for the packages of this module.
// The kind of its digests is the same in each call.
func (r *Reader) PeekBatch(kind record.SumKind) *record.ColumnBatch {
	b, _ := r.OfferBatch(kind)
	return b
}

// OfferBatch is PeekBatch with the reason for a nil. It is for the packages of this module.
func (r *Reader) OfferBatch(kind record.SumKind) (*record.ColumnBatch, record.Reason) {
	b := &r.batches
	if b.source == nil {
		return nil, b.refusal
	}
	if !b.source.isAtBatch() || r.in.interrupted() != nil {
		return nil, ""
	}
	peeked, why := b.source.peekBatch(b.currentPlan(kind))
	if peeked != nil {
		why = peeked.Refusal()
	}
	if peeked == nil || why != "" {
		return nil, why
	}
	for _, layer := range b.layers {
		layer.describe(&peeked.ColumnBatch)
	}
	b.peeked = peeked
	return &peeked.ColumnBatch, ""
}

func (b *batches) currentPlan(kind record.SumKind) *batchPlan {
	hasLearned := func(layer batchLayer) bool {
		l, ok := layer.(learningLayer)
		return ok && l.hasLearned()
	}
	if b.plan != nil && !slices.ContainsFunc(b.layers, hasLearned) {
		return b.plan
	}
	b.plan = &batchPlan{Batching: b.batching, sum: kind}
	for _, layer := range b.layers {
		if step := layer.step(); step != nil {
			b.plan.steps = append(b.plan.steps, step)
		}
	}
	return b.plan
}

// TakeBatch passes over the batch that PeekBatch has just returned, whose Rows become the caller's.
func (r *Reader) TakeBatch() {
	b := &r.batches
	b.source.takeBatch(b.peeked)
	b.peeked.Take()
	b.peeked = nil
}
