package polling

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// selectedTable is the source.Source of one table or view under the method select.
type selectedTable struct {
	*tables.Synced
	group    *selectFeed
	givenKey []string // by the options, sorted; or nil

	counted *census // the last one, which an import need not repeat
}

// plan returns what a topic needs of the snapshot.
func (t *selectedTable) plan(s tables.State) selectPlan {
	at := t.group.point
	p := planSelect(s, t.Current, at, t.Session.Slot)
	if s.Cursor == nil || selectionOf(s.Cursor).Snapshot == at.Time.UnixMicro() {
		p.isOlder = false
		return p
	}
	// A cycle that has committed after the topic was read may have had a later snapshot. So may the tasks of a backfill.
	wasOvertaken := s.Turn() != t.Loaded.Turn() && (at.End <= s.Cursor.Position || s.HasLaterRows())
	isForced := t.Session.Pass.IsResync && !t.Session.Pass.IsAudit && !at.IsStandby
	p.IsAhead, p.isOlder = wasOvertaken, p.isOlder && !wasOvertaken && !isForced
	return p
}

// census counts the rows of a table in the snapshot.
type census struct {
	of    string // what decides the candidates
	total snapshot.RowCount
	parts map[string]snapshot.RowCount // by their IDs
}

// count scans the table, unless the last census was of the same candidates.
func (t *selectedTable) count(ctx context.Context, scans *snapshot.ServerScans, c *manifest.Postgres, bound, newSince uint64) (*census, error) {
	of := fmt.Sprint(bound, newSince, slices.Sorted(maps.Keys(c.Copy.PartStates)))
	if t.counted != nil && t.counted.of == of {
		return t.counted, nil
	}
	counted := &census{of: of, parts: make(map[string]snapshot.RowCount)}
	for _, part := range t.Definition.Parts {
		n, err := scans.Count(ctx, part, candidatesOf(c, part.OID, bound), writtenSince(newSince))
		if err != nil {
			return nil, err
		}
		counted.parts[part.ID] = n
		counted.total = snapshot.RowCount{All: counted.total.All + n.All, Candidates: counted.total.Candidates + n.Candidates, New: counted.total.New + n.New}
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
	b, s, err := t.BeginBacklog(ctx, job, m)
	if err != nil || b.IsEmpty {
		return b, err
	}
	if err := t.checkExclusions(&s, job.Format.Drop); err != nil {
		return b, err
	}
	p := t.plan(s)
	b.Lag = source.Lag{IsKnown: true, IsGone: b.IsGone, Retained: t.Session.Retained}
	b.Position = t.group.point.At.String()
	if p.IsAhead {
		b.Position = s.Cursor.Position.String()
		return b, nil
	}
	b.HasWork, b.RecordBytes = true, 2*t.Definition.RowBytes // as JSON
	b.Records = max(t.Definition.Rows, 1)
	if p.isOlder || isWhole(&p.Next) || p.selection.IsSpanning {
		return b, nil
	}
	scans := t.NewScans()
	defer scans.Release()
	counted, err := t.count(ctx, scans, &p.Next, p.selection.Bound, p.newSince)
	if err == database.ErrPaused {
		return b, nil // the import leaves it to the next cycle
	}
	if err != nil {
		return b, tables.Classify(err)
	}
	b.ScannedRows = counted.total.All
	b.Records = max(counted.total.Candidates, p.selection.Rows-counted.total.All)
	b.HasWork = p.MustCommit || !counted.isIdle(p.selection)
	return b, nil
}

// isIdle reports whether the table is as it was at the end of the last pass. A row that is new would be a candidate, so with as many
// rows as then, none is gone.
func (c *census) isIdle(s selection) bool { return c.total.Candidates == 0 && c.total.All == s.Rows }

func (t *selectedTable) DryRun(_ context.Context, job *source.Job, _ *source.Import) error {
	t.WarnOfDefinition(job)
	return nil
}

func (t *selectedTable) Import(ctx context.Context, to *source.Import) error {
	settings, drop, err := t.BeginImport(ctx, to)
	if err != nil {
		return err
	}
	var r *selectImporter
	err = t.RunImport(ctx, to, settings, func() database.Try {
		r = newSelectImporter(t, to, drop)
		return r
	})
	to.Result.Repair, to.Result.ScannedRows = r.plan.Repair, r.scannedRows
	to.Result.IsUnfinished = err == nil && !r.IsComplete
	if !r.IsComplete {
		to.Result.Lag.Records = 1
	}
	return tables.Classify(err)
}

// IsAt is that of source.Positioned.
func (t *selectedTable) IsAt(m *manifest.Manifest) bool {
	c := m.Postgres
	return c != nil && !c.Copy.IsActive && (c.Turn == t.Loaded.Turn() || selectionOf(c).Snapshot == t.group.point.Time.UnixMicro())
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
	if err := cmp.Or(t.checkDivisible(), database.CheckEmpty(to, t.Definition.Name)); err != nil {
		return source.Division{}, err
	}
	_, drop, err := t.BeginImport(ctx, to)
	if err != nil {
		return source.Division{}, err
	}
	p := t.plan(tables.State{})
	p.selection.IsSpanning = true
	p.selection.storeIn(&p.Next)
	return t.PlanSplits(ctx, to, p.Next, drop, tasks)
}

func (t *selectedTable) checkDivisible() error {
	if t.Definition.LacksRowIDs || t.Definition.HasGivenKey {
		return source.Usagef("one query has to read all of %s, so it cannot be backfilled", t.Definition.Name).WithHint("`compact sync` reads it")
	}
	return nil
}

// ImportSplit implements source.Splitter.
func (t *selectedTable) ImportSplit(ctx context.Context, to *source.Import, s source.Split) (jsontext.Value, error) {
	if err := t.checkDivisible(); err != nil {
		return nil, err
	}
	if t.Session.Snapshot == nil { // or a cycle has read the group, and its other tables need that snapshot
		if err := t.group.takePoint(ctx); err != nil {
			return nil, tables.Classify(err)
		}
		defer func() { _ = t.group.releasePoint(ctx) }() // the next use of the connection meets the same fault
	}
	planned := to.Latest.Postgres
	if t.group.point.End < planned.Position && selectionOf(planned).Snapshot != t.group.point.Time.UnixMicro() {
		return nil, t.errBehind(planned)
	}
	return nil, t.CopySplit(ctx, to, s)
}
