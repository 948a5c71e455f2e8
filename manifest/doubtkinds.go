package manifest

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
)

// DoubtKind says what is in doubt. A topic has at most one Doubt of each kind. Later releases can add kinds.
type DoubtKind string

// The kinds of doubts.
const (
	DoubtBeginning      DoubtKind = "missing_beginning" // the source had lost its first records before they were read
	DoubtMissedRecords  DoubtKind = "missed_records"    // the source may have removed later records before they were read
	DoubtLostValue      DoubtKind = "lost_value"        // an update lacked a value, and the topic had no older one
	DoubtLateFile       DoubtKind = "late_file"         // rows of a file may have replaced those of a later file
	DoubtOlderRow       DoubtKind = "older_row"         // a row has replaced one with a newer event time
	DoubtFold           DoubtKind = "changed_fold"      // rows were compacted under another fold or order
	DoubtUntimed        DoubtKind = "untimed_rows"      // rows lack the event time by which the topic is ordered
	DoubtInput          DoubtKind = "unsure_input"      // an input may have been misread
	DoubtRejects        DoubtKind = "rejected_records"  // records were rejected, so their changes are missing
	DoubtOtherSource    DoubtKind = "other_source"      // the topic was filled from two sources
	DoubtResync         DoubtKind = "partial_resync"    // a resync was interrupted, or has kept rows that it could not check
	DoubtLaterTime      DoubtKind = "later_time"        // rows keep a later event time than their source has for them
	DoubtReusedColumn   DoubtKind = "reused_column"     // rows have values of a dropped column whose name is used again
	DoubtRestored       DoubtKind = "restored"          // a restore has undone changes that the source of a sync has sent
	DoubtDeleteColumn   DoubtKind = "no_delete_column"  // no input has had the column that marks deletes
	DoubtFileOrder      DoubtKind = "unknown_order"     // files share keys, and nothing tells which of them is newer
	DoubtErasedRows     DoubtKind = "erased_rows"       // a resync has left out rows of erased keys that the source may have sent again
	DoubtLogGap         DoubtKind = "log_gap"           // the log lacks changes of a database, or has inexact ones
	DoubtUnerased       DoubtKind = "unerased_rows"     // a repair may have added erased rows under other keys
	DoubtChanges        DoubtKind = "suspect_changes"   // a history has copied a log that was in doubt
	DoubtRemovedFile    DoubtKind = "removed_file"      // a file was removed before all its rows were imported
	DoubtRemovedSetting DoubtKind = "removed_setting"   // a setting has left the sync file, and the topic still has its value
	DoubtOtherColumns   DoubtKind = "other_columns"     // a file seems to be of another table
	DoubtWrongTable     DoubtKind = "wrong_table"       // an audit has found that a table differs from its topic
	DoubtWrongRows      DoubtKind = "wrong_rows"        // an audit has found that the topic differs from its source
	DoubtLostUpdate     DoubtKind = "lost_update"       // an update of MongoDB had no document, and its key has had no later message
	DoubtEmptiedFolder  DoubtKind = "emptied_folder"    // all files of AWS DMS were removed at once, as after a TRUNCATE
	DoubtMixedSchemas   DoubtKind = "mixed_schemas"     // stored rows could not follow a change of their Avro schema
	DoubtMisleadingTime DoubtKind = "misleading_time"   // event times have chosen a change event, although another one seems to be newer
	DoubtLostColumn     DoubtKind = "lost_column"       // a column has gone or was renamed. The rows are right, so the topic is not suspect
)

// doubtRule is all that the program knows of a kind of doubt.
type doubtRule struct {
	kind       DoubtKind
	scope      doubtScope
	repairedBy []settles // any one of them settles it; a user can always acknowledge it
	tries      chooses   // nil: only a person can act
	remedy     string    // see DoubtKind.Remedy
}

// doubtScope says what a doubt is about.
type doubtScope int

const (
	// ofLog: the log may lack changes of the source, or have wrong ones. A repair retracts no message, so a history stays suspect.
	ofLog doubtScope = iota

	// ofRows: only the current rows are in doubt.
	ofRows

	// ofQueries: the rows are right, but queries may no longer be.
	ofQueries
)

// settles reports whether the work of a job has removed the cause of a doubt of a version.
type settles func(r jobreport.Report, m *Manifest, d Doubt) bool

const (
	runRepair = jobreport.RunRepair
	sendAgain = "let the source send all rows again (for Debezium, with a new blocking snapshot)"
)

var doubtRules = []doubtRule{
	{DoubtBeginning, ofLog, []settles{by(jobreport.Resync), byAny(jobreport.ConnectorSnapshot)}, nil,
		sendAgain + ". Only such a snapshot ends the doubt by itself; after any other, or if no row is missing, run `compact acknowledge TOPIC missing_beginning`"},
	{DoubtMissedRecords, ofLog, []settles{by(jobreport.Resync)}, resync,
		"let the source send all rows again unless it still has them, then " + runRepair},
	{DoubtLostValue, ofLog, []settles{by(jobreport.Resync), by(jobreport.Comparison), bySnapshotUnlessMarked, byLastMark}, nil,
		sendAgain + "; if sync reads a database directly, its next cycle does that. " +
			"With fold=first, neither repairs a row: delete the row in the database and insert it again, or run `compact acknowledge TOPIC lost_value`"},
	{DoubtLateFile, ofLog, []settles{by(jobreport.Resync), byLastPartOfLoad, byCleanLoad}, resync, runRepair},
	{DoubtOlderRow, ofLog, []settles{by(jobreport.Resync), byRebuildInEventOrder}, rebuildInEventOrder,
		"run `compact set TOPIC order=event_time` and `compact repair TOPIC`; if the sync file sets order, change it there too. " +
			"That order needs fold=last: a topic that needs fold=partial must get the rows of its source in order, and then `compact sync FILE --resync TOPIC`"},

	// A rebuild computes the history again, too.
	{DoubtFold, ofRows, []settles{by(jobreport.Resync), by(jobreport.Rebuild), by(jobreport.FoldRestored)}, always(jobreport.Rebuild), runRepair},

	{DoubtUntimed, ofLog, []settles{by(jobreport.Resync)}, resync, "name the event time or set order=position, then " + runRepair},
	{DoubtInput, ofLog, []settles{by(jobreport.Resync), by(jobreport.Export)}, resync, "correct the input or the options for reading it, then " + runRepair},
	{DoubtRejects, ofLog, []settles{by(jobreport.Resync), by(jobreport.Export)}, resync,
		"correct the input or the options for reading it, or raise max-memory for a record that did not fit, then " + runRepair +
			"; or, if the input cannot be edited, send or ingest the corrected rejects, then run `compact acknowledge TOPIC rejected_records`"},
	{DoubtOtherSource, ofLog, []settles{by(jobreport.Resync)}, resync, runRepair},

	// Every long resync has it until its last commit. One that keeps rows raises it again.
	{DoubtResync, ofRows, []settles{byAny(jobreport.Resync)}, resync, "let the source send what it lacks, if anything, then " + runRepair},

	{DoubtLaterTime, ofLog, []settles{by(jobreport.Resync)}, resyncInPositionOrder,
		"give the source a new topic; or, if its rows come in order, set order=position and " + runRepair},
	{DoubtReusedColumn, ofLog, []settles{byResyncOfOtherLog, by(jobreport.ConnectorSnapshot)}, nil, sendAgain},

	// The user has asked for these changes, so nothing undoes them unasked.
	{DoubtRestored, ofRows, []settles{by(jobreport.Resync), by(jobreport.Export), by(jobreport.Comparison)}, nil,
		"run `compact acknowledge TOPIC restored` to keep the restored rows (until a sync compares all rows, as for a full export or a full load of DMS), " +
			"or `compact sync FILE --resync TOPIC` to return to those of the source"},

	// It usually ends with the first delete, and nothing was wrong.
	{DoubtDeleteColumn, ofRows, []settles{by(jobreport.Resync), by(jobreport.DeleteColumnFound)}, resync,
		"correct or remove delete-when, then " + runRepair + "; if the name is right, the first input with the column ends the doubt"},

	{DoubtFileOrder, ofLog, []settles{by(jobreport.Resync)}, resync,
		"set file-order to time if the file that was written last is the newest, or to name if the last path is; then " + runRepair},

	// The cursors have passed these records, so each later resync leaves them out, too.
	{DoubtErasedRows, ofLog, nil, nil,
		"let the source send all rows again if it still has rows of erased keys, then run `compact acknowledge TOPIC erased_rows`"},

	{DoubtLogGap, ofLog, []settles{byResyncUnlessEventTable}, nil,
		"missing or wrong changes in the topic's log cannot be repaired, so run `compact acknowledge TOPIC log_gap`"},

	// The rows stay under their new keys, which no erasure names.
	{DoubtUnerased, ofLog, nil, nil, "delete the erased rows in the database, erase their new keys, then run `compact acknowledge TOPIC unerased_rows`"},

	{DoubtChanges, ofLog, nil, nil,
		"if the main topic is not ok, repair it, which adds its corrections to the history; earlier rows stay as they are, so then run " +
			"`compact acknowledge TOPIC suspect_changes`"},

	// Neither the topic nor the source may have had any row of that file.
	{DoubtRemovedFile, ofLog, nil, nil, "restore the file if you can, and import it; then run `compact acknowledge TOPIC removed_file`"},

	// The sync settles it when the setting is back in its file, or has its default.
	{DoubtRemovedSetting, ofRows, nil, nil,
		"put the setting into the sync file with the value that you want, and sync; or keep the value with `compact acknowledge TOPIC removed_setting`"},

	// A resync raises it again as long as the source has the file, so a person must act first.
	{DoubtOtherColumns, ofLog, []settles{by(jobreport.Resync)}, nil,
		"if the file is wrong, correct or remove it, bring back any other imported file that was removed, and run " +
			"`compact repair TOPIC --missing delete`, after which its columns hold only nulls; if it is right, run `compact acknowledge TOPIC other_columns`"},

	// It ends with the last Audit.WrongIn.
	{DoubtWrongTable, ofRows, nil, always(jobreport.Publish), runRepair + ", or wait for the next publish"},

	{DoubtWrongRows, ofLog, []settles{by(jobreport.Resync), by(jobreport.Comparison), by(jobreport.Audit)}, resync,
		runRepair + "; if sync reads a database directly, its next cycle does that"},

	// It usually ends with the delete of the document; see package internal/append/appender.
	{DoubtLostUpdate, ofRows, []settles{by(jobreport.Resync), by(jobreport.ConnectorSnapshot)}, nil,
		"if the document was deleted, its delete ends the doubt. Otherwise set capture.mode=change_streams_update_full for the connector, " +
			"and take a new blocking snapshot"},

	// Only a person knows who has removed the files. A history cannot get the deletes at their time, but the repair adds them.
	{DoubtEmptiedFolder, ofRows, []settles{by(jobreport.Resync), by(jobreport.Export)}, nil,
		"if the table was truncated, run `compact repair TOPIC --missing delete`; if you remove imported files yourself, run " +
			"`compact acknowledge TOPIC emptied_folder`, which holds until the next full load"},

	// A resync meets the same records in the same order. After a move to another registry, it may even misread the older ones.
	{DoubtMixedSchemas, ofLog, []settles{by(jobreport.Resync)}, nil,
		"let the source send the older rows again, or adapt your queries to them; then run `compact acknowledge TOPIC mixed_schemas`"},

	// The log has all changes. A resync under the same order raises it again, unless a late file was the cause.
	{DoubtMisleadingTime, ofRows, []settles{by(jobreport.Resync), byRebuildInPositionOrder}, rebuildInPositionOrder,
		"if a file has come late or twice, run `compact sync FILE --resync TOPIC`. " +
			"Only if no event or file has, as in a Kafka topic, run `compact set TOPIC order=position` and `compact repair TOPIC`; " +
			"if the sync file sets order, change it there too. Otherwise take a new snapshot while the table is idle, which corrects all rows " +
			"except those whose delete has lost; then run `compact acknowledge TOPIC misleading_time`"},

	{DoubtLostColumn, ofQueries, nil, nil, "check the queries that use the column, then run `compact acknowledge TOPIC lost_column`"},
}

// chooses returns the job that "compact repair" tries for a doubt of a version, or 0 if a person must act first.
type chooses func(m *Manifest) jobreport.Job

func always(job jobreport.Job) chooses { return func(*Manifest) jobreport.Job { return job } }

func resync(*Manifest) jobreport.Job { return jobreport.Resync }

func rebuildInEventOrder(m *Manifest) jobreport.Job {
	if m.Settings.EventTimeOrder {
		return jobreport.Rebuild
	}
	return 0
}

func rebuildInPositionOrder(m *Manifest) jobreport.Job {
	if m.Settings.EventTimeOrder {
		return 0
	}
	return jobreport.Rebuild
}

func resyncInPositionOrder(m *Manifest) jobreport.Job {
	if m.Settings.EventTimeOrder {
		return 0
	}
	return jobreport.Resync
}

// RepairFor returns the job that may end a kind of doubt of this version, or 0 if only a person can. It is for the jobs of this module.
func (m *Manifest) RepairFor(kind DoubtKind) jobreport.Job {
	if tries := kind.rule().tries; tries != nil {
		return tries(m)
	}
	return 0
}

// by is the usual repair: a job whose rows have replaced all stored ones.
func by(job jobreport.Job) settles {
	return func(r jobreport.Report, _ *Manifest, _ Doubt) bool { return r.Job == job && !r.KeptRows }
}

// byAny is a job that repairs even if it has kept rows.
func byAny(job jobreport.Job) settles {
	return func(r jobreport.Report, _ *Manifest, _ Doubt) bool { return r.Job == job }
}

// bySnapshotUnlessMarked leaves a doubt with marks behind it to those: they show whether the snapshot had the rows.
func bySnapshotUnlessMarked(r jobreport.Report, m *Manifest, d Doubt) bool {
	return by(jobreport.ConnectorSnapshot)(r, m, d) && !d.Resending.HasMarks
}

// byLastMark does not hold for the doubts of earlier releases, which have marked no rows.
func byLastMark(r jobreport.Report, _ *Manifest, d Doubt) bool {
	return r.Job == jobreport.MarksGone && d.Resending.HasMarks
}

// byLastPartOfLoad ends a doubt that only came from a cycle in the middle of a full load. An event table still shows the rows of that cycle.
func byLastPartOfLoad(r jobreport.Report, m *Manifest, d Doubt) bool {
	return by(jobreport.OldPartsReplaced)(r, m, d) && d.OldPartsIn == d.Version && !m.IsEventTable()
}

// byCleanLoad does not hold for an event table, which still shows the rows of the late files.
func byCleanLoad(r jobreport.Report, m *Manifest, d Doubt) bool {
	return by(jobreport.CleanLoad)(r, m, d) && !m.IsEventTable()
}

func byRebuildInEventOrder(r jobreport.Report, m *Manifest, d Doubt) bool {
	return by(jobreport.Rebuild)(r, m, d) && m.Settings.EventTimeOrder
}

func byRebuildInPositionOrder(r jobreport.Report, m *Manifest, d Doubt) bool {
	return by(jobreport.Rebuild)(r, m, d) && !m.Settings.EventTimeOrder
}

// byResyncOfOtherLog does not trust the same log again, because Kafka's compaction can remove the events that show the cause,
// and keep those with its old values.
func byResyncOfOtherLog(r jobreport.Report, m *Manifest, d Doubt) bool {
	return by(jobreport.Resync)(r, m, d) && !r.IsSameLog
}

// byResyncUnlessEventTable excepts a table that shows the log itself, which still lacks the changes.
func byResyncUnlessEventTable(r jobreport.Report, m *Manifest, d Doubt) bool {
	return by(jobreport.Resync)(r, m, d) && !m.IsEventTable()
}

// rule returns the row of a kind. Nothing repairs a kind of a later release.
func (k DoubtKind) rule() doubtRule {
	if i := slices.IndexFunc(doubtRules, func(r doubtRule) bool { return r.kind == k }); i >= 0 {
		return doubtRules[i]
	}
	return doubtRule{kind: k, scope: ofLog, remedy: "a later release has raised it; use that release to see its remedy"}
}

// DoubtKinds lists the kinds that this release knows.
func DoubtKinds() []DoubtKind {
	kinds := make([]DoubtKind, len(doubtRules))
	for i, r := range doubtRules {
		kinds[i] = r.kind
	}
	return kinds
}

// Remedy says what repairs the cause. TOPIC and FILE stand for the topic and its sync file.
func (k DoubtKind) Remedy() string { return k.rule().remedy }

// isAboutLog reports whether a doubt makes the history of its topic suspect. Marked rows do that only if they reach the history.
func (d Doubt) isAboutLog() bool { return d.Kind.rule().scope == ofLog && !d.Resending.HasMarks }

func (d Doubt) isRepairedBy(r jobreport.Report, m *Manifest) bool {
	return slices.ContainsFunc(d.Kind.rule().repairedBy, func(settles settles) bool { return settles(r, m, d) })
}

// SettledBy returns the edit that removes the doubts of this version that a job has repaired, and clears EditedIn. Its Kinds are
// empty if there is nothing to do. It is for the jobs of this module.
func (m *Manifest) SettledBy(r jobreport.Report) Settle {
	settle := Settle{Through: m.Version}
	for _, d := range m.Doubts {
		if d.isRepairedBy(r, m) {
			settle.Kinds = append(settle.Kinds, d.Kind)
		}
	}
	if m.EditedIn != 0 && endsEdits(r) {
		settle.Kinds = append(settle.Kinds, comparedEdits)
	}
	return settle
}
