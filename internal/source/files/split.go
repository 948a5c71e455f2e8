package files

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	records "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/store/storeaddr"
)

// anyText lets the JSON of a split have a reason or a column that is not UTF-8.
var anyText = jsontext.AllowInvalidUTF8(true)

// ImportSplit implements source.Splitter.
func (Driver) ImportSplit(ctx context.Context, to *source.Import, split source.Split) (jsontext.Value, error) {
	var what fileSplit
	if err := json.Unmarshal(split.What, &what, anyText); err != nil {
		return nil, err
	}
	t := &target{Import: to, isSplit: true}
	t.job().nameSource()
	e, err := t.executionOf(ctx, &what)
	if err != nil {
		return nil, err
	}
	findings := t.Saved.Findings()
	findings.Add("", what.Dropped...)
	findings.AddKeyColumn(what.KeyColumn)
	findings.AddMarkers(what.Markers)

	t.ExpectBytes(split.Bytes)
	reading, done := t.Stoppable(ctx)
	if err = e.prepare(reading, ctx); err == nil {
		err = e.addAll(reading, ctx)
	}
	err = done(err)
	if what.Piece != nil {
		name := e.listing.Files[0].readName()
		bad, isAtPlace := errors.AsType[*records.Error](err)
		switch {
		case t.Result.Waits || errors.Is(err, cursor.ErrEndsInRecord):
			return nil, needsWholeFile(name + " ends with a row that is not complete, or was divided within quotes")
		case isAtPlace:
			return nil, fmt.Errorf("%s: %w", name, &source.BadInPiece{File: e.listing.Files[0].Name, Place: bad.Place, Fault: bad.Err.Error()})
		case errors.Is(err, ingest.ErrBadInput):
			return nil, needsWholeFile(err.Error())
		case err == nil && t.hasJudgedRows.Load():
			return nil, needsWholeFile(name + " has rows that only the whole file can tell from mistakes")
		}
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(e.notes(&what), anyText)
}

// needsWholeFile is the reason why a piece cannot be read by itself.
type needsWholeFile string

func (e needsWholeFile) Error() string { return string(e) }
func (e needsWholeFile) Unwrap() error { return appender.ErrNeedsEarlier }

// executionOf returns the part of a plan that a split has, for its files as they are now.
func (t *target) executionOf(ctx context.Context, what *fileSplit) (*execution, error) {
	found, err := t.job().findAgain(ctx, slices.Concat(what.Earlier, what.Files, what.Later))
	if err != nil {
		return nil, err
	}
	earlier, rest := found[:len(what.Earlier)], found[len(what.Earlier):]
	files := rest[:len(what.Files)]
	if i := slices.Index(files, nil); i >= 0 {
		return nil, fmt.Errorf("%w: %s is gone", source.ErrSplitChanged, what.Files[i].ID)
	}
	for i, f := range files {
		if t.isOutdated(&what.Files[i], f, rest[i+1:]) {
			return nil, fmt.Errorf("%w: %s was written", source.ErrSplitChanged, f.Name)
		}
	}
	if what.Piece != nil {
		if files[0].Size != what.Files[0].Size || files[0].stamp != what.Files[0].Stamp {
			return nil, fmt.Errorf("%w: %s was written", source.ErrSplitChanged, files[0].Name)
		}
		files[0].piece = what.Piece
	}

	listing, set := Found{isSet: true, Files: files}, setName(t.Source)
	inv, err := takeInventory(set, versionSources{ctx, t.Latest}, listing)
	if err != nil {
		return nil, err
	}
	p := &planner{listing: files, inv: inv, plan: &plan{
		set: set, aliases: inv.aliases, steps: make([]step, len(files)),
		partlyRead: partlyReadList{entries: inv.partlyRead}.clone(), width: width{columns: what.Width},
	}}
	if _, err := p.findPending(); err != nil {
		return nil, err
	}
	for i, planned := range what.Files {
		s := &p.steps[i]
		s.IsTouched, s.IsLeftOver = planned.IsTouched, planned.IsLeftOver
		if planned.Precedes != nil {
			s.precedes = &File{Name: string(planned.Precedes)}
		}
		if planned.OrderDoubt != nil {
			s.orderDoubt = *planned.OrderDoubt
		}
	}
	if what.Opening != nil {
		p.doubts = what.Opening.Doubts
	}

	e := &execution{target: t, listing: listing, plan: p.plan, overlap: newOverlapGuard(t, p.plan)}
	e.earlier = slices.DeleteFunc(slices.Clone(earlier), func(f *File) bool { return f == nil })
	e.progress = newProgress(t, listing, p.plan, e.overlap)
	staged, err := t.Topic.Latest(ctx)
	if err != nil {
		return nil, err
	}
	e.overlap.seen = staged.Last
	return e, nil
}

// isOutdated reports whether the decisions of the plan no longer hold for a file as it is now. later has the files that the plan has put
// after it, with nil for those that are gone.
//
// Most files may grow or be corrected. But a full load that was written again may replace the files around it. And if the order rests on
// the times of the files, a write has made the file newer than the next one. If that is gone, too, the folder may have been replaced.
func (t *target) isOutdated(planned *plannedFile, f *File, later []*File) bool {
	wasWritten := f.Size != planned.Size || f.stamp != planned.Stamp
	if f.isFullLoad() {
		hasNewTime := f.store != nil && f.changed != planned.Changed // the stamp of an object may depend only on its contents
		return wasWritten || hasNewTime
	}
	order := orderChecker{fileOrder: t.FileOrder}
	return wasWritten && len(later) > 0 && (later[0] == nil || order.mayBeNewer(f, later[0]))
}

// findAgain returns some files of the job as they are now, and nil for those that are gone.
func (j *job) findAgain(ctx context.Context, planned []plannedFile) ([]*File, error) {
	find := findLocalAgain
	if storeaddr.IsInBucket(j.From) {
		find = j.findObjectsAgain
	}
	files, err := find(ctx, planned)
	if err != nil {
		return nil, err
	}
	paths := newResolver()
	for i, f := range files {
		if f != nil {
			f.Depth, f.isOfSet = planned[i].Depth, true
			paths.complete(f)
		}
	}
	return files, nil
}

func findLocalAgain(ctx context.Context, planned []plannedFile) ([]*File, error) {
	files := make([]*File, len(planned))
	for i, p := range planned {
		name := string(p.Name)
		if name == "" || idOf(name) != string(p.ID) { // this process may run in another folder
			name = filepath.FromSlash(string(p.ID))
		}
		switch info, err := stat(name); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, asMissing(name, err)
		case info.isRegular:
			files[i] = localFile(name, info)
		}
	}
	return files, causeOf(ctx)
}

// findObjectsAgain lists only the range of keys in which the objects lie.
func (j *job) findObjectsAgain(ctx context.Context, planned []plannedFile) ([]*File, error) {
	store, bucket, _, err := j.openBucket(ctx, j.From)
	if err != nil {
		return nil, err
	}
	indexes := make(map[string]int, len(planned))
	for i, p := range planned {
		indexes[string(p.ID[min(len(bucket), len(p.ID)):])] = i
	}
	keys := slices.Sorted(maps.Keys(indexes))
	first, last := keys[0], keys[len(keys)-1]
	files := make([]*File, len(planned))
	for e, err := range store.List(ctx, commonPrefix(first, last), withoutLastRune(first)) {
		if err != nil {
			return nil, err
		}
		if i, isPlanned := indexes[e.Key]; isPlanned {
			files[i] = objectOf(store, bucket, e)
		}
		if e.Key >= last {
			break
		}
	}
	return files, nil
}

// commonPrefix returns the whole characters with which two keys begin.
func commonPrefix(a, b string) string {
	for !strings.HasPrefix(b, a) {
		a = withoutLastRune(a)
	}
	return a
}

func withoutLastRune(text string) string {
	_, size := utf8.DecodeLastRuneInString(text)
	return text[:len(text)-size]
}
