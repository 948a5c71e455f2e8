package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"syscall"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/backfill"
	"github.com/ledgerfold/ledgerfold/internal/history"
	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/internal/limits"
	"github.com/ledgerfold/ledgerfold/internal/reading"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/failure"
	"github.com/ledgerfold/ledgerfold/internal/source/resync"
	"github.com/ledgerfold/ledgerfold/internal/syncfile"
	"github.com/ledgerfold/ledgerfold/internal/util/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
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

	"github.com/ledgerfold/ledgerfold/internal/audit"
)

// Code is the exit code of a program. Schedulers can run a command again after
// Retryable and Conflict; the other failures need a person.
type Code int

// The codes. Scripts depend on them.
const (
	Done       Code = 0 // done, or nothing to do
	Failed     Code = 1 // any other failure
	Usage      Code = 2 // wrong arguments, settings or credentials
	NotFound   Code = 3 // a topic, version, tag, key or file does not exist
	Retryable  Code = 4 // the store is unreachable, or the outcome of a commit unknown
	Conflict   Code = 5 // other writers were faster every time, or the name is taken
	Corrupt    Code = 6 // a bad input line, or stored data is damaged
	Interrupt  Code = 130
	Terminated Code = 143
)

// ErrSyncFileExists is the error of "compact init", which never overwrites a file.
var ErrSyncFileExists = errors.New(commandline.DefaultFile + " already exists")

// Hints that several errors share. A command that commits more than once may have done
// so before it failed.
const (
	hintRestore = "other stored data is kept. `compact repair TOPIC --verify` rebuilds key indexes (x/). Restore other objects from a backup; see docs/reference/operations.md"
	hintFull    = "earlier commits are kept, and nothing else was changed. Free some space, for example with `compact trim` and `compact gc`, or make the store writable; then run the same command again"
	hintRetry   = "no data is lost; run the same command again"
)

// The hints of limits.NeedsMemory.
const (
	hintMemory      option.Text = "earlier commits are kept. Give this and later commands on the topic that much memory, also in their container, and run again"
	hintLargeRecord option.Text = ". Or add {rejects FILE} to go on without such records; their values are not kept, so Pulsar and pipes also need {allow-incomplete}"
	hintLargeRow    option.Text = ". Or shrink or delete that row in its source; a history still has it then"
)

// outcomes give each error that callers can tell apart its exit code, and a hint: is the
// data safe, and what to type now. The first match counts.
var outcomes = []struct {
	err  error
	code Code
	hint option.Text
}{
	// It wraps the error of an object that is listed and gone.
	{manifest.ErrBehind, Retryable, "no data is lost, and earlier commits are kept. Run the same command again later; `compact doctor` tests whether the store can hold topics"},
	// It wraps manifest.ErrMissing, so it must be before it.
	{readerlib.ErrSnapshotExpired, Retryable, "no data is lost, and what was printed is correct. gc deleted the version during the read; read again"},
	{readerlib.ErrBadRange, Usage, ""},
	{readerlib.ErrTrimmed, NotFound, ""},
	{readerlib.ErrStaleCursor, NotFound, "nothing was printed. Discard what the job has derived from the topic, and read it again from the beginning"},
	{fetch.ErrTooLarge, Usage, ""},

	{syncfile.ErrFile, Usage, ""},
	{history.ErrRefused, Usage, ""},
	{ErrSyncFileExists, Usage, "nothing was changed. To add a source, run the same command with --dry-run and copy its entry into the file. To start over, delete the file"},
	{jobs.ErrDoubtKind, Usage, "nothing was changed. `compact status TOPIC` lists the doubts of a topic"},

	// It is a manifest.ErrConflict, and may be wrapped in an error of the input.
	{source.ErrChanged, Conflict, "no data is lost. Run the same command again; it reads the input as it is then"},

	{ingest.ErrFormat, Usage, ""},
	{reading.ErrContradicts, Usage, "nothing was added. Leave out the conflicting options, or use another topic. To use the new options from now on, add {reset-reading true}; existing messages do not change"},
	{source.ErrRebound, Corrupt, "nothing was added, and the table stays as it is"},
	{audit.ErrDifferent, Corrupt, "the topic is suspect now; run `compact repair`"},
	{audit.ErrNoTable, NotFound, "`compact sync` or `compact publish TOPIC` makes one; compact-iceberg audits an Iceberg table"},
	{resync.ErrRefused, Corrupt, "the resync has changed no row"},
	{ingest.ErrDeletes, Corrupt, "nothing was added or deleted"},
	// It wraps the error of the line, which may have another code.
	{ingest.ErrRejected, Corrupt, "the other records were added. Copy the rejected records to a new file, correct them there, and ingest it; docs/reference/inputs.md shows how. If a record did not fit into the memory, copy it from its source instead and raise the limit; with a sync file, raise the limit, and `compact repair` adds the record unless the topic has fold=all"},
	{source.ErrKeyChanged, Corrupt, "the events before this one were added, and no row is there twice; see docs/reference/primary-keys.md"},
	{ingest.ErrBadRecord, Corrupt, "the import stopped here, and earlier commits are kept. Fix the input or the options and run again, or add {rejects FILE} to set bad records aside and continue"},
	{ingest.ErrBadInput, Corrupt, "the import stopped here, and earlier commits are kept. Fix the input or the options and run again"},
	{ingest.ErrDoubles, Retryable, "no data is lost. `reader last-message-id TOPIC` shows what was added; run the rest of the input. If you use {source NAME} the next time, you can run the whole input again"},

	{compactor.ErrNoPlan, NotFound, "nothing was changed. If the plan was committed, `compact status TOPIC` shows the result. Otherwise make another with `compact plan TOPIC --save`"},
	{compactor.ErrNoTask, Usage, ""},
	{compactor.ErrNotDone, Retryable, "no data is lost. Run these tasks with `compact task PLAN INDEX`, then run the same command again"},
	{backfill.ErrNeedsMemory, Usage, "no data is lost. Give the task that much memory, or make another plan with the --max-memory of the tasks"},
	{backfill.ErrVoid, Conflict, "no data is lost. Make another plan with `compact plan TOPIC --backfill`, or let `compact sync` import the source"},
	{compactor.ErrVoid, Conflict, "no data is lost: another run compacted the topic, or its settings have changed. Make another plan with `compact plan TOPIC --save`"},
	{compactor.ErrCannotRebuild, NotFound, "the compacted view was not replaced. Without a sync file, ingest the source into a new topic. If the rows are right as they are, and the settings are meant only for new messages, run `compact acknowledge TOPIC changed_fold`"},
	{compactor.ErrQuarantined, Corrupt, "messages before the segment are compacted, and other data is not affected. Restore the object from a backup; the next run continues by itself"},

	{failure.ErrUnreachable, Retryable, "no data is lost, and earlier commits are kept. Check that the server is running, and its address; then run the same command again"},
	{failure.ErrBlocked, Retryable, "no data is lost, and earlier commits are kept. Run the same command again"},
	{failure.ErrDenied, Usage, "earlier commits are kept. Check the login (for Postgres also PGPASSWORD), and whether it may read the source"},
	{failure.ErrLost, Corrupt, "nothing was added after them"},
	{failure.ErrProtocol, Failed, "no data is lost, and earlier commits are kept"},

	{kafka.ErrSettings, Usage, "nothing was done. docs/reference/kafka-security.md has examples"},
	{kafka.ErrDenied, Usage, "earlier commits are kept. Check {kafka-user}, LEDGERFOLD_KAFKA_PASSWORD and {kafka-sasl}, and what the user may do (kafka-acls.sh --list)"},
	{kafka.ErrNoTopic, NotFound, "`kafka-topics.sh --bootstrap-server HOST:PORT --list` lists the topics, and with --create --topic TOPIC --partitions N it makes one"},
	{kafka.ErrUnreachable, Retryable, "no data is lost, and earlier commits are kept. Check that the brokers are running, their address, and whether they require TLS or a login ({kafka-security}, {kafka-user}); then run the same command again"},
	{kafka.ErrRegistry, Retryable, "no data is lost, and earlier commits are kept. Check {registry} and LEDGERFOLD_REGISTRY_SECRET; then run the same command again"},
	{kafka.ErrNotEmpty, Conflict, "nothing was written. Use an empty topic"},
	{kafka.ErrExpired, Usage, "messages that were committed before stay. Keep them: `kafka-configs.sh --bootstrap-server HOST:PORT --alter --entity-type topics --entity-name TOPIC --add-config retention.ms=-1`; then run the same command again"},
	{kafka.ErrLost, Corrupt, "nothing was added. To append everything that Kafka has now, use a new {source NAME}"},
	{kafka.ErrRemoved, Corrupt, "nothing was added after them. If they are lost, {allow-incomplete} goes on without them, too. Ingest more often, or let Kafka keep records for longer (retention.ms)"},
	{kafka.ErrTakenOver, Conflict, "no data is lost, and the other run continues"},

	{erase.ErrTagged, Usage, "nothing was erased. Delete the tags with `compact tag TOPIC NAME --delete`; then run the same command again"},
	{erase.ErrHeld, Retryable, "the keys are gone from the current version. The output lists the remaining copies, and the command that erases each"},

	{restore.ErrUnknownState, NotFound, "nothing was changed. `reader versions TOPIC` lists the versions that are kept; `compact tag` keeps one for good"},

	// It is a publish.ErrOtherTable, too.
	{publish.ErrOtherHistory, Failed, "the table was not changed, and may have rows that this store lacks. If another copy of the store publishes to it, give this one a table of its own. Otherwise run `compact repair TOPIC`, which gives it the rows of this store"},
	{publish.ErrInconsistent, Retryable, "the table was not changed, because it would show half of a transaction. Let `compact sync` catch up; then run the same command again"},
	{publish.ErrDamaged, Corrupt, "no message is lost: `compact repair TOPIC --verify` writes the table again from its topic"},
	{publish.ErrOtherTable, Conflict, "nothing was changed. Publish to another folder, or delete this one if nobody needs the table"},
	{publish.ErrUsedFolder, Conflict, "nothing was changed. Give the table a folder of its own, as in {to FOLDER/TOPIC}"},
	{publish.ErrKept, Conflict, "the table is up to date, and only what its owner keeps is left. Drop the tag or branch, or change the property, with an engine; then run the same command again"},
	{delta.ErrOvertaken, Conflict, "no data is lost, and the table is complete. Run the same command again"},
	{delta.ErrConflict, Conflict, "no data is lost, and the table is complete: others changed it each time. Run the same command again"},
	{delta.ErrUnsupported, Failed, "the table was not changed. Undo the change that the other program made; or delete the folder, and publish the topic again; or publish to another folder with {to}"},

	{segments.ErrCorrupt, Corrupt, hintRestore},
	{segments.ErrPosition, Usage, ""},
	{segments.ErrTxnID, Usage, ""},

	{manifest.ErrUpgrade, Failed, "nothing was changed, and no data is lost. Replace all programs of 0.1.0, then run `compact upgrade --all`; see docs/reference/upgrading.md"},
	{manifest.ErrNoVersions, Corrupt, "restore that folder from a backup or from the versions of the bucket; `compact delete TOPIC` removes what is left of the topic"},
	{manifest.ErrDamaged, Corrupt, "what was committed is kept, and messages can still be added. `compact status TOPIC` says how to get the objects back"},
	{manifest.ErrMissing, Corrupt, hintRestore},
	{manifest.ErrTopicNotFound, NotFound, "`compact topics` lists the topics; `compact sync` or `compact create TOPIC` creates one"},
	{manifest.ErrVersionNotFound, NotFound, "`reader versions TOPIC` lists the versions that can be read"},
	{manifest.ErrTagNotFound, NotFound, "`compact tag TOPIC NAME` makes a tag"},
	{manifest.ErrGroupNotFound, NotFound, "`reader groups TOPIC` lists the groups of a topic"},
	{manifest.ErrTopicExists, Conflict, "nothing was changed. `compact set TOPIC name=value` changes the settings of a topic"},
	{manifest.ErrTagExists, Conflict, "nothing was changed. --move moves the tag to another version"},
	{manifest.ErrConflict, Conflict, "no data is lost: other writers changed the topic each time. Run the same command again"},
	{manifest.ErrFenced, Conflict, "no data is lost: the run took longer than `compact gc` waits for it. Run the same command again"},
	{manifest.ErrTakenOver, Conflict, ""},
	{manifest.ErrUnknown, Retryable, "no data is lost, but it is not known whether this run was committed. Run the same command again; nothing is added twice"},
	{manifest.ErrTopicName, Usage, ""},
	{manifest.ErrSetting, Usage, ""},
	{manifest.ErrUnsupported, Failed, "nothing was changed. Update this program"},

	// It is an objstore.ErrInvalid, too.
	{doctor.ErrUnfit, Failed, "nothing was committed. Use another store: a folder, AWS S3, or one that passes `compact doctor URL`; see docs/stores.md"},
	{objstore.ErrDenied, Usage, "anything already stored is kept. Check the credentials and their permissions for the bucket: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (or your AWS profile) for s3://, or the variable of the alias for minio://, such as MC_HOST_local"},
	{objstore.ErrInvalid, Usage, "anything already stored is kept. Check the address of the store. Ledgerfold does not create buckets; use `mc mb` or `aws s3 mb` for that"},
	// Other packages handle objects that may be missing. So this one should exist.
	{objstore.ErrNotFound, Corrupt, hintRestore},
	{objstore.ErrFull, Failed, hintFull},
	{syscall.ENOSPC, Failed, hintFull},
	{syscall.EDQUOT, Failed, hintFull},
	{syscall.EROFS, Failed, hintFull},
	{fs.ErrPermission, Failed, "anything already stored is kept. Check the owner and the permissions of the file or folder"},

	{objstore.ErrNoStore, Retryable, "no data is lost. A web page, a login or a proxy answers at this address; check the endpoint and its port"},
	{retry.ErrUnreachable, Retryable, hintRetry + ". If it keeps failing, check the endpoint and that the server is running"},
	{context.DeadlineExceeded, Retryable, hintRetry},
}

// outcomeOf returns the exit code and the hint for an error.
func outcomeOf(err error) (Code, string) {
	if failures := (*Failures)(nil); errors.As(err, &failures) {
		return failures.code(), ""
	}
	if usage := (*UsageError)(nil); errors.As(err, &usage) {
		return Usage, usage.hint
	}
	if usage := (*source.UsageError)(nil); errors.As(err, &usage) {
		return Usage, usage.Hint.Spell(option.StyleOf(err))
	}
	if absent := (missing{}); errors.As(err, &absent) || errors.Is(err, source.ErrMissing) {
		return NotFound, ""
	}
	if memory, ok := errors.AsType[limits.NeedsMemory](err); ok {
		hint := hintMemory
		switch {
		case errors.Is(err, ingest.ErrBadRecord):
			hint += hintLargeRecord
		case memory.What == limits.StoredValue:
			hint += hintLargeRow
		}
		return Corrupt, hint.Spell(option.StyleOf(err))
	}
	for _, o := range outcomes {
		if errors.Is(err, o.err) {
			return o.code, o.hint.Spell(option.StyleOf(err))
		}
	}
	return Failed, ""
}

// CodeOf returns the exit code for an error.
func CodeOf(err error) Code {
	if err == nil {
		return Done
	}
	code, _ := outcomeOf(err)
	return code
}

// Problem is an error for people who don't see standard error.
type Problem struct {
	Error string `json:"error"`
	Hint  string `json:"hint,omitempty"` // what to do
}

// ProblemOf describes an error, without secrets.
func ProblemOf(err error) *Problem {
	_, hint := outcomeOf(err)
	return &Problem{Redact(err), hint}
}

// HTTPStatus returns the HTTP status that says the same as an exit code.
func (c Code) HTTPStatus() int {
	switch c {
	case Done:
		return http.StatusOK
	case Usage:
		return http.StatusBadRequest
	case NotFound:
		return http.StatusNotFound
	case Retryable:
		return http.StatusServiceUnavailable
	case Conflict:
		return http.StatusConflict
	case Corrupt:
		return http.StatusUnprocessableEntity
	}
	return http.StatusInternalServerError
}

// CodeIn returns the exit code of a command that ended with err, and which a signal may
// have ended by ending ctx.
func CodeIn(ctx context.Context, err error) Code {
	if err == nil || errors.Is(err, output.ErrClosed) {
		return Done
	}
	if code, yes := interrupted(ctx); yes {
		return code
	}
	return CodeOf(err)
}

// UsageError means that the command line, or a variable, is wrong. Nothing was done.
type UsageError struct {
	error
	hint string
}

// Usagef makes a UsageError.
func Usagef(format string, args ...any) *UsageError {
	return &UsageError{error: fmt.Errorf(format, args...)}
}

// WithHint adds what to type instead.
func (e *UsageError) WithHint(format string, args ...any) *UsageError {
	e.hint = fmt.Sprintf(format, args...)
	return e
}

func (e *UsageError) Unwrap() error { return e.error }

// Missing returns err with the exit code NotFound.
func Missing(err error) error { return missing{err} }

type missing struct{ error }

func (m missing) Unwrap() error { return m.error }

// Failures collects the errors of a command that continues after a failure.
type Failures struct{ errs []error }

// Add adds an error, unless it is nil.
func (f *Failures) Add(err error) {
	if err != nil {
		f.errs = append(f.errs, err)
	}
}

// Err returns f, or nil if nothing failed.
func (f *Failures) Err() error {
	if len(f.errs) == 0 {
		return nil
	}
	return f
}

// Unwrap returns all errors.
func (f *Failures) Unwrap() []error { return f.errs }

func (f *Failures) Error() string { return errors.Join(f.errs...).Error() }

// Has reports whether one of the errors has one of these codes.
func (f *Failures) Has(codes ...Code) bool {
	return slices.ContainsFunc(f.errs, func(err error) bool { return slices.Contains(codes, CodeOf(err)) })
}

// severity has the codes in order, the most severe last. A scheduler runs a command again after
// Retryable and Conflict. So these must not hide an error that a person has to fix.
var severity = []Code{Done, Retryable, Conflict, NotFound, Usage, Failed, Corrupt}

// code returns the most severe code of all errors.
func (f *Failures) code() Code {
	code := Done
	for _, err := range f.errs {
		code = slices.MaxFunc([]Code{code, CodeOf(err)}, func(a, b Code) int {
			return cmp.Compare(slices.Index(severity, a), slices.Index(severity, b))
		})
	}
	return code
}
