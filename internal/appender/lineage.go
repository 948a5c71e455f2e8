package appender

import (
	"cmp"
	"fmt"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Reasons for the doubt lost_value.
const (
	reasonOvertaken = "an update of a primary key came before the last events of the old key, so its unsent columns may have older values"
	reasonInherited = "an update of a primary key took its unsent columns from a row whose values are missing or may be outdated"
)

// A lineage says whether the inherited columns of a value can be trusted. Rows that inherit from each other share one.
// A nil lineage is exact.
type lineage struct {
	reason  string // why the value is in doubt, or empty
	parents [2]*lineage
}

func lackingColumn(name string) *lineage {
	return &lineage{reason: fmt.Sprintf("an update has not sent the column %q, and the topic has no older value for it", name)}
}

// doubt returns the reason for a doubt, or "". It includes those of the parents only after handovers.resolve.
func (l *lineage) doubt() string {
	if l == nil {
		return ""
	}
	return l.reason
}

// handovers has the lineages of a segment's key updates, parents first.
//
// The insert of a key update can come before its delete, because the two can be in different partitions. The inherited
// values are then right only if the delete is the next message of the old key. They may have been passed on by that time.
type handovers []*lineage

// insertID is equal for the copies of an insert that a connector sends again.
type insertID struct {
	row  *olderRow
	time segments.Null[segments.Millis]
}

// handover is a key update that has taken values from a row before its delete came.
type handover struct {
	insert  insertID
	lineage *lineage
}

// add returns the lineage of a value with columns from the row of its old key. own is that of its own key's row.
func (h *handovers) add(insert insertID, old *olderRow, own *lineage) *lineage {
	if old.Deletes && old.last == nil {
		return own
	}
	l := &lineage{parents: [2]*lineage{old.last, own}}
	switch {
	case old.Deletes:
	case old.handover != nil && old.handover.insert == insert:
		l.parents[0] = old.handover.lineage
	default:
		l.reason = reasonOvertaken
		old.handover = cmp.Or(old.handover, &handover{insert, l}) // one delete confirms one insert
	}
	*h = append(*h, l)
	return l
}

// settleHandover takes the next message of the row's key.
func (r *olderRow) settleHandover(isDelete bool) {
	if r.handover != nil && isDelete {
		r.handover.lineage.reason = ""
	}
	r.handover = nil
}

// doubt returns why the row needs the doubt lost_value, or "".
func (r *olderRow) doubt() string {
	if !r.Deletes && r.last.doubt() == reasonOvertaken { // fold=first may hide this value until a later segment moves it
		return reasonOvertaken
	}
	return r.shown.doubt()
}

// resolve passes doubts on to their heirs at the end of the segment, and reports whether there are any.
func (h *handovers) resolve() (hasDoubt bool) {
	for _, l := range *h {
		l.reason = cmp.Or(l.reason, l.parents[0].doubt(), l.parents[1].doubt())
		hasDoubt = hasDoubt || l.reason != ""
	}
	return hasDoubt
}
