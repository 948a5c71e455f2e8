package parquet

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/parquet-go/parquet-go"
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
	physical *physical
	summary  summary // of the closed chunks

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
	l := &leafWriter{LeafColumn: column, physical: physicals[column.Node.Type().Kind()]}
	l.beginChunk()
	return l
}

func (l *leafWriter) beginChunk() {
	l.state, l.chunk, l.dictionary = sampling, newChunk(l.LeafColumn), dictionary{}
	if l.physical.lacksDictionary {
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

	var v *values
	if a, hasDictionary := s.values.(*array.Dictionary); hasDictionary {
		texts, picked := valuesOf(a.Dictionary(), &e.loaded), e.indexesOf(a, isDense)
		if l.state == sampling && l.values.len() == 0 {
			l.state = indexed
		}
		if l.state == indexed {
			var fits bool
			l.indexes, fits = l.dictionary.indexAgain(l.indexes, a, texts, picked)
			if err := l.afterIndexing(e, levels, fits); fits || err != nil {
				return err
			}
		}
		v = e.pick(texts, picked)
	} else if v = valuesOf(s.values, &e.loaded); !isDense {
		v = e.pick(v, levels.present)
	}
	return l.addValues(e, levels, v, growth)
}

func (l *leafWriter) addValues(e *encoder, levels *levels, v *values, growth float64) error {
	if l.state == sampling && l.values.len() == 0 && isSample(v) {
		l.decide(e, v, growth)
	}
	if l.state == sampling && v.plainBytes(v.len()) > 2*sampleBytes { // a copy of long values would take much memory
		l.state = plain
	}
	if l.state == indexed {
		var fits bool
		l.indexes, fits = l.dictionary.index(l.indexes, v)
		if err := l.afterIndexing(e, levels, fits); fits || err != nil {
			return err
		}
	}
	if l.state == plain && isPage(v) {
		if err := l.writePending(e); err != nil {
			return err
		}
		return e.addPlainPages(l.chunk, levels, v)
	}

	l.levels.addAll(levels)
	l.values.addAll(v)
	if l.state == sampling && isSample(&l.values) {
		l.endSampling(e, growth)
	}
	if l.state == plain && isPage(&l.values) {
		return l.writePending(e)
	}
	return nil
}

func isSample(v *values) bool { return v.len() >= sampleValues || v.plainBytes(v.len()) >= sampleBytes }

// isPage reports whether values are enough for a page.
func isPage(v *values) bool { return v.len() >= pageValues/2 || v.plainBytes(v.len()) >= pageBytes/2 }

func (l *leafWriter) decide(e *encoder, sample *values, growth float64) {
	l.state = plain
	if sample.len() > 0 && e.needsDictionary(sample, growth) {
		l.state = indexed
	}
}

// endSampling decides by the pending values, and replaces them with their indexes if they get a dictionary.
func (l *leafWriter) endSampling(e *encoder, growth float64) {
	l.decide(e, &l.values, growth)
	if l.state == plain {
		return
	}
	var fits bool
	l.indexes, fits = l.dictionary.index(l.indexes, &l.values)
	if !fits {
		l.state = plain
		return
	}
	l.values.reset()
}

// afterIndexing adds the levels of values whose indexes were added. If these did not fit, it ends the state indexed instead.
func (l *leafWriter) afterIndexing(e *encoder, levels *levels, fits bool) error {
	if !fits {
		err := l.writePending(e)
		l.state = plain
		return err
	}
	l.levels.addAll(levels)
	if len(l.indexes) < pageValues/2 {
		return nil
	}
	return l.writePending(e)
}

// writePending makes pages of all that is in none yet.
func (l *leafWriter) writePending(e *encoder) (err error) {
	if l.state == indexed && l.dictionary.entries.len() > 0 {
		err = e.addIndexPages(l.chunk, &l.levels, l.indexes, &l.dictionary.entries)
	} else {
		err = e.addPlainPages(l.chunk, &l.levels, &l.values)
	}
	l.levels.reset()
	l.values.reset()
	l.indexes = l.indexes[:0]
	return err
}

// closeChunk returns the open chunk, which has rows, and begins the next one.
func (l *leafWriter) closeChunk() (*chunk, error) {
	e := encoders.Get().(*encoder)
	defer e.release()
	defer l.beginChunk()
	if l.state == sampling {
		l.endSampling(e, 1)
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
