// Package lag knows how far topics are behind their sources, and which sources are stuck.
//
// An idle source and one that nobody reads look the same in a topic: neither commits. So each cycle of a sync
// notes what it has seen in a Board, which is one object for all of its topics. No data depends on these objects.
package lag

import (
	"cmp"
	"errors"
	"math"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/segments"
)

// StuckAfter is how long a source may make no progress. deploy/alerts.yaml has the same limit.
const StuckAfter = time.Hour

// The states of a Source.
const (
	OK      = "ok"      // the topic has all that the source had
	Behind  = "behind"  // the last import has left records
	Failing = "failing" // an import has failed, and none has succeeded or made progress since
	Stuck   = "stuck"   // imports have made no progress for StuckAfter
	Stale   = "stale"   // there was no import for longer than the Schedule allows, or see Source.IsRemoved
)

// Source is how far a topic is behind one of its sources.
type Source struct {
	Topic string `json:"topic,omitempty"`
	From  string `json:"source"`

	// These follow from the others and the time.
	State   string `json:"state"`
	Seconds int64  `json:"lag_seconds"`
	IsStuck bool   `json:"-"` // Stuck or Stale

	// IsRemoved says that the source is Stale because an edit has taken its topic out of the sync file.
	IsRemoved bool `json:"removed,omitempty"`

	// The source.Lag of the last import that could look. Records is null while files wait.
	Records segments.Null[int64] `json:"lag_records"`
	Files   int64                `json:"lag_files,omitempty"`
	Bytes   int64                `json:"lag_bytes,omitempty"`

	// These are of that source.Lag, too.
	Retained   int64  `json:"retained_wal_bytes,omitempty"`
	IsGone     bool   `json:"gone,omitempty"`
	IsExcluded bool   `json:"excluded,omitempty"`
	Table      string `json:"table,omitempty"`
	CutFile    string `json:"cut_file,omitempty"`

	Checked   time.Time `json:"checked_at"`            // by the last import
	Progress  time.Time `json:"progress_at,omitzero"`  // when one last added something, or found nothing to add
	Since     time.Time `json:"behind_since,omitzero"` // the topic may lack what is newer; zero: it lacks nothing
	Failing   time.Time `json:"failing_since,omitzero"`
	Cause     string    `json:"cause,omitempty"`
	CauseKind CauseKind `json:"cause_kind,omitempty"`

	IsOfHistory bool `json:"-"` // the failure is of the steps of a history, and not of its main topic

	// IsAcknowledged says that a user knows that the source IsGone.
	IsAcknowledged bool `json:"acknowledged,omitempty"`

	Published time.Time `json:"published_at,omitzero"` // when the table of the topic last got a version

	History history `json:"history,omitzero"` // only in reports
	Hold    string  `json:"hold,omitempty"`   // the same; the Hold.ID of what the source keeps for the topic
}

// IsFailing reports whether a failure has not ended yet (see Failing), or imports make no progress.
func (s Source) IsFailing() bool { return !s.Failing.IsZero() || s.State == Stuck }

// after returns the source after an import. An error that is no Cause says that the import was cut short.
func (s Source) after(now time.Time, left source.Lag, err error) Source {
	isDone := err == nil && left.IsKnown && left.Records+left.Files == 0
	if s.Since = cmp.Or(left.Oldest.UTC(), s.Since, s.Checked, now); isDone {
		s.Since = time.Time{}
	}
	if s.Checked = now; isDone || left.HasMoved || s.Progress.IsZero() {
		s.Progress = now
	}
	if left.IsKnown {
		s.Records, s.Files, s.Bytes = segments.Null[int64]{V: left.Records, Valid: left.Files == 0}, left.Files, left.Bytes
		s.IsGone = left.IsGone
		s.IsAcknowledged = s.IsAcknowledged && left.IsGone
		s.IsExcluded = left.IsExcluded
		s.Table = left.Table
		s.CutFile = left.CutFile
	}
	if left.IsKnown || left.Retained > 0 {
		s.Retained = left.Retained
	}
	switch cause, hasFailed := errors.AsType[Cause](err); {
	case hasFailed:
		s.Failing = cmp.Or(s.Failing, now)
		s.Cause, s.CauseKind = cause.Text, cause.Kind
	case left.HasMoved, err == nil && left.IsKnown: // an import that was cut short does not show that the source works again
		s.Failing = time.Time{}
		s.Cause, s.CauseKind = "", ""
	}
	return s
}

// at returns the source as it is at a time, if it should be read at least so often.
func (s Source) at(now time.Time, staleAfter time.Duration) Source {
	switch {
	case now.Sub(s.Checked) > staleAfter:
		s.State, s.Since = Stale, cmp.Or(s.Since, s.Checked)
	case s.Checked.Sub(cmp.Or(s.Progress, s.Checked)) > StuckAfter:
		s.State = Stuck
	case !s.Failing.IsZero():
		s.State = Failing
	case !s.Since.IsZero():
		s.State = Behind
	default:
		s.State = OK
	}
	s.IsStuck, s.Seconds = s.State == Stale || s.State == Stuck, secondsBetween(cmp.Or(s.Since, now), now)
	return s
}

// removed is at for a source whose topic has left its sync file.
func (s Source) removed(now time.Time) Source {
	s = s.at(now, math.MinInt64)
	s.IsRemoved = true
	s.Failing = time.Time{} // no cycle tries it any more
	s.Cause, s.CauseKind = "", ""
	return s
}

func secondsBetween(from, to time.Time) int64 { return max(0, int64(to.Sub(from)/time.Second)) }
