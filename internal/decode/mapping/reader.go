package mapping

import (
	"fmt"
	"io"

	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
)

// Reader returns the results of a file's rows in order, and decides what depends on earlier rows.
type Reader struct {
	*rows.Pipeline[Result]
	rules *Rules
	warn  func(string)
	doubt func(reason string)

	notes      int
	conditions ConditionCheck
	times      timeline
	batches    *batchDecoder // nil before the first PeekBatch
}

const shownNotes = 10

// NewReader reads a file as rows.NewPipeline does.
func NewReader(file rows.File, rules Rules, ahead int, warn, doubt func(string)) *Reader {
	rules.Key = sorted(rules.Key)
	return &Reader{rules: &rules, warn: warn, doubt: doubt, times: newTimeline(&rules), Pipeline: rows.NewPipeline(file, ahead, func() rows.Decoder[Result] {
		return &mapper{Rules: &rules, times: eventtime.Parser{Format: rules.TimeFormat}}
	})}
}

// Next returns the next result, or an error of rows.File. The result and its bytes are valid until the next call.
func (r *Reader) Next() (*Result, error) {
	for {
		result, err := r.Pipeline.Next()
		if err != nil {
			if err == io.EOF {
				r.conditions.Report(r.rules, r.warn, r.doubt)
			}
			return nil, err
		}
		if result.note != "" {
			if r.notes++; r.notes <= shownNotes {
				r.warn(fmt.Sprintf("line %d: %s", result.Place, result.note))
			}
		}
		if result.JSON != nil || result.Err != nil {
			if len(r.rules.DeleteWhen) > 0 {
				r.conditions.See(result)
			}
			if r.rules.EventTime != nil {
				r.times.decide(result)
			}
			return result, nil
		}
	}
}
