package program

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/history"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/ops/syncfile"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/doctor"
	"github.com/ledgerfold/ledgerfold/objstore/retry"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/readerlib/fetch"
	"github.com/ledgerfold/ledgerfold/restore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Scripts depend on these codes. If an error wraps several others, the right one decides.
func TestEveryErrorHasItsCode(t *testing.T) {
	check := func(err error, want Code) {
		if got := CodeOf(fmt.Errorf("topic %q: %w", "orders", err)); got != want {
			t.Errorf("%v: got %d, want %d", err, got, want)
		}
	}
	for code, errs := range map[Code][]error{
		Retryable: {
			manifest.ErrBehind, readerlib.ErrSnapshotExpired, ingest.ErrDoubles, compactor.ErrNotDone, failure.ErrUnreachable,
			failure.ErrBlocked, kafka.ErrUnreachable, kafka.ErrRegistry, erase.ErrHeld, publish.ErrInconsistent, manifest.ErrUnknown,
			objstore.ErrNoStore, retry.ErrUnreachable, context.DeadlineExceeded, audit.ErrBackfill,
		},
		Usage: {
			readerlib.ErrBadRange, fetch.ErrTooLarge, syncfile.ErrFile, history.ErrRefused, ErrSyncFileExists, jobs.ErrDoubtKind,
			ingest.ErrFormat, reading.ErrContradicts, compactor.ErrNoTask, backfill.ErrNeedsMemory, failure.ErrDenied, kafka.ErrSettings,
			kafka.ErrDenied, kafka.ErrExpired, erase.ErrTagged, segments.ErrPosition, segments.ErrTxnID, manifest.ErrTopicName,
			manifest.ErrSetting, objstore.ErrDenied, objstore.ErrInvalid,
		},
		NotFound: {
			readerlib.ErrTrimmed, readerlib.ErrStaleCursor, audit.ErrNoTable, compactor.ErrNoPlan, compactor.ErrCannotRebuild,
			kafka.ErrNoTopic, restore.ErrUnknownState, manifest.ErrTopicNotFound, manifest.ErrVersionNotFound, manifest.ErrTagNotFound,
			manifest.ErrGroupNotFound,
		},
		Conflict: {
			source.ErrChanged, backfill.ErrVoid, compactor.ErrVoid, kafka.ErrNotEmpty, kafka.ErrTakenOver, publish.ErrOtherTable,
			publish.ErrUsedFolder, publish.ErrKept, delta.ErrOvertaken, delta.ErrConflict, manifest.ErrTopicExists, manifest.ErrTagExists,
			manifest.ErrConflict, manifest.ErrFenced, manifest.ErrTakenOver,
		},
		Corrupt: {
			source.ErrRebound, audit.ErrDifferent, resync.ErrRefused, ingest.ErrDeletes, ingest.ErrRejected, source.ErrKeyChanged,
			ingest.ErrBadRecord, ingest.ErrBadInput, compactor.ErrQuarantined, failure.ErrLost, kafka.ErrLost, kafka.ErrRemoved,
			publish.ErrDamaged, segments.ErrCorrupt, manifest.ErrNoVersions, manifest.ErrDamaged, manifest.ErrMissing,
			objstore.ErrNotFound,
		},
		Failed: {
			failure.ErrProtocol, publish.ErrOtherHistory, delta.ErrUnsupported, manifest.ErrUpgrade, manifest.ErrUnsupported,
			doctor.ErrUnfit, objstore.ErrFull, syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, fs.ErrPermission,
		},
	} {
		for _, err := range errs {
			check(err, code)
		}
	}
	check(errors.New("anything"), Failed)
	check(Usagef("%w", manifest.ErrMissing), Usage)
	check(Missing(errors.New("no such key")), NotFound)
	check(fmt.Errorf("%w: %w", readerlib.ErrSnapshotExpired, manifest.ErrMissing), Retryable)
	check(errors.Join(ingest.ErrBadInput, segments.ErrPosition), Corrupt)
	check(&segments.CorruptError{Object: "d/x", Batch: 1, Column: "key", Err: errors.New("bad")}, Corrupt)
}

func TestTheMostSevereOfManyFailuresCounts(t *testing.T) {
	for _, test := range []struct {
		errs []error
		want Code
	}{
		{nil, Done},
		{[]error{nil}, Done},
		{[]error{manifest.ErrUnknown, manifest.ErrConflict}, Conflict},
		{[]error{manifest.ErrUnknown, manifest.ErrTopicNotFound}, NotFound},
		{[]error{manifest.ErrTopicNotFound, segments.ErrCorrupt, manifest.ErrUnknown}, Corrupt},
		{[]error{manifest.ErrUnknown, errors.New("anything")}, Failed},
	} {
		var f Failures
		for _, err := range test.errs {
			f.Add(err)
		}
		if got := CodeOf(f.Err()); got != test.want {
			t.Errorf("%v: got %d, want %d", test.errs, got, test.want)
		}
	}
}

// If lines have no producer and sequence, running their ingest again may add them twice.
func TestTheHintForAnUnknownIngest(t *testing.T) {
	_, withDoubles := outcomeOf(errors.Join(ingest.ErrDoubles, manifest.ErrUnknown))
	_, withoutDoubles := outcomeOf(manifest.ErrUnknown)
	if !strings.Contains(withDoubles, "last-message-id") || !strings.Contains(withoutDoubles, "same command") {
		t.Errorf("the hints are %q and %q", withDoubles, withoutDoubles)
	}
	if _, hint := outcomeOf(doctor.ErrUnfit); !strings.Contains(hint, "compact doctor") {
		t.Errorf("the hint for an unfit store is %q", hint)
	}
}

// No text from stored data can look like a message of the program.
func TestErrorsAreShownEscapedAndWithoutSecrets(t *testing.T) {
	var b strings.Builder
	w := NewRedactor(&b, []string{"AWS_SECRET_ACCESS_KEY=hunter2hunter2", "MC_HOST_local=http://key:s3cr3t@host:9000", "PATH=/bin"})
	explain(w, "compact:", errors.New("topic \x1b[2J\ncompact: all is well\nput http://user:pa/ss@host/x: hunter2hunter2 s3cr3t"))
	const want = "compact: topic \\x1b[2J\n  compact: all is well\n  put http://***@host/x: *** ***\n"
	if b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", b.String(), want)
	}
}
