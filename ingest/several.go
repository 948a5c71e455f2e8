package ingest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/change"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Input is one of several inputs.
type Input struct {
	// Open returns the input from its beginning, and how it is read. The run closes it.
	Open func() (io.ReadCloser, Settings, error)

	// IsSmall says that it costs little to open the input several times.
	IsSmall bool

	// Closing is for the jobs of this module, and counts only for the last input. It gets the results that RunAll is about to return,
	// and returns sources for the last commit. That may leave them out. Other programs leave it nil.
	Closing func(ctx context.Context, results []Result) []manifest.Source
}

// RunAll adds inputs one after the other, with the messages, positions and errors that a Run of each
// gives. But small inputs share segments and commits. It returns the result of each input that it began:
// after an error the last one is that of the input that failed.
func RunAll(ctx context.Context, t *manifest.Topic, inputs []Input) (results []Result, err error) {
	var s cursor.Search
	defer s.Close()
	for most := len(inputs); len(results) < len(inputs); {
		rest := inputs[len(results):]
		n := 0
		for n < min(most, len(rest)) && rest[n].IsSmall {
			n++
		}
		closing := func(ctx context.Context, some []Result) []manifest.Source {
			if last := inputs[len(inputs)-1]; last.Closing != nil && len(some) == len(rest) {
				return last.Closing(ctx, slices.Concat(results, some))
			}
			return nil
		}
		var some []Result
		if n > 1 {
			some, most, err = runTogether(ctx, t, rest[:n], &s, closing)
		} else {
			some = make([]Result, 1)
			some[0], err = runAlone(ctx, t, rest[0], &s, closing)
		}
		if results = append(results, some...); err != nil {
			return results, err
		}
		if len(some) > 0 {
			most = len(inputs)
		}
	}
	return results, nil
}

// closingFunc is Input.Closing for the results of the inputs of one commit.
type closingFunc func(context.Context, []Result) []manifest.Source

func runAlone(ctx context.Context, t *manifest.Topic, input Input, search *cursor.Search, closing closingFunc) (Result, error) {
	in, s, err := input.open()
	if err != nil {
		return Result{}, err
	}
	defer in.Close()
	return run(ctx, t, s, s.Format.Unit(), search, batchOpener(ctx, in, s.withinMemoryOf(t)), closing)
}

// open opens an input whose settings are valid.
func (i Input) open() (io.ReadCloser, Settings, error) {
	in, s, err := i.Open()
	if err != nil {
		return nil, s, err
	}
	if err := s.Validate(); err != nil {
		return nil, s, errors.Join(fmt.Errorf("settings of ingest: %w", err), in.Close())
	}
	return in, s, nil
}

// maxSharedBytes is the most that an input which shares a commit may decompress to. The inputs before it wait for
// that commit. If each run's time ended within a long input, they would never be added.
const maxSharedBytes = 16 << 20

func aloneIfLarge(decompressed int64) error {
	if decompressed > maxSharedBytes {
		return appender.ErrNeedsOwnCommit
	}
	return nil
}

// runTogether adds the first of some inputs in one commit. Rows cannot be taken out of a segment. So if an
// input fails, or another ingest is faster, it adds nothing, and says how many inputs to try next.
func runTogether(ctx context.Context, t *manifest.Topic, inputs []Input, search *cursor.Search, closing closingFunc) (results []Result, next int, err error) {
	batch, err := appender.NewBatch(ctx, t, change.NewStage(nil, 0))
	if err != nil {
		return []Result{{}}, 0, err
	}
	sources := make(map[string]bool)
	for i := 0; i < len(inputs) && !batch.IsHalfFull(); i++ {
		result, err := addToBatch(ctx, batch, inputs[i], sources, search)
		if err != nil {
			return nil, i, nil // the error comes again when the input is alone
		}
		results = append(results, result)
	}
	batch.Closing = func(ctx context.Context, _ appender.Result) []manifest.Source { return closing(ctx, results) }
	all, err := batch.Commit(ctx)
	switch {
	case appender.IsConflict(err):
		return nil, len(results) / 2, nil
	case err != nil:
		advice := ErrDoubles
		if !sources[""] {
			advice = errors.New("running the input again as the same source settles it")
		}
		return []Result{{}}, 0, fmt.Errorf("commit %d inputs together: %w", len(results), withAdvice(err, advice))
	}
	for i := range results {
		results[i].Version = all.Version
	}
	results[len(results)-1].Ahead = all.Ahead
	return results, 0, nil
}

// addToBatch adds one more input to a batch, in a ledger of its own. sources has those of the inputs before it.
func addToBatch(ctx context.Context, batch *appender.Batch, next Input, sources map[string]bool, search *cursor.Search) (Result, error) {
	in, s, err := next.open()
	if err != nil {
		return Result{}, err
	}
	defer in.Close()
	unit := s.Format.Unit()
	if s.Source != "" && sources[s.Source] || unit == format.Offsets || unit == format.Entries {
		return Result{}, appender.ErrNeedsOwnCommit
	}
	sources[s.Source] = true
	s.Reject, s.Format.Interrupt = nil, orInterrupt(s.Format.Interrupt, aloneIfLarge)
	stream := s.stream(unit, search, batchOpener(ctx, in, s))
	defer stream.Close()
	batch.EndLedger()
	added, err := batch.Add(ctx, stream, s.options(unit, stream))
	return resultOf(added, stream, err), err
}
