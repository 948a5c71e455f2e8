package files

import (
	"context"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// progress keeps track of the files of a set that an import has read, and stores that. The cursor of a file is committed with
// its rows, which alone makes the import exactly-once. The states and the summary may come later: they only save the next
// import from reading the file again. Files are known by their indexes in the listing.
type progress struct {
	*target
	listing Found
	plan    *plan
	folder  inputFolder
	overlap *overlapGuard

	records     []record
	summary     summary
	partly      partlyReadList
	states      []manifest.Source // that are not stored yet
	added       []*File           // stand-ins for the files that the import has read, for the high-water mark
	storedWidth int

	isSummaryStale bool // states were stored without it
	hasClosed      bool // see closingSources
}

func newProgress(t *target, listing Found, p *plan, overlap *overlapGuard) *progress {
	records := make([]record, len(p.steps))
	for i := range p.steps {
		records[i] = p.steps[i].record
	}
	return &progress{
		target: t, listing: listing, plan: p, folder: overlap.folder, overlap: overlap,
		records: records, summary: p.summary, partly: p.partlyRead.clone(), storedWidth: p.width.stored,
	}
}

// noteRead notes a file that was read without an error. Its state is that of the listing, because it may have grown meanwhile.
func (p *progress) noteRead(i int, result *ingest.Result) {
	s, r := &p.plan.steps[i], &p.records[i]
	if s.file.stream != nil || (s.file.piece != nil && !s.file.piece.IsLast) {
		return
	}
	showsEmptyTable := s.file.isFullLoad() && s.file.Size > 0 // so the next full load is a second one
	r.IsEmpty = result.State == ingest.Empty && s.lines == 0 && !showsEmptyTable
	r.IsSuperseded = r.IsSuperseded && result.Messages == 0
	r.isUpToDate = result.Lacks == 0 && !result.Waits
	if r.isUpToDate {
		p.keepState(i)
	}
	if r.IsEmpty || r.IsSuperseded {
		return
	}
	p.added = append(p.added, p.folder.firstName(s.file, r.note))
	if p.FileOrder == source.ByTime && s.file.modified.After(p.summary.Written) {
		p.summary.Written = s.file.modified.UTC()
	}
}

// keepState lets the next save store the state of a file.
func (p *progress) keepState(i int) {
	p.states = append(p.states, p.records[i].state(p.plan.set, p.listing.Files[i]))
}

// noteEnd updates the list of partly read files after a file was read without an error. f may be its prefetched copy.
func (p *progress) noteEnd(ctx context.Context, i int, f *File, result *ingest.Result) {
	switch {
	case f.stream != nil, result.Lacks > 0:
	case result.Waits:
		p.notePartlyRead(ctx, i, f, result.Messages > 0)
	default:
		p.partly.remove(p.records[i].id)
	}
}

// notePartlyRead notes that the topic lacks the end of a file. hasLines says that the import has read whole lines of it.
func (p *progress) notePartlyRead(ctx context.Context, i int, f *File, hasLines bool) {
	if f.stream != nil {
		return
	}
	entry := partlyRead{Size: f.Size}
	if !hasLines && p.plan.steps[i].lines == 0 {
		entry.Head = f.head(ctx, f.Size)
	}
	p.partly.set(p.records[i].id, entry)
}

// save stores what has changed with a batch of files. isLast says that the import ends with this batch.
func (p *progress) save(ctx context.Context, isLast bool) error {
	if len(p.states) > 0 || (isLast && p.isSummaryStale) {
		if err := p.saveStates(ctx, isLast); err != nil {
			p.Env.Log.Info("the next run reads these files again, and adds nothing twice", "files", len(p.states), "err", err)
		}
	}
	return p.savePartlyRead(ctx, p.partly.takeChanges())
}

// saveStates stores the states of the files that were read. After an error they stay, because a summary must not cover a file
// without a state.
func (p *progress) saveStates(ctx context.Context, withSummary bool) error {
	edit := p.stateEdit()
	if p.settlesOldParts() && !slices.ContainsFunc(p.records, func(r record) bool { return r.IsLeftOver && !r.IsSuperseded }) {
		edit.Settles = p.Latest.SettledBy(jobreport.Report{Job: jobreport.OldPartsReplaced})
	}
	if withSummary {
		p.summarize(p.overlap.seen.String())
		if p.isSweepDue() {
			if err := p.sweep(ctx, &edit); err != nil {
				return err
			}
		}
		edit.Sources = append(edit.Sources, p.summary.nextRevision(p.plan.set))
	}
	if !p.isStored(ctx, edit) {
		if err := p.CommitState(ctx, edit); err != nil {
			return err
		}
	}
	p.states, p.isSummaryStale, p.storedWidth = nil, true, p.width
	return nil
}

// settlesOldParts reports whether the doubt about the parts of an older full load ends with the states of the files to add.
func (p *progress) settlesOldParts() bool { return p.plan.replacesOldParts && p.plan.reload == nil }

// stateEdit returns an edit with the states that are not stored yet, and with the width if that has grown.
func (p *progress) stateEdit() (edit manifest.Append) {
	if p.width > p.storedWidth {
		edit.Sources = append(edit.Sources, manifest.Source{Name: p.plan.set.width(), Lines: int64(p.width)})
	}
	edit.Sources = append(edit.Sources, p.states...)
	return edit
}

// summarize brings the summary up to date. last is the last entry of the topic that the import has seen.
func (p *progress) summarize(last string) {
	s := &p.summary
	s.Count = slices.IndexFunc(p.records, func(r record) bool { return !r.isUpToDate })
	if s.Count < 0 {
		s.Count = len(p.records)
	}
	s.Digest, s.Last = p.listing.digest(s.Count), last
	s.raiseMark(p.folder, slices.Clone(p.added))
	if s.SweptAt.IsZero() {
		s.SweptAt = p.Topic.Now()
	}
}

// closingSources returns what save will store if the files of the last batch come to some results. These sources are committed
// with the last rows, which makes them true and saves a commit. They are empty for the rare imports that need more than that.
func (p *progress) closingSources(batch []int, results []ingest.Result) []manifest.Source {
	next := *p
	next.records, next.states, next.added = slices.Clone(p.records), slices.Clone(p.states), slices.Clone(p.added)
	last := p.overlap.seen
	for n := range results {
		if results[n].Lacks > 0 {
			return nil
		}
		next.noteRead(batch[n], &results[n])
		if results[n].State == ingest.Ingested {
			last = results[n].Last
		}
	}
	if p.isSweepDue() || p.settlesOldParts() || len(next.states) == 0 {
		return nil
	}
	next.summarize(last.String())
	p.summary.SweptAt = next.summary.SweptAt // the first one is the time of the call
	p.hasClosed = true
	return append(next.stateEdit().Sources, next.summary.nextRevision(p.plan.set))
}

// isStored reports whether the last commit of the import has stored all of an edit already.
func (p *progress) isStored(ctx context.Context, edit manifest.Append) bool {
	if !p.hasClosed || len(edit.Forget) > 0 {
		return false
	}
	m, err := p.Topic.Recent(ctx)
	return err == nil && !slices.ContainsFunc(edit.Sources, func(want manifest.Source) bool {
		stored, _, err := m.Source(ctx, want.Name)
		return err != nil || !reflect.DeepEqual(stored, want)
	})
}
