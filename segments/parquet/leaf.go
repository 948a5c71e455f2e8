package parquet

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// leafWriter makes the chunks of a column of the file: one of the table, or a part of a nested one. It turns values into pages as
// they come, so it holds little more than one page that is not compressed.
//
// A chunk passes through some of these states, in this order:
//
//	sampling   its first values wait until there are enough to see whether they repeat
//	indexed    values go into the dictionary, and pages have their indexes
//	plain      pages have the values; also after the dictionary has become full, as with the writers of Spark and Arrow
type leafWriter struct {
	parquet.LeafColumn
	codec   format.CompressionCodec
	summary summary // of the closed chunks

	// isKeyCopy says that the leaf has had the texts of the first one so far. That is the key, which mostly is a field of the value, too.
	isKeyCopy bool

	// Of the open chunk.
	state      chunkState
	chunk      *chunk
	dictionary dictionary

	// What is in no page yet. There are either values or indexes.
	levels  levels
	values  values
	indexes []int32
}

type chunkState int

const (
	sampling chunkState = iota
	indexed
	plain
)

func newLeafWriter(column parquet.LeafColumn) *leafWriter {
	l := &leafWriter{LeafColumn: column, codec: format.Zstd}
	l.beginChunk()
	return l
}

func (l *leafWriter) beginChunk() {
	l.state, l.chunk, l.dictionary = sampling, newChunk(l.LeafColumn, l.codec), dictionary{}
	if l.chunk.physical.lacksDictionary {
		l.state = plain
	}
}

// add adds what a batch has of the leaf. The chunk will have about growth times the rows that it has with this batch.
func (l *leafWriter) add(s source, growth float64) error {
	e := encoders.Get().(*encoder)
	defer e.release()
	levels := &e.levels
	isDense := s.levelsTo(levels, l.MaxRepetitionLevel > 0)
	if !isDense && len(levels.present) == 0 {
		l.levels.addAll(levels)
		return nil
	}

	if a, hasDictionary := s.values.(*array.Dictionary); hasDictionary {
		return l.addEntries(e, a, e.indexesOf(a, isDense), growth)
	}
	v := valuesOf(s.values, &e.loaded)
	if !isDense {
		v = e.pick(v, levels.present)
	}
	return l.addValues(e, v, growth)
}

// addEntries is addValues for some entries of a dictionary array.
func (l *leafWriter) addEntries(e *encoder, a *array.Dictionary, picked []int32, growth float64) error {
	texts := valuesOf(a.Dictionary(), &e.loaded)
	if l.state == sampling {
		l.state = indexed
	}
	if l.state == indexed && l.values.len() > 0 {
		if err := l.writePending(e); err != nil {
			return err
		}
	}
	fits := false
	if l.state == indexed {
		l.indexes, fits = l.dictionary.indexAgain(l.indexes, a, texts, picked)
	}
	if !fits {
		return l.addValues(e, e.pick(texts, picked), growth)
	}
	l.levels.addAll(&e.levels)
	if len(l.indexes) < pageValues/2 {
		return nil
	}
	return l.writePending(e)
}

// addValues adds the rows that have the levels of the encoder.
func (l *leafWriter) addValues(e *encoder, v *values, growth float64) error {
	if l.state == sampling && isSample(v) {
		l.decide(e, v, growth)
	}
	needsNoCopy := l.state != sampling && isPage(v)
	if len(l.indexes) > 0 || (needsNoCopy && l.values.len() > 0) {
		if err := l.writePending(e); err != nil {
			return err
		}
	}
	l.levels.addAll(&e.levels)
	if needsNoCopy {
		return l.writePages(e, v)
	}

	l.values.addAll(v)
	if l.state == sampling && isSample(&l.values) {
		l.decide(e, &l.values, growth)
	}
	if l.state == sampling || !isPage(&l.values) {
		return nil
	}
	return l.writePending(e)
}

func isSample(v *values) bool { return v.len() >= sampleValues || v.plainBytes(v.len()) >= sampleBytes }

// isPage reports whether values are enough for a page.
func isPage(v *values) bool { return v.len() >= pageValues/2 || v.plainBytes(v.len()) >= pageBytes/2 }

// decide ends the state sampling.
func (l *leafWriter) decide(e *encoder, sample *values, growth float64) {
	l.state = plain
	if sample.len() > 0 && e.needsDictionary(sample, l.chunk.physical, growth) {
		l.state = indexed
	}
}

// writePending makes pages of all that is in none yet.
func (l *leafWriter) writePending(e *encoder) error {
	defer l.values.reset()
	if len(l.indexes) == 0 {
		return l.writePages(e, &l.values)
	}
	err := e.addIndexPages(l.chunk, &l.levels, l.indexes, &l.dictionary.entries)
	l.levels.reset()
	l.indexes = l.indexes[:0]
	return err
}

// writePages makes pages of the pending levels, which have some values. These are looked up only here, so that a dictionary is used
// many times while it is in the cache.
func (l *leafWriter) writePages(e *encoder, v *values) error {
	defer l.levels.reset()
	if l.state == indexed {
		var fits bool
		e.found, fits = l.dictionary.index(e.found[:0], v)
		if fits {
			return e.addIndexPages(l.chunk, &l.levels, e.found, &l.dictionary.entries)
		}
		l.state = plain
	}
	return e.addPlainPages(l.chunk, &l.levels, v)
}

// closeChunk returns the open chunk, which has rows, and begins the next one.
func (l *leafWriter) closeChunk() (*chunk, error) {
	e := encoders.Get().(*encoder)
	defer e.release()
	defer l.beginChunk()
	if l.state == sampling {
		l.decide(e, &l.values, 1)
	}
	if err := l.writePending(e); err != nil {
		return nil, err
	}
	return l.chunk, e.finish(l.chunk, &l.dictionary.entries)
}

// pick returns a copy of some values, which is valid until the next call.
func (e *encoder) pick(from *values, picked []int32) *values {
	e.picked.reset()
	e.picked.addPicked(from, picked)
	return &e.picked
}

// indexesOf returns the indexes of the rows that e.levels has as present. They have 32 bits.
func (e *encoder) indexesOf(a *array.Dictionary, isDense bool) []int32 {
	all := a.Indices().(*array.Int32).Int32Values()
	if isDense {
		return all
	}
	e.indexes = slices.Grow(e.indexes[:0], len(e.levels.present))
	for _, row := range e.levels.present {
		e.indexes = append(e.indexes, all[row])
	}
	return e.indexes
}
