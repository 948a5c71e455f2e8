package files

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/files/recount"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A backfill divides the ordinary plan of a listing. Only the process that plans it sees the whole folder:
//
//	Divide        this file        lists the folder, takes all decisions about it, and gives each split its part of them
//	ImportSplit   split.go         looks up the files of one split, and adds them
//	Join          splitnotes.go    checks that each split continues the earlier ones, and stores what the set knows as a whole

var _ interface {
	source.Splitter
	source.Joiner
} = Driver{}

// fileSplit is source.Split.What. It has paths as bytes, because they need not be UTF-8.
type fileSplit struct {
	Files   []plannedFile `json:"files"`
	Piece   *piece        `json:"piece,omitempty"`   // of the only one
	Earlier []plannedFile `json:"earlier,omitempty"` // the last files before them; see doubtMisfits
	Later   []plannedFile `json:"later,omitempty"`   // the file after them, if there is one; see isOutdated

	Width int `json:"width,omitzero"` // of the files before the backfill; see width.go

	// These are what other files have shown; see preview.go.
	Dropped   []string        `json:"dropped,omitempty"`
	KeyColumn string          `json:"key_column,omitempty"`
	Markers   mapping.Markers `json:"markers,omitempty"`

	// Covered is the Count and the Digest of the summary once the topic has this split and the earlier ones.
	Covered coverage `json:"covered"`

	Opening *opening `json:"opening,omitempty"` // only of the first split
}

// opening is what the plan has found out about the folder as a whole.
type opening struct {
	Doubts     []manifest.Doubt `json:"doubts,omitempty"`
	Summary    summary          `json:"summary"`
	PartlyRead partlyReadFiles  `json:"partly_read,omitempty"` // changes
}

type coverage struct {
	Count  int    `json:"count"`
	Digest string `json:"digest"`
}

// plannedFile is a file with the decisions of its step.
type plannedFile struct {
	ID    []byte `json:"id"`
	Name  []byte `json:"name,omitempty"` // unless it is the ID
	Depth int    `json:"depth,omitzero"`

	Size    int64  `json:"size"`
	Stamp   uint64 `json:"stamp,string"`
	Changed uint64 `json:"changed,string,omitzero"`

	Precedes   []byte          `json:"precedes,omitempty"` // the name of that file
	OrderDoubt *manifest.Doubt `json:"order_doubt,omitempty"`
	IsTouched  bool            `json:"touched,omitzero"`
	IsLeftOver bool            `json:"left_over,omitzero"`
}

func plannedOf(s *step) plannedFile {
	f := s.file
	p := plannedFile{ID: []byte(f.ID), Depth: f.Depth, Size: f.Size, Stamp: f.stamp, Changed: f.changed}
	p.IsTouched, p.IsLeftOver = s.IsTouched, s.IsLeftOver
	if f.Name != f.ID {
		p.Name = []byte(f.Name)
	}
	if s.precedes != nil {
		p.Precedes = []byte(s.precedes.Name)
	}
	if s.orderDoubt.Kind != "" {
		p.OrderDoubt = &s.orderDoubt
	}
	return p
}

// Divide implements source.Splitter.
func (d Driver) Divide(ctx context.Context, to *source.Import, tasks int) (source.Division, error) {
	switch {
	case to.Snapshot:
		return source.Division{}, source.Usagef("the files of a source with {snapshot} are compared with the topic, so they cannot be backfilled")
	case d.Log != nil || !countsLines(to.Format):
		return source.Division{}, source.Usagef("the records of a log depend on each other, so they cannot be backfilled")
	}
	t := &target{Import: to}
	listing, p, err := t.planBackfill(ctx)
	if err != nil {
		return source.Division{}, err
	}
	var adding []*File
	for i := range p.steps {
		if p.steps[i].action == addFile {
			adding = append(adding, p.steps[i].file)
		}
	}
	if len(adding) == 0 {
		return source.Division{}, nil
	}

	e := &execution{target: t, listing: listing, plan: p, overlap: newOverlapGuard(t, p)}
	e.progress = newProgress(t, listing, p, e.overlap)
	if err := e.open(ctx); err != nil {
		return source.Division{}, err
	}
	t.warnOfSimilar(p.similar)
	t.width = p.width.columns
	t.findMarkers(ctx, listing.Files)
	if err := t.findDropped(ctx, listing.Files); err != nil {
		return source.Division{}, err
	}

	v := &divider{target: t, listing: listing, plan: p}
	v.Rows = t.estimateRows(ctx, adding)
	err = v.divide(ctx, adding, tasks)
	return v.Division, err
}

// planBackfill returns the listing of the source, and its ordinary plan.
func (t *target) planBackfill(ctx context.Context) (Found, *plan, error) {
	listing, err := t.job().findFiles(ctx)
	if err == nil {
		err = t.refuseSnapshots(ctx)
	}
	if err != nil {
		return listing, nil, err
	}
	p, err := t.plan(ctx, listing)
	if err != nil {
		return listing, nil, err
	}
	for i := range p.steps {
		s := &p.steps[i]
		switch {
		case p.refusal != nil:
		case s.action == reloadFile, s.action == addFile && p.replacesOldParts:
			return listing, nil, fmt.Errorf("%w: %s is part of a new full load", source.ErrSplitChanged, s.file.Name)
		case s.action == addFile && s.file.stream != nil:
			return listing, nil, fmt.Errorf("%w: %s is a pipe", source.ErrSplitChanged, s.file.Name)
		}
	}
	return listing, p, p.refusal
}

// divider makes the splits of a plan.
type divider struct {
	*target
	listing Found
	plan    *plan
	source.Division
}

// fileBytes is the size of a file whose import takes as long as opening it.
const fileBytes = 16 << 10

// divide gives each split an even share of the files to add.
func (v *divider) divide(ctx context.Context, adding []*File, tasks int) error {
	var total int64
	for _, f := range adding {
		total += f.Size + fileBytes
	}
	share := float64(total) / float64(source.SplitCount(total, tasks))
	var before int64 // bytes of the files so far
	var group []int  // indexes of steps
	groupShare := 0
	for i := range v.plan.steps {
		s := &v.plan.steps[i]
		if s.action != addFile {
			continue
		}
		f := s.file
		own := int(float64(before+(f.Size+fileBytes)/2) / share) // the share that has its middle
		before += f.Size + fileBytes
		var pieces []piece
		if n := int(math.Round(float64(f.Size) / share)); n > 1 && !s.isBegun() {
			var err error
			if pieces, err = v.piecesOf(ctx, f, n); err != nil {
				return err
			}
		}
		if pieces == nil && f.Size > 4*source.SplitBytes {
			v.warnAbout(f, "one task must import all of a large file. Only Parquet with several row groups, and uncompressed CSV and JSON lines "+
				"can be divided, unless the topic has begun them", "size", humanize.IBytes(uint64(f.Size)))
		}
		if len(group) > 0 && (own != groupShare || pieces != nil) {
			v.addSplit(group, nil)
			group = nil
		}
		if pieces == nil {
			group, groupShare = append(group, i), own
		}
		for _, p := range pieces {
			v.addSplit([]int{i}, &p)
		}
	}
	if len(group) > 0 {
		v.addSplit(group, nil)
	}
	return nil
}

// addSplit adds the split of the steps with some indexes, or of a piece of one.
func (v *divider) addSplit(indexes []int, p *piece) {
	steps, findings := v.plan.steps, v.Saved.Findings()
	split := source.Split{Ledgers: int64(len(indexes)), BeginsInput: p == nil || p.IsFirst}
	what := fileSplit{Piece: p, Width: v.plan.width.columns, KeyColumn: findings.KeyColumn(), Markers: findings.Markers()}
	_, what.Dropped = findings.Known()
	if len(v.Splits) == 0 {
		what.Opening = &opening{Doubts: v.plan.doubts, Summary: v.plan.summary, PartlyRead: v.plan.partlyRead.changes}
	}
	for _, i := range indexes {
		what.Files = append(what.Files, plannedOf(&steps[i]))
		split.Bytes += steps[i].file.Size
	}
	first, end := indexes[0], indexes[len(indexes)-1]+1
	if split.BeginsInput {
		for i := max(0, first-earlierFiles); i < first; i++ {
			what.Earlier = append(what.Earlier, plannedOf(&steps[i]))
		}
	} else {
		split.Continues, split.HeadLines = v.plan.set.cursor(steps[first].id), p.HeadLines
	}
	if p != nil {
		split.Bytes = p.bytes
	} else if end < len(steps) {
		what.Later = []plannedFile{plannedOf(&steps[end])}
	}

	what.Covered.Count = first
	if p == nil || p.IsLast {
		for what.Covered.Count = end; what.Covered.Count < len(steps) && steps[what.Covered.Count].isUpToDate; {
			what.Covered.Count++
		}
	}
	what.Covered.Digest = v.listing.digest(what.Covered.Count)

	if steps[first].file.store != nil {
		const firstReads = 32 // of the objects of a split, which begin small
		readBytes := int64(maxReadBytes)
		if steps[first].file.format() == format.Parquet { // each column has reads of its own
			readBytes /= 4
		}
		v.Reads += int64(len(indexes)+len(what.Earlier)) + min(firstReads, split.Bytes/firstReadBytes) + split.Bytes/readBytes
	}
	split.What, _ = json.Marshal(what, anyText) // which has only texts, numbers and bytes
	v.Splits = append(v.Splits, split)
}

// estimateRows returns about how many rows some files have, from a few of them.
func (t *target) estimateRows(ctx context.Context, files []*File) int64 {
	const sampledFiles = 3
	var rows, sampled, total float64
	for _, f := range files {
		total += float64(f.Size)
	}
	files = slices.DeleteFunc(slices.Clone(files), func(f *File) bool { return f.Size == 0 })
	for _, f := range pickEvenly(files, sampledFiles) {
		if perByte := t.rowsPerByte(ctx, f); perByte > 0 {
			rows += perByte * float64(f.Size)
			sampled += float64(f.Size)
		}
	}
	if sampled == 0 {
		return 0
	}
	return int64(rows / sampled * total)
}

// rowsPerByte returns 0 if the beginning of a file does not tell. Its task reports any error.
func (t *target) rowsPerByte(ctx context.Context, f *File) float64 {
	in, s, err := fileProbe{ctx, t}.open(f)
	if err != nil {
		return 0
	}
	defer in.Close()
	if file, isSeekable := in.(Seekable); isSeekable && s.Format.Name == format.Parquet {
		return float64(recount.Parquet(file, file.Size())) / float64(f.Size)
	}
	size, rows := min(f.Size, firstReadBytes), -1
	_ = preview(io.LimitReader(in, size), s.Format, new(mapping.Findings), func() bool {
		rows++
		return false
	})
	return float64(max(rows, 0)) / float64(size)
}
