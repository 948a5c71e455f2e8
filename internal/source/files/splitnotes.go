package files

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"maps"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// splitNotes is what the import of a split has found that concerns other splits, or the set as a whole.
type splitNotes struct {
	// Encoding is the one that was guessed for a piece, or "". IsContinued says that the piece is not the first of its file.
	Encoding    string `json:"encoding,omitempty"`
	IsContinued bool   `json:"continued,omitzero"`

	// LeastWidth and Width are the fewest and the most columns of its files without a header, or 0; see width.go.
	LeastWidth int `json:"least_width,omitzero"`
	Width      int `json:"width,omitzero"`

	Headings     []notedHeading `json:"headings,omitempty"` // see newHeadings
	TableColumns []string       `json:"table_columns,omitempty"`

	PartlyRead partlyReadFiles `json:"partly_read,omitempty"` // changes

	// Unfinished has the file of a piece that is not its last. That file is partly read if the backfill ends behind this split.
	Unfinished partlyReadFiles `json:"unfinished,omitempty"`

	// These are for the summary. Covered is nil if a file differs from the listing of the plan, or was not read to its end.
	Summary *summary  `json:"summary,omitempty"` // before the backfill; only of the first split
	Covered *coverage `json:"covered,omitempty"`
	Mark    []byte    `json:"mark,omitempty"`
	Written time.Time `json:"written,omitzero"`
}

// notedHeading has the fields of a heading that noteLostColumns needs.
type notedHeading struct {
	Name      string   `json:"name"`
	Columns   []string `json:"columns,omitempty"`
	Constants []string `json:"constants,omitempty"` // their names
	IsSparse  bool     `json:"sparse,omitzero"`
	Missing   []string `json:"missing,omitempty"`
	IsProof   bool     `json:"proof,omitzero"`
}

func (n notedHeading) heading() heading {
	h := heading{name: n.Name, columns: n.Columns, isSparse: n.IsSparse, missing: n.Missing, isProof: n.IsProof}
	for _, name := range n.Constants {
		h.constants = append(h.constants, format.Constant{Name: name})
	}
	return h
}

// notes returns those of a split that has been imported.
func (e *execution) notes(what *fileSplit) splitNotes {
	p := e.progress
	n := splitNotes{
		LeastWidth: e.leastWidth, Width: e.width, TableColumns: e.headings.before,
		PartlyRead: make(partlyReadFiles), Covered: &what.Covered, Written: p.summary.Written,
	}
	if what.Piece != nil {
		n.Encoding, n.IsContinued = mapping.GuessedEncoding(e.Saved.Findings()), !what.Piece.IsFirst
	}
	for _, h := range e.headings.list {
		noted := notedHeading{Name: h.name, Columns: h.columns, IsSparse: h.isSparse, Missing: h.missing, IsProof: h.isProof}
		for _, c := range h.constants {
			noted.Constants = append(noted.Constants, c.Name)
		}
		n.Headings = append(n.Headings, noted)
	}
	if what.Opening != nil {
		n.Summary = &what.Opening.Summary
		maps.Copy(n.PartlyRead, what.Opening.PartlyRead)
	}
	maps.Copy(n.PartlyRead, p.partly.changes)
	if len(p.added) > 0 {
		n.Mark = []byte(ordered(p.added)[len(p.added)-1].ID)
	}
	endsWithinFile := what.Piece != nil && !what.Piece.IsLast
	if endsWithinFile {
		n.Unfinished = partlyReadFiles{p.records[0].id: {Size: what.Files[0].Size}}
	}
	for i, planned := range what.Files {
		f := e.listing.Files[i]
		isAsListed := f.Size == planned.Size && f.stamp == planned.Stamp && f.changed == planned.Changed
		if !isAsListed || !(p.records[i].isUpToDate || endsWithinFile) {
			n.Covered = nil
		}
	}
	return n
}

// BeginJoin implements source.Joiner.
func (Driver) BeginJoin() source.Join { return &join{partlyRead: make(partlyReadFiles)} }

// join is the sum of the notes of some splits.
type join struct {
	encoding   string // of the last file, if it is divided
	width      int
	headings   newHeadings
	partlyRead partlyReadFiles
	unfinished partlyReadFiles // of the last split

	summary summary
	marks   []string
	hasGap  bool // a split is not covered, so the summary cannot cover later ones
}

// Add implements source.Join.
func (j *join) Add(notes jsontext.Value) (cut string, _ error) {
	var n splitNotes
	if err := json.Unmarshal(notes, &n, anyText); err != nil {
		return "", err
	}
	switch {
	case n.IsContinued && j.encoding != "" && n.Encoding != "" && n.Encoding != j.encoding:
		return "its text seems to have another encoding than the earlier part of its file; the option encoding decides", nil
	case n.LeastWidth > 0 && n.LeastWidth < j.width:
		return "it has a file with fewer columns than an earlier one", nil
	}

	if !n.IsContinued {
		j.encoding = ""
	}
	j.encoding, j.width = cmp.Or(j.encoding, n.Encoding), max(j.width, n.Width)
	for _, h := range n.Headings {
		j.headings.add(heading{columns: n.TableColumns}, h.heading())
	}
	maps.Copy(j.partlyRead, n.PartlyRead)
	j.unfinished = n.Unfinished
	if n.Summary != nil {
		j.summary = *n.Summary
	}
	j.hasGap = j.hasGap || n.Covered == nil
	if !j.hasGap {
		j.summary.Count, j.summary.Digest = n.Covered.Count, n.Covered.Digest
	}
	if n.Mark != nil {
		j.marks = append(j.marks, string(n.Mark))
	}
	if n.Written.After(j.summary.Written) {
		j.summary.Written = n.Written
	}
	return "", nil
}

// Finish implements source.Join.
func (j *join) Finish(ctx context.Context, to *source.Import) error {
	t := &target{Import: to, headings: j.headings, isStaged: true}
	t.job().nameSource()
	maps.Copy(j.partlyRead, j.unfinished)
	if err := t.savePartlyRead(ctx, j.partlyRead); err != nil {
		return err
	}
	if err := t.noteLostColumns(ctx, false); err != nil {
		return err
	}

	set, folder := setName(t.Source), t.job().inputFolder()
	stored, err := loadSummary(set, versionSources{ctx, t.Latest})
	if err != nil {
		return err
	}
	var read []*File
	for _, id := range j.marks {
		read = append(read, folder.standIn(id))
	}
	next := j.summary
	next.raiseMark(folder, read)
	next.revision, next.Last = stored.revision, t.Latest.Last.String()
	if next.SweptAt.IsZero() {
		next.SweptAt = t.Topic.Now()
	}
	return t.CommitState(ctx, manifest.Append{Sources: []manifest.Source{next.nextRevision(set)}})
}
