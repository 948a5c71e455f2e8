package files

import (
	"context"
	"encoding/json/v2"
	"fmt"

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
	Files [][]byte `json:"files"` // their IDs, which need not be UTF-8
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

// Divide implements source.Splits.
func (s *splits) Divide(_ context.Context, _ *source.Import, tasks int) (list []source.Split, _ error) {
	const fileBytes = 16 << 10 // whose import takes as long as opening a file
	var files []*File
	var total int64
	for i := range s.plan.steps {
		if step := &s.plan.steps[i]; step.action == addFile {
			files = append(files, step.file)
			total += step.file.Size + fileBytes
		}
	}
	count := source.SplitCount(total, tasks)
	share := float64(total) / float64(count)
	var next source.Split
	var what fileSplit
	var before int64 // bytes of the files so far
	for i, f := range files {
		what.Files = append(what.Files, []byte(f.ID))
		next.Bytes += f.Size
		// A file belongs to the share that has its middle.
		own := int(float64(before+(f.Size+fileBytes)/2) / share)
		before += f.Size + fileBytes
		if i+1 < len(files) && int(float64(before+(files[i+1].Size+fileBytes)/2)/share) == own {
			continue
		}
		var err error
		if next.What, err = json.Marshal(what); err != nil {
			return nil, err
		}
		next.Ledgers = int64(len(what.Files))
		list = append(list, next)
		next, what = source.Split{}, fileSplit{}
	}
	return list, nil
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
	t := &target{Import: to}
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
	return done(err)
}
