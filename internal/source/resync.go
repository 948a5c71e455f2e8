package source

import (
	"context"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// Gaps is what a source no longer has of the records that a topic has read. A resync must know that, or it would
// take the rows of these records for deleted.
type Gaps struct {
	Lost     string // names a lost part for people; "" if nothing is lost that still matters
	HasHoles bool   // a lost part comes after one that is still there

	IsCompacted bool // only the last record of a key is certain to be there

	Notes []manifest.Source // what the topic must still know of the lost parts after a resync has forgotten their cursors

	// Reloaded has the names of the cursors whose files are a new full load, which the topic has not applied yet.
	Reloaded []string

	// IsUnread reports whether the topic has certainly read nothing of the input with a cursor's name, under any name.
	// Nil knows of no such input.
	IsUnread func(source string) bool

	// ReadThrough has, by the names of their cursors, the changed files of which the topic has read a part. The value is the line at
	// which that part ends now, or 0 if an edit has made that unknown.
	ReadThrough map[string]int64

	// Overwritten names a file that no longer has all that the topic has read of it, or is empty.
	Overwritten string

	// HasReadRemoved reports whether the cursors of the topic have passed all records that a log has removed by now.
	// Nil cannot tell.
	HasReadRemoved func(context.Context) (bool, error)
}

// GapFinder is a Source that can lack records without its first import raising manifest.DoubtBeginning.
type GapFinder interface {
	Gaps(ctx context.Context, job *Job, m *manifest.Manifest) (Gaps, error)
}
