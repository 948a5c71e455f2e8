package backfill

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// joined is the checkpoint with the result of the import round.
type joined struct {
	part
	Compaction manifest.JobID `json:"compaction,omitempty"` // its plan; "": nothing can be compacted yet
}

const joinedName = "joined"

// joiner joins the results of the splits, in order. Each split was imported as if it came right after the seed. The joiner ends at the
// first one for which that has made a difference.
type joiner struct {
	*Work
	all joined

	notes    source.Join // nil until a split has some
	rejected int64       // records of the last input so far
}

// joinSplits reads the results of the import round, and returns their sum.
func (w *Work) joinSplits(ctx context.Context) (*joined, error) {
	type loaded struct {
		part
		err error
	}
	reads := ahead.Reader[int, *loaded]{MaxJobs: smallRequests, Do: func(ctx context.Context, i int) *loaded {
		l := new(loaded)
		l.err = w.load(ctx, splitName(i), &l.part)
		return l
	}}
	numbers := func(yield func(int) bool) {
		for i := 0; i < w.Plan.Splits && yield(i); i++ {
		}
	}
	j := &joiner{Work: w}
	j.all.Reading = w.Seed
	var end cut
	for next := range reads.Run(ctx, numbers) {
		err := next.err
		if err == nil {
			end.Reason, err = j.add(ctx, &next.part)
		}
		if err == nil && end.Reason != "" && next.Cut == "" {
			err = w.announce(ctx, end)
		}
		if err != nil {
			return nil, err
		}
		if end.Reason != "" {
			j.all.Cut = end.text(w.Plan)
			break
		}
		end.Split++
	}
	return &j.all, cmp.Or(ctx.Err(), j.finish(ctx))
}

// add adds the next split. If that contradicts the earlier ones, add changes nothing, and returns the reason.
func (j *joiner) add(ctx context.Context, next *part) (cut string, _ error) {
	j.countFromStart(next)
	if next.Cut != "" {
		return next.Cut, nil
	}
	all := &j.all.part
	if slices.ContainsFunc(all.Doubts, func(d manifest.Doubt) bool { return d.Kind == manifest.DoubtLostUpdate }) {
		return "it may have the deletes of documents whose updates an earlier split has lost", nil
	}
	if next.StreamStart.Overlaps(all.StreamTimes) {
		return "its change events must be compared with those of the earlier splits, because the topic has order=event_time", nil
	}
	merged := next.Reading
	var ok bool
	merged.Text, ok = reading.Merge(j.Seed.Text, all.Reading.Text, next.Reading.Text)
	if !ok {
		return "its keys, times or numbers may be read in another way after those of the earlier splits", nil
	}
	if next.Continues != "" && !j.joinPiece(next) {
		return "its lines do not continue those of the split before it", nil
	}
	for _, s := range next.Sources {
		known := all.findSource(s.Name)
		isCounter := known != nil && known.Origin == "" && s.Origin == ""
		if known != nil && s.Name != next.Continues && !isCounter && !reflect.DeepEqual(*known, s) {
			return "it and an earlier split have both changed what the topic knows of the source", nil
		}
	}
	if cut, err := j.addNotes(ctx, next); cut != "" || err != nil {
		return cut, err
	}

	if err := j.countRejects(next); err != nil {
		return "", err
	}

	if len(next.Segments) > 0 {
		gap := segments.Range{After: all.last(j.base.Backfill.After), Through: next.Segments[0].Range.After}
		if !gap.IsEmpty() {
			all.Segments = append(all.Segments, manifest.Segment{Range: gap})
		}
	}
	for _, s := range next.Sources {
		all.putSource(s)
	}
	all.Reading = eitherReading(all.Reading, merged)
	all.add(next)
	return "", nil
}

// countFromStart makes the rejects and the messages of the next piece of a file count the lines of the earlier pieces too.
func (j *joiner) countFromStart(next *part) {
	counted := j.all.findSource(next.Continues)
	if next.Continues == "" || counted == nil {
		return
	}
	shift := counted.Lines - next.HeadLines
	if next.Bad != nil {
		next.Cut = next.Bad.InWholeFile(shift)
	}
	for i, d := range next.Doubts {
		if d.Kind == manifest.DoubtRejects && next.FirstReject != "" {
			next.Doubts[i].Reason = appender.RejectedAt(record.PlaceAfter(next.FirstReject, shift))
		}
	}
	for i := range next.HeldRejects {
		next.HeldRejects[i].Shift = shift
	}
}

// countRejects makes the plan void if the pieces of one input have too many rejects. After a cut, the ordinary import would count anew.
func (j *joiner) countRejects(next *part) error {
	if next.BeginsInput {
		j.rejected = 0
	}
	j.rejected += next.Rejected
	if most := cmp.Or(next.MaxRejects, appender.DefaultMaxRejects); j.rejected > most && !next.BeginsInput {
		why := fmt.Sprintf("one input has more than the %d bad records that rejects-max allows", most)
		if i := slices.IndexFunc(next.Doubts, func(d manifest.Doubt) bool { return d.Kind == manifest.DoubtRejects }); i >= 0 {
			why += " (" + next.Doubts[i].Reason + ")"
		}
		return errVoid(why)
	}
	return nil
}

// joinPiece makes the cursor of the next piece of a file count the earlier pieces too, and reports whether that is possible.
func (j *joiner) joinPiece(next *part) (ok bool) {
	counted, piece := j.all.findSource(next.Continues), next.findSource(next.Continues)
	if counted == nil || piece == nil {
		return false
	}
	*piece, ok = cursor.JoinPieces(*counted, *piece, next.HeadLines)
	return ok
}

func (j *joiner) addNotes(ctx context.Context, next *part) (cut string, _ error) {
	if next.Notes == nil {
		return "", nil
	}
	notes := j.notes
	if notes == nil {
		if err := j.openSource(ctx); err != nil {
			return "", err
		}
		joiner, ok := j.match.Source.(source.Joiner)
		if !ok {
			return "", errVoid("its source is of another kind now")
		}
		notes = joiner.BeginJoin()
	}
	cut, err := notes.Add(next.Notes)
	if cut == "" {
		j.notes = notes
	}
	return cut, err
}

// finish adds what an import does after its last input.
func (j *joiner) finish(ctx context.Context) error {
	if j.notes == nil {
		return nil
	}
	staged := j.topic.Stage(j.base, j.Plan.ID, j.topic.Objects())
	if _, err := staged.Commit(ctx, manifest.Change{Edit: j.all.edit(j.base)}); err != nil {
		return err
	}
	if err := j.match.FinishJoin(ctx, j.env.Inputs, staged, j.notes); err != nil {
		return err
	}
	for _, edit := range staged.StagedEdits()[1:] {
		if err := j.all.addEdit(edit); err != nil {
			return err
		}
	}
	return nil
}
