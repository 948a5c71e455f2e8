package cursor

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// This file judges the records that Kafka has removed before a topic could read them.

// DoubtOfStart returns the doubt about a partition that starts behind the next offset that a topic needs.
func DoubtOfStart(partition string, next, start int64, isFirstImport bool) manifest.Doubt {
	removed := fmt.Sprintf("Kafka had removed offsets %s of %s", manifest.Offsets{First: next, End: start}, cmp.Or(partition, "the partition"))
	if isFirstImport {
		return manifest.Doubt{Kind: manifest.DoubtBeginning, Reason: removed + " when it was read from its start, so rows may be missing"}
	}
	return manifest.Doubt{Kind: manifest.DoubtMissedRecords, Reason: removed + " before they were read, so changes are missing"}
}

// deletesFor returns how long the broker keeps a delete. If that is not known, it is Kafka's default.
func (l Log) deletesFor() time.Duration {
	if l.DeletesFor == 0 || l.DeletesUnknown {
		return 24 * time.Hour
	}
	return max(l.DeletesFor, 0)
}

// KeepsDeletesSince reports whether the log still has all deletes that were written after it was last read to its end.
// It is also true if one of the two times is not known, as with files.
func (l Log) KeepsDeletesSince(readAt time.Time) bool {
	if readAt.IsZero() || l.EndAt.IsZero() {
		return true
	}
	return !l.DeletesUnknown && l.EndAt.Sub(readAt) <= l.deletesFor()
}

// JudgeGap decides what follows if compaction has removed unread records from an offset on. Without a doubt and an
// error, none of them was a delete that the topic needs. readAt is when the log was last read to its end, or zero.
func (l Log) JudgeGap(from int64, readAt time.Time, allowIncomplete bool) ([]manifest.Doubt, error) {
	if l.KeepsDeletesSince(readAt) {
		return nil, nil
	}
	cause := fmt.Sprintf("keeps deletes of keys for %s only, but the log was last read at %s", l.deletesFor(), readAt.Format(time.RFC3339))
	if l.DeletesUnknown {
		cause = "does not tell delete.retention.ms, which needs the permission DescribeConfigs on the topic"
	}
	reason := fmt.Sprintf("the broker has deleted records from offset %d on, and %s: keys that were deleted since may keep their values", from, cause)
	if l.DeletesUnknown || allowIncomplete {
		return []manifest.Doubt{{Kind: manifest.DoubtMissedRecords, Reason: reason}}, nil
	}
	return nil, option.Errorf("%s; run %w, or ingest the whole log into a new topic; %s", reason, commandline.Resync(""), goOn)
}

// IsDue reports whether a topic should note that it has read the log, although nothing was new since readAt. If the
// broker keeps no deletes, no note could help a later import.
func (l Log) IsDue(readAt time.Time) bool {
	return l.deletesFor() > 0 && l.EndAt.Sub(readAt) >= l.deletesFor()/2
}
