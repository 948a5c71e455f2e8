package files

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/source"
)

// splits is the backlog of a source as a backfill sees it. Each process makes the ordinary plan of its own listing, and a split
// names some neighbouring steps of that plan by the IDs of their files.
type splits struct {
	listing Found
	plan    *plan
	indexes map[string]int // of the files to add, by their IDs
}

// fileSplit is source.Split.What.
type fileSplit struct {
	Files [][]byte `json:"files"`           // their IDs, which need not be UTF-8
	Piece *piece   `json:"piece,omitempty"` // of the only one
}

// OpenSplits implements source.Splitter.
func (d Driver) OpenSplits(ctx context.Context, to *source.Import) (source.Splits, error) {
	switch {
	case to.Snapshot:
		return nil, source.Usagef("the files of a source with {snapshot} are compared with the topic, so they cannot be backfilled")
	case d.Log != nil || !countsLines(to.Format):
		return nil, source.Usagef("the records of a log depend on each other, so they cannot be backfilled")
	}
	t := &target{Import: to}
	listing, err := t.job().findFiles(ctx)
	if err != nil {
		return nil, err
	}
	if err := t.refuseSnapshots(ctx); err != nil {
		return nil, err
	}
	p, err := t.plan(ctx, listing)
	if err != nil {
		return nil, err
	}
	if p.refusal != nil {
		return nil, p.refusal
	}
	s := &splits{listing: listing, plan: p, indexes: make(map[string]int)}
	for i := range p.steps {
		switch step := &p.steps[i]; {
		case step.move != nil, step.action == reloadFile, step.action == addFile && step.file.stream != nil:
			return nil, fmt.Errorf("%w: %s is a pipe, was moved, or is part of a new full load", source.ErrSplitChanged, step.file.Name)
		case step.action == addFile:
			s.indexes[step.file.ID] = i
		}
	}
	return s, nil
}

// fileBytes is the size of a file whose import takes as long as opening it.
const fileBytes = 16 << 10

// Divide implements source.Splits.
func (s *splits) Divide(ctx context.Context, to *source.Import, tasks int) (list []source.Split, _ error) {
	var steps []*step
	var total int64
	for i := range s.plan.steps {
		if step := &s.plan.steps[i]; step.action == addFile {
			steps = append(steps, step)
			total += step.file.Size + fileBytes
		}
	}
	share := float64(total) / float64(source.SplitCount(total, tasks))
	t := &target{Import: to, width: s.plan.width.columns}
	var before int64 // bytes of the files so far
	var group []*File
	groupShare := 0
	for _, step := range steps {
		f := step.file
		own := int(float64(before+(f.Size+fileBytes)/2) / share) // the share that has its middle
		before += f.Size + fileBytes
		var pieces []piece
		if n := int(math.Round(float64(f.Size) / share)); n > 1 && !step.isBegun() {
			var err error
			if pieces, err = t.divide(ctx, f, n); err != nil {
				return nil, err
			}
		}
		if len(group) > 0 && (own != groupShare || pieces != nil) {
			list, group = append(list, splitOf(group, nil)), nil
		}
		if pieces == nil {
			group, groupShare = append(group, f), own
		}
		for _, p := range pieces {
			split := splitOf([]*File{f}, &p)
			if !p.IsFirst {
				split.Continues, split.HeadLines = s.plan.set.cursor(step.id), p.HeadLines
			}
			list = append(list, split)
		}
	}
	if len(group) > 0 {
		list = append(list, splitOf(group, nil))
	}
	return list, nil
}

// splitOf returns the split of some files, or of a piece of one.
func splitOf(files []*File, p *piece) source.Split {
	split, what := source.Split{Ledgers: int64(len(files))}, fileSplit{Piece: p}
	for _, f := range files {
		what.Files = append(what.Files, []byte(f.ID))
		split.Bytes += f.Size
	}
	if p != nil {
		split.Bytes = p.bytes
	}
	split.What, _ = json.Marshal(what) // which has only numbers and bytes
	return split
}

// Import implements source.Splits.
func (s *splits) Import(ctx context.Context, to *source.Import, split source.Split) error {
	var what fileSplit
	if err := json.Unmarshal(split.What, &what); err != nil {
		return err
	}
	p, listing := *s.plan, Found{isSet: true, Folder: s.listing.Folder}
	p.steps = nil
	for _, id := range what.Files {
		i, isListed := s.indexes[string(id)]
		if !isListed {
			return fmt.Errorf("%w: %s is gone", source.ErrSplitChanged, id)
		}
		p.steps = append(p.steps, s.plan.steps[i])
		listing.Files = append(listing.Files, s.plan.steps[i].file)
	}
	if what.Piece != nil {
		part := *p.steps[0].file
		if part.Size != what.Piece.Size || part.stamp != what.Piece.Stamp {
			return fmt.Errorf("%w: %s was written", source.ErrSplitChanged, part.Name)
		}
		part.piece = what.Piece
		p.steps[0].file = &part
	}
	t := &target{Import: to}
	guesses := &guessLog{Logger: to.Env.Log}
	if what.Piece != nil && !what.Piece.IsOfGroups {
		to.Env.Log = guesses
		if what.Piece.HeadLines > 0 || to.Format.Name == format.CSV || listing.Files[0].format() == format.CSV {
			to.StopAtRejects() // what a row of CSV may look like depends on the first rows of its file
		}
	}
	e := &execution{target: t, listing: listing, plan: &p, whole: s.listing.Files, overlap: newOverlapGuard(t, &p)}
	e.progress = newProgress(t, listing, &p, e.overlap)
	staged, err := t.Topic.Latest(ctx)
	if err != nil {
		return err
	}
	e.overlap.seen = staged.Last
	t.ExpectBytes(split.Bytes)
	reading, done := t.Stoppable(ctx)
	if err = e.prepare(reading, ctx); err == nil {
		err = e.addAll(reading, ctx)
	}
	err = done(err)
	if what.Piece != nil && (t.Result.Waits || errors.Is(err, ingest.ErrBadInput)) {
		// The piece may begin or end within a row. If not, the ordinary import names the right line.
		return needsWholeFile(what.Piece.name(listing.Files[0].Name) + " has a bad row, or was divided within quotes")
	}
	if guess := guesses.first.Load(); guess != nil && err == nil {
		return needsWholeFile(what.Piece.name(listing.Files[0].Name) + " needs a guess that only the whole file allows: " + *guess)
	}
	return err
}

// needsWholeFile is the reason why a piece cannot be read by itself.
type needsWholeFile string

func (e needsWholeFile) Error() string { return string(e) }
func (e needsWholeFile) Unwrap() error { return appender.ErrNeedsEarlier }

// guessLog keeps the first warning of a piece. The reader warns of each guess that it makes from the rows, such as their encoding or a total.
type guessLog struct {
	source.Logger
	first atomic.Pointer[string]
}

func (l *guessLog) Warn(message string, _ ...any) { l.first.CompareAndSwap(nil, &message) }
