package postgres

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// selectedTable is the source.Source of one table or view under the method select.
type selectedTable struct {
	*synced
	group    *selectFeed
	givenKey []string // by the options, sorted; or nil

	counted *census // the last one, which an import need not repeat
}

// plan returns what a topic needs of the snapshot.
func (t *selectedTable) plan(s topicState) selectPlan {
	at := t.group.point
	p := planSelect(s, t.current, at, t.session.slot)
	if s.cursor == nil || selectionOf(s.cursor).Snapshot == at.Time.UnixMicro() {
		p.isOlder = false
		return p
	}
	// A cycle that has committed after the topic was read may have had a later snapshot. So may the tasks of a backfill.
	wasOvertaken := s.turn() != t.loaded.turn() && (at.End <= s.cursor.Position || s.hasLaterRows())
	isForced := t.session.pass.IsResync && !t.session.pass.IsAudit && !at.IsStandby
	p.isAhead, p.isOlder = wasOvertaken, p.isOlder && !wasOvertaken && !isForced
	return p
}

// census counts the rows of a table in the snapshot.
type census struct {
	of    string // what decides the candidates
	total rowCount
	parts map[string]rowCount // by their IDs
}

// count scans the table, unless the last census was of the same candidates.
func (t *selectedTable) count(ctx context.Context, scans *sqlScans, c *manifest.Postgres, bound, newSince uint64) (*census, error) {
	of := fmt.Sprint(bound, newSince, slices.Sorted(maps.Keys(c.Copy.PartStates)))
	if t.counted != nil && t.counted.of == of {
		return t.counted, nil
	}
	counted := &census{of: of, parts: make(map[string]rowCount)}
	for _, part := range t.definition.Parts {
		n, err := scans.count(ctx, part, candidatesOf(c, part.OID, bound), writtenSince(newSince))
		if err != nil {
			return nil, err
		}
		counted.parts[part.ID] = n
		counted.total = rowCount{counted.total.all + n.all, counted.total.candidates + n.candidates, counted.total.new + n.new}
	}
	t.counted = counted
	return counted, nil
}

// candidatesOf returns the condition for the candidates of a part.
func candidatesOf(c *manifest.Postgres, part uint32, bound uint64) string {
	if c.Copy.PartStates[part] == manifest.PartUnread {
		return "true"
	}
	return writtenSince(bound)
}

func (t *selectedTable) Backlog(ctx context.Context, job *source.Job, m *manifest.Manifest, _ func(string) bool) (source.Backlog, error) {
	b, s, err := t.beginBacklog(ctx, job, m)
	if err != nil || b.IsEmpty {
		return b, err
	}
	if err := t.checkExclusions(&s, job.Format.Drop); err != nil {
		return b, err
	}
	p := t.plan(s)
	b.Lag = source.Lag{IsKnown: true, IsGone: b.IsGone, Retained: t.session.retained}
	b.Position = t.group.point.At.String()
	if p.isAhead {
		b.Position = s.cursor.Position.String()
		return b, nil
	}
	b.HasWork, b.RecordBytes = true, 2*t.definition.RowBytes // as JSON
	b.Records = max(t.definition.Rows, 1)
	if p.isOlder || isWhole(&p.next) || p.selection.IsSpanning {
		return b, nil
	}
	scans := t.newScans()
	defer scans.release()
	counted, err := t.count(ctx, scans, &p.next, p.selection.Bound, p.newSince)
	if err == database.ErrPaused {
		return b, nil // the import leaves it to the next cycle
	}
	if err != nil {
		return b, classify(err)
	}
	b.ScannedRows = counted.total.all
	b.Records = max(counted.total.candidates, p.selection.Rows-counted.total.all)
	b.HasWork = p.mustCommit || !counted.isIdle(p.selection)
	return b, nil
}

// isIdle reports whether the table is as it was at the end of the last pass. A row that is new would be a candidate, so with as many
// rows as then, none is gone.
func (c *census) isIdle(s selection) bool { return c.total.candidates == 0 && c.total.all == s.Rows }

func (t *selectedTable) DryRun(_ context.Context, job *source.Job, _ *source.Import) error {
	t.warnOfDefinition(job)
	return nil
}

func (t *selectedTable) Import(ctx context.Context, to *source.Import) error {
	settings, drop, err := t.beginImport(ctx, to)
	if err != nil {
		return err
	}
	var r *selectImporter
	err = t.runImport(ctx, to, settings, func() database.Try {
		r = newSelectImporter(t, to, drop)
		return r
	})
	to.Result.Repair, to.Result.ScannedRows = r.plan.repair, r.scannedRows
	to.Result.IsUnfinished = err == nil && !r.isComplete
	if !r.isComplete {
		to.Result.Lag.Records = 1
	}
	return classify(err)
}

// IsAt is that of source.Positioned.
func (t *selectedTable) IsAt(m *manifest.Manifest) bool {
	c := m.Postgres
	return c != nil && !c.Copy.IsActive && (c.Turn == t.loaded.turn() || selectionOf(c).Snapshot == t.group.point.Time.UnixMicro())
}

// errBehind describes a snapshot that is older than its topic.
func (t *selectedTable) errBehind(c *manifest.Postgres) error {
	if at := t.group.point; !at.IsStandby && at.Timeline < selectionOf(c).Timeline {
		return source.Usagef("the server is on the timeline %d, and the topic has read a later one, so a standby has replaced this server", at.Timeline).
			WithHint("name the new primary. If this server is the right one, run `compact sync FILE --resync TOPIC`")
	}
	return fmt.Errorf("%w until it has caught up: it is at %s, and the topic at %s", failure.ErrBlocked, t.group.point.End, c.Position)
}

// Divide implements source.Splitter. Together the splits are a first pass that spans snapshots.
func (t *selectedTable) Divide(ctx context.Context, to *source.Import, tasks int) (source.Division, error) {
	if err := cmp.Or(t.checkDivisible(), database.CheckEmpty(to, t.definition.Name)); err != nil {
		return source.Division{}, err
	}
	_, drop, err := t.beginImport(ctx, to)
	if err != nil {
		return source.Division{}, err
	}
	p := t.plan(topicState{})
	p.selection.IsSpanning = true
	p.selection.storeIn(&p.next)
	return t.planSplits(ctx, to, p.next, drop, tasks)
}

func (t *selectedTable) checkDivisible() error {
	if t.definition.LacksRowIDs || t.definition.HasGivenKey {
		return source.Usagef("one query has to read all of %s, so it cannot be backfilled", t.definition.Name).WithHint("`compact sync` reads it")
	}
	return nil
}

// ImportSplit implements source.Splitter.
func (t *selectedTable) ImportSplit(ctx context.Context, to *source.Import, s source.Split) (jsontext.Value, error) {
	if err := t.checkDivisible(); err != nil {
		return nil, err
	}
	if t.session.snapshot == nil { // or a cycle has read the group, and its other tables need that snapshot
		if err := t.group.takePoint(ctx); err != nil {
			return nil, classify(err)
		}
		defer func() { _ = t.group.releasePoint(ctx) }() // the next use of the connection meets the same fault
	}
	planned := to.Latest.Postgres
	if t.group.point.End < planned.Position && selectionOf(planned).Snapshot != t.group.point.Time.UnixMicro() {
		return nil, t.errBehind(planned)
	}
	return nil, t.copySplit(ctx, to, s)
}
