package manifest

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// Doubt is a stored reason why a topic may differ from its source. It is committed with the messages that cause it, and
// stays until the cause is repaired or a user acknowledges it. A topic with a doubt has the health "suspect".
//
// Where the topic would certainly be wrong there is no doubt: the import stops.
type Doubt struct {
	Kind DoubtKind `json:"kind"`

	// Reason describes the first case, for people. It may name files, columns and offsets, but never a key or a value,
	// because erasures do not reach it.
	Reason string `json:"reason"`

	// The commit fills these in: the time of the first case, and the version of the latest one.
	Since   time.Time `json:"since,omitzero"`
	Version Version   `json:"version,string,omitzero"`

	Resending Resending `json:"resending,omitzero"`
}

// DoubtKind says what is in doubt. A topic has at most one Doubt of each kind. Later releases can add kinds.
type DoubtKind string

// The kinds of doubts.
const (
	DoubtBeginning     DoubtKind = "missing_beginning" // the source had lost its first records before they were read
	DoubtMissedRecords DoubtKind = "missed_records"    // the source may have removed later records before they were read
	DoubtLostValue     DoubtKind = "lost_value"        // an update lacked a value, and the topic had no older one
	DoubtLateFile      DoubtKind = "late_file"         // rows of a file may have replaced those of a later file
	DoubtOlderRow      DoubtKind = "older_row"         // a row has replaced one with a newer event time
	DoubtFold          DoubtKind = "changed_fold"      // rows were compacted under another fold or order
	DoubtUntimed       DoubtKind = "untimed_rows"      // rows lack the event time by which the topic is ordered
	DoubtInput         DoubtKind = "unsure_input"      // an input may have been misread
	DoubtRejects       DoubtKind = "rejected_records"  // records were rejected, so their changes are missing
	DoubtOtherSource   DoubtKind = "other_source"      // the topic was filled from two sources
	DoubtResync        DoubtKind = "partial_resync"    // a resync was interrupted, or has kept rows that it could not check
	DoubtLaterTime     DoubtKind = "later_time"        // rows keep a later event time than their source has for them
	DoubtReusedColumn  DoubtKind = "reused_column"     // rows have values of a dropped column whose name is used again
	DoubtRestored      DoubtKind = "restored"          // a restore has undone changes that the source of a sync has sent
	DoubtDeleteColumn  DoubtKind = "no_delete_column"  // no input has had the column that marks deletes
	DoubtFileOrder     DoubtKind = "unknown_order"     // files share keys, and nothing tells which of them is newer
	DoubtErasedRows    DoubtKind = "erased_rows"       // a resync has left out rows of erased keys that the source may have sent again
	DoubtLogGap        DoubtKind = "log_gap"           // the log lacks changes of a database, or has inexact ones
	DoubtUnerased      DoubtKind = "unerased_rows"     // a repair may have added erased rows under other keys
	DoubtChanges       DoubtKind = "suspect_changes"   // a history has copied a log that was in doubt
	DoubtRemovedFile   DoubtKind = "removed_file"      // a file was removed before all its rows were imported
)

// DoubtKinds lists the kinds that this release knows.
func DoubtKinds() []DoubtKind {
	return []DoubtKind{
		DoubtBeginning, DoubtMissedRecords, DoubtLostValue, DoubtLateFile, DoubtOlderRow, DoubtFold, DoubtUntimed,
		DoubtInput, DoubtRejects, DoubtOtherSource, DoubtResync, DoubtLaterTime, DoubtReusedColumn,
		DoubtRestored, DoubtDeleteColumn, DoubtFileOrder, DoubtErasedRows, DoubtLogGap, DoubtUnerased, DoubtChanges, DoubtRemovedFile,
	}
}

// Remedy says what repairs the cause. TOPIC and FILE stand for the topic and its sync file.
func (k DoubtKind) Remedy() string {
	const resync = "`compact sync FILE --resync TOPIC`"
	switch k {
	case DoubtLostValue:
		return "let the source send all rows again, as with a new blocking snapshot of Debezium; if sync reads Postgres directly, its next cycle does that. " +
			"With fold=first, neither repairs a row: delete the row in the database and insert it again, or run `compact acknowledge TOPIC lost_value`"
	case DoubtBeginning, DoubtReusedColumn:
		return "let the source send all rows again, as with a new blocking snapshot of Debezium"
	case DoubtMissedRecords:
		return "let the source send all rows again unless it still has them, then run " + resync
	case DoubtOlderRow:
		return "run `compact set TOPIC order=event_time` and `compact rebuild TOPIC`; if the sync file sets order, change it there too. " +
			"That order needs fold=last: a topic that needs fold=partial must get the rows of its source in order, and then " + resync
	case DoubtFold:
		return "run `compact rebuild TOPIC`"
	case DoubtLaterTime:
		return "give the source a new topic; or, if its rows come in order, set order=position and run " + resync
	case DoubtResync:
		return "let the source send what it lacks, if anything, then run " + resync
	case DoubtRestored:
		return "run `compact acknowledge TOPIC restored` to keep the restored rows, or " + resync + " to return to those of the source"
	case DoubtDeleteColumn:
		return "correct or remove delete-when, then run " + resync + "; if the name is right, the first input with the column ends the doubt"
	case DoubtFileOrder:
		return "set file-order to time if the file that was written last is the newest, or to name if the last path is; then run " + resync
	case DoubtErasedRows:
		return "let the source send all rows again if it still has rows of erased keys, then run `compact acknowledge TOPIC erased_rows`"
	case DoubtLogGap:
		return "missing or wrong changes in the log cannot be repaired, so run `compact acknowledge TOPIC log_gap`; " +
			"if sync reads Postgres directly, it repairs the current rows by itself"
	case DoubtUnerased:
		return "delete the erased rows in the database, erase their new keys, then run `compact acknowledge TOPIC unerased_rows`"
	case DoubtRemovedFile:
		return "restore the file if you can, and import it; then run `compact acknowledge TOPIC removed_file`"
	case DoubtChanges:
		return "repair the main topic, which adds its corrections to the history; earlier rows stay as they are, so then run " +
			"`compact acknowledge TOPIC suspect_changes`"
	case DoubtUntimed:
		return "name the event time or set order=position, then run " + resync
	case DoubtInput:
		return "correct the input or the options for reading it, then run " + resync
	case DoubtRejects:
		return "correct the input or the options for reading it, then run " + resync +
			"; or ingest the corrected rejects, then run `compact acknowledge TOPIC rejected_records`"
	}
	return "run " + resync
}

// doubts is named while a topic has any. A program that did not know them would call the topic healthy.
var doubts = feature{name: "doubts", need: byWriters, isUsed: func(m *Manifest) bool { return len(m.Doubts) > 0 }}

// HasDoubt reports whether the version has a doubt of a kind.
func (m *Manifest) HasDoubt(kind DoubtKind) bool {
	return slices.ContainsFunc(m.Doubts, func(d Doubt) bool { return d.Kind == kind })
}

// raise stores doubts. One of a kind that m has keeps its reason and its time.
func (m *Manifest) raise(raised []Doubt) {
	for _, d := range raised {
		m.Doubts = slices.Clone(m.Doubts)
		i := slices.IndexFunc(m.Doubts, func(known Doubt) bool { return known.Kind == d.Kind })
		if i < 0 {
			i = len(m.Doubts)
			m.Doubts = append(m.Doubts, Doubt{Kind: d.Kind, Reason: d.Reason, Since: m.Time})
		}
		m.Doubts[i].Version = m.Version
		m.Doubts[i].Resending = m.Doubts[i].Resending.join(d.Resending)
	}
}

// Settle removes doubts, because a user has acknowledged them or a job has repaired their cause. It conflicts with nothing.
// It can be committed by itself, or as a part of an Append.
type Settle struct {
	Kinds []DoubtKind

	// Through is the version that the user or the job has seen. A doubt with a later case stays.
	Through Version
}

func (Settle) kind() string { return "settle" }

func (e Settle) apply(_ context.Context, m *Manifest) error {
	m.Doubts = slices.DeleteFunc(slices.Clone(m.Doubts), func(d Doubt) bool {
		return d.Version <= e.Through && slices.Contains(e.Kinds, d.Kind)
	})
	return nil
}

func (d Doubt) String() string { return fmt.Sprintf("%s: %s", d.Kind, d.Reason) }
