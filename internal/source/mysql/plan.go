package mysql

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/gtid"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// checkContinuity decides whether the log of the server continues the cursor of a member, as far as GTIDs tell. The server would not
// complain of a cursor that is ahead of it.
func (t *table) checkContinuity(purged gtid.Set) {
	f, c := t.feed, t.from
	if c == nil || t.err != nil {
		return
	}
	switch isKnown := f.executed.HasAll(c.read()) && !f.executed.Contradicts(c.read()); {
	case c.IsGone && t.isFormer:
	case c.Name != t.name && !f.pass.IsResync:
		t.err = source.Usagef("the topic follows %s, and not %s. Use another topic, or replace its rows with %w", c.Name, t.name, commandline.Resync(t.Topic))
	case c.IsGone:
		t.lose("the topic has not followed the table while that was gone")
	case c.Name != t.name:
		t.lose(fmt.Sprintf("the topic has followed %s so far", c.Name))
	case !isKnown && f.setup.IsReadOnly && !t.isResynced():
		t.err = fmt.Errorf("%w until it has caught up: it is read-only, and lacks transactions that the topic has read. "+
			"If they are lost for good, run %w", failure.ErrBlocked, commandline.Resync(t.Topic))
	case !isKnown:
		t.lose("the server lacks transactions that the topic has read, as after a restore, or a failover that has lost them")
	case !c.position.HasAll(purged):
		t.lose("the server has purged a part of its binary log that the topic has not read")
	default:
		t.changes = newChangeLog(c.Definition, &f.spool)
	}
}

// isResynced reports whether the pass is to replace the rows of the topic, whatever it has.
func (t *table) isResynced() bool { return t.feed.pass.IsResync && !t.feed.pass.IsAudit }

// checkColumns gives up the changes of a table that has other columns, although the log has no DDL for it.
func (t *table) checkColumns() {
	if t.changes != nil && t.found != nil && !t.hasEnded() && !t.feed.isCut && !slices.Equal(t.found.Columns, t.from.Definition.Columns) {
		t.lose("the table was altered by a statement that is not in the log")
	}
}

// plan is what a topic needs of a cycle.
type plan struct {
	next cursor // with which an import begins; without a definition if the topic has no cursor

	// isAhead says that this cycle leaves the topic alone, because another one has brought it to where this one cannot continue.
	// isBehind says that it still lacks changes.
	isAhead, isBehind bool

	takesChanges bool // of the lane

	// jumps says that the changes do not lead to the end of the cycle. The cursor goes there with the definition of the snapshot.
	jumps bool

	// resumes says that an earlier turn of this cycle has reached the end, and has paused in the snapshot.
	resumes bool

	mustCommit bool   // there is work even without changes
	restarts   bool   // the copy begins at the first row because of what this cycle has found
	repair     string // why the topic is compared with its table; "" if it is not
	gap        string // why the log does not continue the cursor; "" if it does
	flaw       string // why the topic's log lacks changes, although the repair makes its rows right; or ""
	settles    bool   // the repair ends the doubts about rows
}

// hasEditsToUndo reports whether a comparison of all rows undoes a restore or a manual import.
func hasEditsToUndo(m *manifest.Manifest) bool {
	return source.IsEdited(m) && m.Settings.Fold != manifest.FoldFirst
}

// plan compares a version with the lane. It reads and changes nothing. m may be nil.
func (t *table) plan(m *manifest.Manifest) (p plan, _ error) {
	c, err := cursorOf(m)
	hasRows := m != nil && !m.Last.IsNone()
	if c == nil {
		p = plan{next: cursor{Name: t.name, Copy: copyJob{isActive: true}}, jumps: true, mustCommit: true}
		if hasRows {
			p.next.Copy.restart()
			p.repair = "the topic had rows before its first snapshot"
			p.settles = hasEditsToUndo(m)
		}
		return p, err
	}
	p.next = *c
	if c.Name != t.name { // only a resync replaces the rows of another table
		p.isAhead = true
		return p, nil
	}
	job := &p.next.Copy
	if job.isActive && job.through == nil && !job.IsScanned && hasRows { // an erasure has removed the bound, or only changes have come so far
		job.restart()
	}
	if c.isSame(t.paused) && c.Copy.isActive && c.position.HasAll(t.feed.position) {
		p.resumes, p.mustCommit = true, true
		return p, nil
	}
	if t.leavesAlone(c) {
		p.isAhead, p.isBehind = true, c.Copy.isActive || c.isInside || t.feed.isCut || !c.position.HasAll(t.feed.position)
		return p, nil
	}

	p.gap, p.takesChanges = t.lost, t.lost == ""
	p.jumps = t.lost != "" || t.hasEnded()
	restart := func(reason string) {
		if job.through != nil || job.IsScanned {
			job.Restarts++
		}
		job.restart()
		p.restarts, p.repair = true, cmp.Or(p.repair, reason)
	}
	if t.lost != "" {
		restart("the log has a gap")
		job.MissesWrites = true
	}
	for _, found := range t.causesAfter(c.position) {
		reason := causes[found].reason
		restart(reason)
		switch {
		case causes[found].missesWrites, found == byDDL && t.hasSkips:
			job.MissesWrites, p.flaw = true, cmp.Or(p.flaw, reason)
		case found == byCascade && t.hasMasks:
			p.flaw = cmp.Or(p.flaw, reason)
		case found != byDDL && !m.AwaitsSnapshot():
			job.Suspicion = cmp.Or(job.Suspicion, reason)
		}
	}
	if t.definition != nil && !t.feed.isCut && !c.Definition.HasSameRows(t.definition) {
		restart("the table has another key")
		p.jumps = true
	}
	p.settles = (m.HasDoubt(manifest.DoubtWrongRows) || m.HasDoubt(manifest.DoubtLostValue)) && !c.Copy.isActive && m.Settings.Fold != manifest.FoldFirst
	if p.settles {
		restart("some stored rows were in doubt")
	}
	p.settles = p.settles || p.restarts && hasEditsToUndo(m)
	if job.Compares {
		p.repair = cmp.Or(p.repair, "an earlier repair was unfinished")
	}
	p.mustCommit = job.isActive || c.isInside || t.isOverdue(c) || !slices.Equal(c.notes, t.feed.setup.Notes)
	return p, nil
}

// leavesAlone reports whether the lane cannot continue a cursor that another job may have committed since it was loaded.
func (t *table) leavesAlone(c *cursor) bool {
	f := t.feed
	if c.isSame(t.from) {
		return t.lost == "" && !f.position.HasAll(c.read())
	}
	isWithinLane := t.changes != nil && c.position.HasAll(t.from.position) && f.position.HasAll(c.read()) && !c.position.HasAll(f.position)
	mayHaveLaterRows := c.Copy.HasLaterRows && !c.isSame(t.paused)
	return !isWithinLane || mayHaveLaterRows || c.position.Has(t.endedAt) || !c.Definition.HasSameRows(t.from.Definition)
}

// isOverdue reports whether the cursor of an idle table should move on. Otherwise the server might purge the log behind it, and each cycle
// would read more of that log again. A server purges only files that it no longer writes.
func (t *table) isOverdue(c *cursor) bool {
	const mostBytes = 32 << 20
	f := t.feed
	if c.position.HasAll(f.position) {
		return c.LogsCascades != f.setup.LogsCascades
	}
	isFar := f.isCut || c.End.File != f.end.File || f.end.Bytes > c.End.Bytes+mostBytes
	return isFar || f.now.Sub(time.UnixMicro(c.ReadAt)) > time.Hour || c.Last == stamp{}
}

// hasWork reports whether an import with a plan commits anything.
func (t *table) hasWork(p *plan) bool {
	return !p.isAhead && (p.mustCommit || (p.takesChanges && t.changes.hasChangesAfter(p.next.position)))
}

// needsSnapshot reports whether the topic, as it was loaded, is copied or compared in this pass.
func (t *table) needsSnapshot() bool {
	if t.err != nil || t.isFormer || (t.definition == nil && !t.isOutdated) {
		return false
	}
	p, err := t.plan(t.loaded)
	return t.feed.pass.IsResync || (err == nil && !p.isAhead && p.next.Copy.isActive)
}

// hasSnapshot reports whether the snapshot and the overlap make the table at the end of the cycle.
func (t *table) hasSnapshot() bool { return t.overlap != nil && !t.isSpoiled && !t.isOutdated }
