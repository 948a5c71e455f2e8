package delta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// checkpointEvery is after how many commits a checkpoint is written. Readers read it and the
// commits after it.
const checkpointEvery = 10

// Owner knows the data files of a table that its log does not name, because their writer was stopped
// before its commit.
type Owner interface {
	// Owns reports whether an object in the folder of the table was written for that table.
	Owns(context.Context, objstore.Entry) (bool, error)
}

// VersionedOwner is an Owner whose file names say for which version of the table they were written. That saves
// Maintain and Purge a commit.
type VersionedOwner interface {
	Owner

	// VersionOf returns the version that the writer of a file was about to commit, or false if that is not known.
	VersionOf(key string) (int64, bool)
}

// WithOwner returns a copy of s for which Maintain and Purge also delete the unneeded files of o.
// Otherwise they delete no data file that the log does not name: the folder may have files of others.
func (s *State) WithOwner(o Owner) *State {
	owned := *s
	owned.owner = o
	return &owned
}

// Maintain deletes old objects and writes a checkpoint, if it is time for that. It should be
// called after each commit, with the state that Commit returned, and when that is Due. If it fails, the
// table is complete, and a later call does the work.
func (t *Table) Maintain(ctx context.Context, s *State, now time.Time) error {
	var err error
	if s.NeedsCheckpoint(now) {
		err = t.maintain(ctx, s, now)
	}
	if err == nil && isOver(s.logDue(), now) {
		err = t.expireIdleLog(ctx, s, now)
	}
	// Writers need not be allowed to delete; then old objects stay.
	if err != nil && !errors.Is(err, objstore.ErrDenied) {
		return fmt.Errorf("maintain Delta table: %w", err)
	}
	return nil
}

// NeedsCheckpoint reports whether Maintain would write a checkpoint.
func (s *State) NeedsCheckpoint(now time.Time) bool {
	isLowered := s.lowered > max(0, s.checkpoint) // old readers must not need the commits before that
	return s.Version-s.checkpoint >= checkpointEvery || isLowered || isOver(s.filesDue(time.Time{}), now)
}

func isOver(due, now time.Time) bool { return !due.IsZero() && !due.After(now) }

// Due returns the first time after now at which Maintain has files or a part of the log to delete, or zero.
func (s *State) Due(now time.Time) time.Time {
	files, log := s.filesDue(now), s.logDue()
	if log.After(now) && (files.IsZero() || log.Before(files)) {
		return log
	}
	return files
}

// patience is how long an expired object may stay, so that a busy table does not get a checkpoint for each.
const patience = time.Hour

// collectEvery is how often a table that gets commits is collected, which lists its whole folder. By default that is every six hours.
func (s *State) collectEvery() time.Duration {
	return min(s.fileRetention(), s.logRetention(), dataRetention) / 28
}

// isCollectionDue reports whether the next checkpoint comes with a collection: the first one in each period does.
func (s *State) isCollectionDue(now time.Time) bool {
	every := s.collectEvery()
	return every == 0 || !s.checkpointed.Truncate(every).Equal(now.Truncate(every)) || isOver(s.filesDue(time.Time{}), now)
}

// filesDue returns the first time after now at which a removed file has waited long enough, or zero.
func (s *State) filesDue(now time.Time) (due time.Time) {
	wait := s.fileRetention() + patience + s.collectEvery() // so a busy table is collected by its checkpoints alone
	if s.stored != nil {
		if due = time.UnixMilli(s.stored.oldest).Add(wait); !due.After(now) {
			s, due = s.withAllRemoves(), time.Time{}
		}
	}
	for _, r := range s.removed {
		if at := time.UnixMilli(r.Time).Add(wait); at.After(now) && (due.IsZero() || at.Before(due)) {
			due = at
		}
	}
	return due
}

// logDue returns when the last change is older than the log must be, or zero if there is only one commit.
func (s *State) logDue() time.Time {
	changed := s.changed()
	if changed.UnixMilli() == 0 || s.Version == 0 || s.KeepsLog() {
		return time.Time{}
	}
	return changed.Add(s.logRetention() + patience)
}

// changed returns when the last writer with an App has committed.
func (s *State) changed() time.Time {
	var last int64
	for _, txn := range s.txns {
		last = max(last, txn.Updated)
	}
	return time.UnixMilli(last)
}

// expireIdleLog deletes the old log of a table that gets no commits, which would bring checkpoints.
func (t *Table) expireIdleLog(ctx context.Context, s *State, now time.Time) error {
	f, err := t.list(ctx, s)
	if err != nil {
		return err
	}
	return t.deleteLog(ctx, f, f.checkpointAt(now.Add(-s.logRetention())))
}

func (t *Table) maintain(ctx context.Context, s *State, now time.Time) (err error) {
	if s.Version == s.checkpoint {
		// Only a new checkpoint can say that the files are gone, and that needs a new version.
		if s, err = t.commitNothing(ctx, s, now); errors.Is(err, ErrConflict) {
			return nil // the other writer does the work
		} else if err != nil {
			return err
		}
	}
	if !s.isCollectionDue(now) {
		return t.writeCheckpoint(ctx, s)
	}
	f, err := t.list(ctx, s)
	if err != nil || f.committed.IsZero() {
		return err // if it is not listed, others have gone on, and collect themselves
	}
	s.decodeRemoves()
	var kept []*removed
	for _, r := range s.removed {
		if s.expiry(r).After(now) {
			kept = append(kept, r)
		}
	}
	// Files go first: the checkpoint forgets that they were the table's.
	err = t.deleteFiles(ctx, s, f, kept, s.fileRetention(), now)
	if errors.Is(err, ErrConflict) {
		return nil // the other writer does the work
	}
	if err != nil && !errors.Is(err, objstore.ErrDenied) {
		return err
	}
	collected := *s
	collected.removed = make(map[string]*removed)
	for _, r := range kept {
		collected.removed[r.id()] = r
	}
	if err := t.writeCheckpoint(ctx, &collected); err != nil {
		return err
	}
	s.checkpoint, s.checkpointed = collected.checkpoint, collected.checkpointed
	return t.deleteLog(ctx, f, f.checkpointAt(f.committed.Add(-s.logRetention())))
}

// Purge deletes all files of the table that s, which was just committed, does not have, and the log
// before s. Readers of older versions fail. If another writer has purged since, the error is ErrConflict.
//
// Retention periods do not hold it back. But if s.KeepsLog, it deletes only the files, and the error is ErrKept.
func (t *Table) Purge(ctx context.Context, s *State) error {
	if err := t.purge(ctx, s); err != nil {
		return fmt.Errorf("purge Delta table: %w", err)
	}
	return nil
}

func (t *Table) purge(ctx context.Context, s *State) error {
	f, err := t.list(ctx, s)
	if err != nil {
		return err
	}
	if f.committed.IsZero() {
		return ErrConflict
	}
	// The log goes first: it has bounds of the files, and only these tell whose values that are.
	logErr := t.truncateLog(ctx, s, f)
	if logErr != nil && !errors.Is(logErr, ErrKept) {
		return logErr
	}
	return cmp.Or(t.deleteFiles(ctx, s, f, nil, 0, s.changed()), logErr)
}

// folder is a listing of the folder of a table.
type folder struct {
	log       []objstore.Entry // oldest first
	others    []objstore.Entry
	committed time.Time // of the state, by the clock of the store; zero: its commit is not listed
}

func (t *Table) list(ctx context.Context, s *State) (f folder, err error) {
	for e, err := range t.Objects.List(ctx, "", "") {
		if err != nil {
			return f, err
		}
		if e.Key == versionKey(s.Version) {
			f.committed = e.Modified
		}
		if _, end := logObject(e.Key); end != "" {
			f.log = append(f.log, e)
		} else {
			f.others = append(f.others, e)
		}
	}
	return f, nil
}

// checkpointAt returns the checkpoint from which the version of a time is read, or 0. Time travel
// needs all of the log from there on.
func (f folder) checkpointAt(at time.Time) (version int64) {
	var last int64
	for _, e := range f.log { // a checkpoint is listed before its commit
		switch v, end := logObject(e.Key); {
		case end == checkpointEnd:
			last = v
		case end == commitEnd && e.Modified.After(at):
			return version
		case end == commitEnd:
			version = last
		}
	}
	return version
}

// deleteLog deletes the log before a checkpoint, oldest first, so that it never has a gap.
func (t *Table) deleteLog(ctx context.Context, f folder, checkpoint int64) error {
	for _, e := range f.log {
		if v, _ := logObject(e.Key); v >= checkpoint {
			break
		}
		if err := t.Objects.Delete(ctx, e.Key); err != nil {
			return err
		}
	}
	return nil
}

// deleteFiles deletes the removed files and vectors but for those that are kept, and the leftovers of writers
// that made no commit, if they are older than a retention period.
//
// An object that the log does not name may belong to a writer that is about to commit. Only versions tell:
//
//	written for            its writer
//	s or an earlier one    has lost, because that version is taken. The object is deleted
//	the version after s    may still win. The object stays
//	any other, or unknown  is shut out by an empty commit after s, and then the object is deleted
//
// If the empty commit succeeds, s was the newest version during the whole listing. So every listed object
// is of a writer that began from s or before. If another writer is faster, the error is ErrConflict.
func (t *Table) deleteFiles(ctx context.Context, s *State, f folder, kept []*removed, retention time.Duration, now time.Time) error {
	needed := make(map[string]bool) // for each object that the log names
	for _, r := range s.withAllRemoves().removed {
		needed[keyOf(r.Path)], needed[r.Vector.Key()] = false, false
	}
	for _, r := range kept {
		needed[keyOf(r.Path)], needed[r.Vector.Key()] = true, true
	}
	for _, file := range s.Files {
		needed[file.Key()], needed[file.Vector.Key()] = true, true
	}
	var garbage, doubtful []string
	for _, e := range f.others {
		isNeeded, isNamed := needed[e.Key]
		w, isWitness := parseWitness(e.Key)
		switch {
		case isNeeded:
		case isWitness && w == witness{s.Version - 1, s.ID()}:
			// The commit of s deletes it, perhaps at this moment. If that fails, the next collection does.
		case isWitness && (w.version < s.Version || w.table != s.ID()):
			garbage = append(garbage, e.Key)
		case needed[lostRemoves]: // also a named file may have had a later remove action
		case isNamed:
			garbage = append(garbage, e.Key)
		case retention == 0 || e.Modified.Before(f.committed.Add(-retention)):
			version, isOwn, err := s.leftover(ctx, e)
			switch {
			case err != nil:
				return err
			case !isOwn || version == s.Version+1:
			case version != noVersion && version <= s.Version:
				garbage = append(garbage, e.Key)
			default:
				doubtful = append(doubtful, e.Key)
			}
		}
	}
	if err := t.deleteAll(ctx, garbage); err != nil || len(doubtful) == 0 {
		return err
	}
	if _, err := t.commitNothing(ctx, s, now); err != nil {
		return err
	}
	return t.deleteAll(ctx, doubtful)
}

// leftover reports whether an object that the log does not name was written for the table, and for which version.
func (s *State) leftover(ctx context.Context, e objstore.Entry) (version int64, isOwn bool, err error) {
	version, isOwn = s.signedVersion(e.Key)
	if isOwn || s.owner == nil {
		return version, isOwn, nil
	}
	if owner, ok := s.owner.(VersionedOwner); ok {
		if v, isKnown := owner.VersionOf(e.Key); isKnown {
			version = v
		}
	}
	isOwn, err = s.owner.Owns(ctx, e)
	return version, isOwn, err
}

func (t *Table) deleteAll(ctx context.Context, keys []string) error {
	for _, key := range keys {
		if err := t.Objects.Delete(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// keyOf returns the key of a file. The log has paths as URIs.
func keyOf(path string) string {
	if key, err := url.PathUnescape(path); err == nil {
		return key
	}
	return path
}
