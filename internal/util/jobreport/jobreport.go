// Package jobreport describes what a job has done to the rows of a topic. The table of doubts in package manifest decides which
// doubts that settles, so no job has a list of its own.
package jobreport

// Job is a kind of work that can remove the cause of a doubt.
type Job int

// The jobs.
const (
	Resync            Job = iota + 1 // the whole source was read again, and the differences were appended
	Export                           // a complete export without rejects has become the state of the topic
	ConnectorSnapshot                // a change stream has sent all its rows again
	Comparison                       // the topic is compared with a snapshot of its database table
	Rebuild                          // the compacted view was computed again under the current fold and order
	FoldRestored                     // the fold and order are again those under which all rows were compacted
	DeleteColumnFound                // inputs have had all columns of delete-when
	MarksGone                        // the table shows no inexact row any more
	Audit                            // an audit has found that the topic equals its source
	Publish                          // the tables were brought up to date
	OldPartsReplaced                 // a full load of AWS DMS no longer has parts of the load before it
	CleanLoad                        // a new full load of AWS DMS has replaced all rows, and its folder has no older file
)

// Report is what one job has done.
type Report struct {
	Job Job

	// KeptRows says that some stored rows have stayed, although the source had other rows for their keys, or could not confirm them.
	KeptRows bool

	// IsSameLog says that a resync has read the very log of a broker that had filled the topic.
	IsSameLog bool

	// IsOfSync says that an export is the source of the topic. Otherwise it is a manual import.
	IsOfSync bool
}

// RunRepair is the remedy of the doubts that need nothing from a person.
const RunRepair = "run `compact repair TOPIC`"
