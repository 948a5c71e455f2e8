package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/hidden"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A snapshot is an input with the whole state of a topic. Package reconcile compares it with the compacted view.
//
// Nothing is added before all is read and the deletes are counted. The differences hold for the version that
// was read, so each of their commits conflicts with whatever changes the state (see manifest.Comparison). After
// a conflict the rows are compared again.
//
// Of two overlapping calls, the one with the older export must never commit last. So each attempt has this order:
//
//  1. Read the latest version.
//  2. Ask the source whether the rows are still those of its current export.
//  3. Compare, and commit the differences together with the record of the export.
//
// A newer export that was applied before 1 is noticed in 2. One that is applied after 1 makes 3 conflict.

// SnapshotSettings say how Snapshot works. Messages is required.
type SnapshotSettings struct {
	// Messages yields the compacted view of a version.
	Messages func(context.Context, *manifest.Manifest) iter.Seq2[segments.Message, error]

	MaxMemory       int64 // of the process, in bytes; 512 MiB when 0
	AllowMassDelete bool  // more than half of the keys may be deleted
	AllowEmpty      bool  // inputs without any row may delete all keys; it needs AllowMassDelete
	AllowIncomplete bool  // keys are deleted although an input may be cut off

	// FirstRead is the last position of the topic after it first had these inputs; null if they are new. They bring
	// back no key that was erased since.
	FirstRead segments.Null[segments.Position]

	// IsOld says that the topic has had these inputs at some unknown time, so they bring back no erased key. Each commit
	// stores that in the record of the export, where it also holds for a call that continues this one.
	IsOld bool

	// Source is the name under which the topic records Export, in the commits of its differences. The record
	// makes FirstRead unnecessary. If Source is "", nothing is recorded.
	Source string
	Export manifest.Export

	// CheckCurrent returns an error if the inputs are no longer the current export. The error ends the call.
	// It is asked before each comparison, and may be nil.
	CheckCurrent func(context.Context) error

	// CheckRepeated is asked if some keys are in several inputs, which have so many different keys together. Its error ends the call.
	// If it is nil, such keys get a warning.
	CheckRepeated func(keys, all int64) error

	Unfinished string // name of a part of the export that is still written, or ""; it counts as cut off

	Warn func(text string) // may be nil

	// OnMember is for the jobs of this module. Unless it is nil, it gets the name of each member that some row has, at least once.
	OnMember func(name []byte)

	// CheckUndo is for the jobs of this module. It is nil unless a sync reads the inputs, which ends manifest.Manifest.EditedIn. It gets each
	// version before its rows are compared, and its error ends the call.
	CheckUndo func(*manifest.Manifest) error
}

// SnapshotResult is what Snapshot has added. Duplicates are the keys that had their value already.
type SnapshotResult struct {
	Result
	Deleted int64 // keys that the inputs lack
	Rows    int64 // that the inputs have, without the rejected ones
}

// ErrDeletes says that a snapshot was not added, because its deletes look like a mistake.
var ErrDeletes = exit.New(exit.Corrupt, "the snapshot is refused",
	"nothing was added or deleted")

// Snapshot makes the rows of some inputs the state of a topic, whatever its fold and order: it adds those that
// differ, and deletes the keys that are missing, unless there are rejects. A row that value_retention would
// soon expire is added again. Sources are not counted. What does not fit into memory goes to os.TempDir.
//
// Its errors are ErrDeletes and those of Run. After an error each key has its old or its new value, and the same
// call adds the rest.
func Snapshot(ctx context.Context, t *manifest.Topic, inputs []Input, settings SnapshotSettings) (SnapshotResult, error) {
	settings.MaxMemory = cmp.Or(settings.MaxMemory, 512<<20)
	s := &snapshot{SnapshotSettings: settings, topic: t, unended: make(map[uint64]bool)}
	s.result.Result = Result{State: AlreadyIngested, First: segments.None, Last: segments.None}
	began, err := t.Recent(ctx)
	if err != nil {
		return s.result, t.Diagnose(ctx, err)
	}
	s.began, s.wanted = began.Version, spooledFor(began, settings.MaxMemory)
	defer s.wanted.Close()
	err = began.CheckWritable()
	for i := 0; err == nil && i < len(inputs); i++ {
		err = s.read(ctx, began, inputs[i])
	}
	if err != nil {
		return s.result, t.Diagnose(ctx, err)
	}
	s.result.Rows += int64(s.count)
	err = conflict.Policy{On: []error{errMoved}, MaxTries: maxComparisons}.Retry(ctx, t, func() error { return s.apply(ctx) })
	return s.result, err
}

// spooledFor returns an empty list of rows that will be compared with a version, or a later one.
func spooledFor(m *manifest.Manifest, maxMemory int64) *reconcile.Spooled {
	if m.Last.IsNone() {
		return reconcile.NewSpooled(nil, maxMemory)
	}
	return reconcile.NewSpooled(new(fold.Of(m.Settings)), maxMemory)
}

const maxComparisons = 10

var errMoved = fmt.Errorf("%w: the topic has changed since it was compared with the snapshot", manifest.ErrConflict)

// snapshot is a call of Snapshot.
type snapshot struct {
	SnapshotSettings
	topic  *manifest.Topic
	began  manifest.Version // the latest one before the inputs were read
	adding Settings         // of the run that adds the differences
	result SnapshotResult

	spelling string             // of the keys of the last input
	wanted   *reconcile.Spooled // the rows
	count    uint64             // of rows
	ends     []uint64           // the count after each input
	types    []typesFrom        // of rows
	unended  map[uint64]bool    // numbers of last rows without a line end
	hasBlank bool               // an input has no bytes
	doubts   []manifest.Doubt   // that the inputs give cause for

	scanner jsonscan.Lenient
	room    []byte
}

// typesFrom is what the inputs declare of the rows from a number on.
type typesFrom struct {
	row   uint64
	types *declared.Type
}

func (s *snapshot) warn(text string, args ...any) {
	if s.Warn != nil {
		s.Warn(fmt.Sprintf(text, args...))
	}
}

// read sorts in the rows of an input, and keeps its rejects. m is the version before.
func (s *snapshot) read(ctx context.Context, m *manifest.Manifest, next Input) error {
	in, settings, err := next.open()
	if err != nil {
		return err
	}
	defer in.Close()
	unit := settings.Format.Unit()
	if unit == format.Offsets || unit == format.Entries {
		return fmt.Errorf("%w for a snapshot: %s is a log", ErrFormat, settings.Format.Name)
	}
	settings.Format.IsSnapshot = true
	paths := record.PathCounter{Paths: settings.Paths}
	defer paths.Flush()
	options := settings.options(unit, s)
	paths.Because(appender.RunRefusal(m.Settings, &options))
	if !settings.Format.HasEvents() { // a snapshot keeps neither their publish times nor their change ids
		settings.Format.Batching = batchingFor(m, &options)
		settings.Format.Batching.SkipsFormer = true
	}
	records, err := opener(ctx, in, settings.withinMemoryOf(s.topic))(m)
	if err != nil {
		return err
	}
	defer records.Close()
	rejects := appender.NewRejects(m.Name, s.topic.Now(), settings.Reject, settings.MaxRejects)
	report := func() {
		if settings.Observer != nil {
			settings.Observer.Progressed(Progress{Bytes: records.Bytes()})
		}
	}
	const reportEvery = 4096
	memory := limits.Memory(s.topic.Env().MaxMemory)
	var rec format.Record
	n := 0
	for {
		b, why := records.OfferBatch(record.SumOfTexts)
		if b != nil && b.Rows.Counts().Keyless == 0 {
			records.TakeBatch()
			paths.AddBatch(len(b.Lines))
			n += len(b.Lines)
			report()
			if err := s.takeBatch(b); err != nil {
				return err
			}
			continue
		}
		paths.Because(why)
		if err = records.Next(&rec); err == io.EOF {
			break
		}
		paths.AddOne()
		if err == nil && len(rec.Omissions) > 0 {
			err = unit.BadRecord(&rec, fmt.Errorf("column %q was not sent, and a snapshot needs whole rows", rec.Omissions[0].Columns[0]))
		}
		if err == nil && settings.Omit != nil {
			err = s.omit(ctx, &rec, settings)
		}
		if err == nil {
			err = appender.CheckSize(memory, unit, &rec)
		}
		if err == nil {
			err = s.take(&rec, unit, m.Settings.EmptyIsTombstone)
		}
		if err == nil && rec.Unsure != "" {
			s.note(manifest.DoubtInput, appender.UnsureReason(settings.Name, unit, &rec))
		}
		if err != nil && !errors.Is(err, format.ErrCutOff) {
			s.note(manifest.DoubtRejects, appender.RejectReason(settings.Name, err))
			err = rejects.Add(ctx, &rec, err)
		}
		if err != nil {
			return err
		}
		if n++; n%reportEvery == 0 {
			report()
		}
	}
	report()
	s.spelling = records.KeySpelling()
	if settings.Remember != nil { // it may refuse the way in which the input is read
		if _, err := settings.Remember(ctx, m, s.spelling); err != nil {
			return err
		}
	}
	err = rejects.Flush(ctx)
	s.ends = append(s.ends, s.count)
	s.result.Rejected += rejects.Kept()
	s.hasBlank = s.hasBlank || n == 0 && records.Bytes() == 0
	s.adding = Settings{Writer: settings.Writer, Observer: settings.Observer, Remember: settings.Remember, Doubts: settings.Doubts, MaxMemory: s.MaxMemory}
	return err
}

// Bytes and KeySpelling make a snapshot the decoder of its differences. Its inputs have reported their bytes already.
func (s *snapshot) Bytes() int64        { return 0 }
func (s *snapshot) KeySpelling() string { return s.spelling }

// omit takes the messages out of a record that the settings omit.
func (s *snapshot) omit(ctx context.Context, rec *format.Record, settings Settings) error {
	var left []segments.Message
	for i, m := range rec.Messages {
		omits, err := settings.Omit(ctx, fmt.Sprint("\x00", len(s.ends)), rec, i)
		if err != nil {
			return err
		}
		if !omits || m.Key == nil { // a row without a key is an error
			left = append(left, m)
		}
	}
	s.result.Rows += int64(len(rec.Messages) - len(left))
	rec.Messages = left
	return nil
}

func (s *snapshot) take(rec *format.Record, unit format.Unit, emptyIsTombstone bool) error {
	switch {
	case rec.Kind.IsMarker() || rec.Truncates != nil || slices.ContainsFunc(rec.Messages, func(m segments.Message) bool { return m.Txn.Valid }):
		return unit.Bad(rec, errors.New("a snapshot has neither transactions nor TRUNCATE"))
	case slices.ContainsFunc(rec.Messages, func(m segments.Message) bool { return m.Key == nil }):
		return unit.BadRecord(rec, option.Errorf("it has no key, which each row of a snapshot needs; {key} names the column"))
	}
	s.noteTypes(rec.Types)
	for i := range rec.Messages {
		m := &rec.Messages[i]
		m.PublishTime = 0
		s.noteMembers(m.Value)
		if fold.Deletes(m, emptyIsTombstone) {
			m.Kind = segments.KindTombstone
		}
		if rec.Unended {
			s.unended[s.count] = true
		}
		if err := s.wanted.Add(m, s.count); err != nil {
			return err
		}
		s.count++
	}
	return nil
}

// takeBatch is take for the records of a batch, which have keys.
func (s *snapshot) takeBatch(b *record.ColumnBatch) error {
	s.noteTypes(b.Types)
	if values := b.Rows.Shredded(); values != nil && s.OnMember != nil {
		for _, name := range values.Members() {
			s.OnMember([]byte(name))
		}
	}
	first := s.count
	s.count += uint64(len(b.Lines))
	return s.wanted.AddBatch(b.Rows, first)
}

// noteTypes takes those of the next rows.
func (s *snapshot) noteTypes(types *declared.Type) {
	if len(s.types) == 0 || s.types[len(s.types)-1].types != types {
		s.types = append(s.types, typesFrom{s.count, types})
	}
}

// noteMembers passes the names in a value to s.OnMember.
func (s *snapshot) noteMembers(value []byte) {
	if s.OnMember == nil {
		return
	}
	object, isObject := s.scanner.Split(value)
	for i := 0; isObject && i < len(s.scanner.Members); i++ {
		m := s.scanner.Members[i]
		s.room = s.room[:0]
		s.OnMember(jsonscan.Unquote(&s.room, object[m.NameFrom:m.NameTo]))
	}
}

// apply compares the rows with the latest version, and adds the differences. Its error is errMoved if it
// must be called again.
func (s *snapshot) apply(ctx context.Context) error {
	base, err := s.topic.Latest(ctx) // a recent one would not do, since no commit may follow that would check it
	if err != nil {
		return err
	}
	if s.CheckCurrent != nil {
		if err := s.CheckCurrent(ctx); err != nil {
			return err
		}
	}
	if s.CheckUndo != nil {
		if err := s.CheckUndo(base); err != nil {
			return err
		}
	}
	if base.MaxRead != base.Last {
		return fmt.Errorf("%w: topic %q has an open transaction, whose end may change its state; end it first", manifest.ErrConflict, base.Name)
	}
	err = s.applyTo(ctx, base)
	if errors.Is(err, manifest.ErrUnknown) {
		return fmt.Errorf("a part of the snapshot may have been added or not; running it again settles it: %w", manifest.ErrUnknown)
	}
	if errors.Is(err, manifest.ErrMissing) || errors.Is(err, manifest.ErrVersionNotFound) {
		if _, keptErr := s.topic.At(ctx, base.Version); errors.Is(keptErr, manifest.ErrVersionNotFound) {
			return errMoved // the version was collected while it was compared
		} else if keptErr != nil {
			return keptErr
		}
	}
	return err
}

func (s *snapshot) applyTo(ctx context.Context, base *manifest.Manifest) (err error) {
	d := &differences{
		snapshot: s, rule: fold.Of(base.Settings), renews: renewsBefore(base.Settings, s.topic.Now()),
		comparison: &manifest.Comparison{With: base, Source: s.Source, Export: s.Export, ReadAfter: s.began, IsOld: s.IsOld},
	}
	d.join = reconcile.NewJoin(s.topic.Hasher(), d.rule, s.MaxMemory)
	defer d.join.Close()
	if s.Source != "" {
		if d.comparison.Record, err = base.ExportRecord(ctx, s.Source); err != nil {
			return err
		}
	}
	if err := d.find(ctx, base); err != nil {
		return err
	}
	if err := d.check(ctx, base); err != nil {
		return err
	}
	d.raiseDoubts()
	next, err := d.join.Differences(ctx)
	if err != nil {
		return err
	}
	reader := &differenceReader{differences: d, next: next, types: s.types}
	added, err := appender.RunAfter(ctx, s.topic, base, reader, s.adding.options(format.Messages, s))
	s.sumUp(new(resultOf(added, nil, err)), d)
	return err
}

// renewsBefore returns the publish time before which an unchanged row is added again: half of value_retention
// ago. So no row expires between snapshots that come at any steady interval below the retention.
func renewsBefore(s manifest.Settings, now time.Time) segments.Millis {
	if s.ValueRetention == manifest.Forever {
		return math.MinInt64
	}
	return segments.MillisOf(now.Add(-time.Duration(s.ValueRetention)/2)) + 1
}

// sumUp adds what a try has committed.
func (s *snapshot) sumUp(r *Result, d *differences) {
	sum := &s.result
	if sum.State != Ingested {
		sum.State, sum.First, sum.Duplicates = r.State, r.First, d.same
	}
	if r.State == Ingested {
		sum.Last = r.Last
	}
	if s.count == 0 && sum.Rejected == 0 {
		sum.State = Empty
	}
	sum.Messages, sum.Deleted, sum.Version = sum.Messages+r.Messages, sum.Deleted+max(0, r.Messages-d.updates), r.Version
}

// lineEndRecord has noLineEnd if the snapshots of a topic end without a line end.
var lineEndRecord = hidden.Text("snapshot")

const noLineEnd = "unended"

// check returns an error if the deletes look like a mistake. A CSV file that is cut within its last cell looks
// like a whole one without a line end. It is taken for whole if its last row is the one that the topic has, or
// if the snapshots of the topic end so.
func (d *differences) check(ctx context.Context, base *manifest.Manifest) error {
	habit, isKnown, err := base.Source(ctx, lineEndRecord.Name())
	if err != nil {
		return err
	}
	if d.repeated > 0 && d.CheckRepeated != nil {
		if err := d.CheckRepeated(d.repeated, d.wantedKeys); err != nil {
			return err
		}
	}
	mayBeCut := !d.AllowIncomplete && (d.isShortened || d.isLastNew && habit.Origin != noLineEnd)
	refuse := func(why string, args ...any) error {
		return option.Errorf("%w: it would delete %d of %d keys, %s", ErrDeletes, d.deletes, d.live, option.Sprintf(why, args...))
	}
	switch {
	case d.deletes == 0:
	case d.result.Rejected > 0:
		d.warn("%d keys that the snapshot lacks are not deleted, because they may be among its rejects", d.deletes)
	case d.count == 0 && !d.AllowEmpty:
		return refuse("because it is empty; see whether the export has failed")
	case d.hasBlank && !d.AllowIncomplete:
		return refuse("and one of its files has no bytes; if that is right, add {allow-incomplete true}")
	case d.Unfinished != "" && !d.AllowIncomplete:
		return refuse("and %s shows that the export is not finished; if it is, delete that, or add {allow-incomplete true}", d.Unfinished)
	case mayBeCut:
		return refuse("and its last row has no line end, so it may be cut off; if it is whole, add {allow-incomplete true}")
	case d.deletes > d.live/2 && !d.AllowMassDelete:
		return refuse("which is more than half; if that is right, add {allow-mass-delete true}, and if not, export it again")
	}
	if d.repeated > 0 && d.CheckRepeated == nil {
		d.warn("%d keys are in several files, which together are taken for one snapshot; of several exports name only the newest", d.repeated)
	}
	if d.erased > 0 {
		d.warn("%d keys that were erased are added again, because the snapshot has them", d.erased)
	}
	if d.older > 0 {
		d.warn("%d changed rows have an older event time than the topic has for their keys; they replace these values, and get their times", d.older)
	}
	ends := manifest.Source{Name: lineEndRecord.Name(), Lines: 1}
	if len(d.unended) > 0 {
		ends.Origin = noLineEnd
	}
	if !isKnown || !mayBeCut && ends != habit {
		d.lineEnds = &ends
	}
	return nil
}
