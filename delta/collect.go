package delta

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// checkpointEvery is after how many commits a checkpoint is written. Readers read it and the
// commits after it.
const checkpointEvery = 10

// How long objects are kept that only readers of older versions need. The properties of a table
// can say something else.
const (
	dataRetention = 7 * 24 * time.Hour
	logRetention  = 30 * 24 * time.Hour
)

// Owner knows the data files of a table that its log does not name, because their writer was stopped
// before its commit.
type Owner interface {
	// Owns reports whether an object in the folder of the table was written for that table.
	Owns(context.Context, objstore.Entry) (bool, error)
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
	isLowered := s.lowered > max(0, s.checkpoint) // old readers must not need the commits before that
	isOver := func(due time.Time) bool { return !due.IsZero() && !due.After(now) }
	var err error
	if s.Version-s.checkpoint >= checkpointEvery || isLowered || isOver(s.filesDue(time.Time{})) {
		err = t.maintain(ctx, s, now)
	}
	if err == nil && isOver(s.logDue()) {
		err = t.expireIdleLog(ctx, s, now)
	}
	// Writers need not be allowed to delete; then old objects stay.
	if err != nil && !errors.Is(err, objstore.ErrDenied) {
		return fmt.Errorf("maintain Delta table: %w", err)
	}
	return nil
}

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

func (s *State) filesDue(now time.Time) (due time.Time) {
	wait := s.fileRetention() + patience
	for _, r := range s.removed {
		if at := time.UnixMilli(r.Time).Add(wait); at.After(now) && (due.IsZero() || at.Before(due)) {
			due = at
		}
	}
	return due
}

// logDue returns when the last change is older than the log must be, or zero if there is only one commit.
func (s *State) logDue() time.Time {
	var changed int64
	for _, txn := range s.txns {
		changed = max(changed, txn.Updated)
	}
	if changed == 0 || s.Version == 0 {
		return time.Time{}
	}
	return time.UnixMilli(changed).Add(s.logRetention() + patience)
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
		info := map[string]any{"timestamp": now.UnixMilli(), "operation": "VACUUM START", "operationParameters": map[string]any{}, "engineInfo": "Ledgerfold"}
		if s, err = t.commit(ctx, s, []action{{Info: info}}); errors.Is(err, ErrConflict) {
			return nil // the other writer does the work
		} else if err != nil {
			return err
		}
	}
	f, err := t.list(ctx, s)
	if err != nil || f.committed.IsZero() {
		return err // if it is not listed, others have gone on, and collect themselves
	}
	var kept []*removed
	for _, r := range s.removed {
		if s.expiry(r).After(now) {
			kept = append(kept, r)
		}
	}
	// Files go first: the checkpoint forgets that they were the table's.
	err = t.deleteFiles(ctx, s, f, kept, f.committed.Add(-s.fileRetention()))
	if err != nil && !errors.Is(err, objstore.ErrDenied) {
		return err
	}
	if err := t.writeCheckpoint(ctx, s, kept); err != nil {
		return err
	}
	return t.deleteLog(ctx, f, f.checkpointAt(f.committed.Add(-s.logRetention())))
}

func (s *State) logRetention() time.Duration {
	return s.retention("delta.logRetentionDuration", logRetention)
}

func (s *State) fileRetention() time.Duration {
	return s.retention("delta.deletedFileRetentionDuration", dataRetention)
}

// expiry returns until when readers of older versions may need a removed file.
func (s *State) expiry(r *removed) time.Time { return time.UnixMilli(r.Time).Add(s.fileRetention()) }

// Purge deletes all files of the table that s, which was just committed, does not have, and the log
// before s. Readers of older versions fail. If another writer has purged since, the error is ErrConflict.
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
	if err := t.truncateLog(ctx, s, f); err != nil {
		return err
	}
	return t.deleteFiles(ctx, s, f, nil, f.committed)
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

// deleteFiles deletes the removed files and vectors but for those that are kept, and what writers have
// left without a commit before a time.
//
// That time must not be after the commit of s. Such a writer then began from an older state, so its
// commit will be refused.
func (t *Table) deleteFiles(ctx context.Context, s *State, f folder, kept []*removed, before time.Time) error {
	needed := make(map[string]bool) // for each object that the log names
	for _, r := range s.removed {
		needed[keyOf(r.Path)], needed[r.Vector.Key()] = false, false
	}
	for _, r := range kept {
		needed[keyOf(r.Path)], needed[r.Vector.Key()] = true, true
	}
	for _, file := range s.Files {
		needed[keyOf(file.Path)], needed[file.Vector.Key()] = true, true
	}
	for _, e := range f.others {
		isNeeded, isOwn := needed[e.Key]
		var err error
		if !isOwn && e.Modified.Before(before) {
			if isOwn = s.isSigned(e.Key); !isOwn && s.owner != nil {
				isOwn, err = s.owner.Owns(ctx, e)
			}
		}
		if err == nil && isOwn && !isNeeded {
			err = t.Objects.Delete(ctx, e.Key)
		}
		if err != nil {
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

// retention reads a property like "interval 7 days". An object is kept forever if the property
// is in no form that is known here.
func (s *State) retention(property string, otherwise time.Duration) time.Duration {
	text := s.Property(property)
	if text == "" {
		return otherwise
	}
	const forever = 100 * 365 * 24 * time.Hour
	words := strings.Fields(strings.TrimPrefix(strings.ToLower(text), "interval"))
	if len(words) != 2 {
		return forever
	}
	units := []string{"second", "minute", "hour", "day", "week"}
	lengths := []time.Duration{time.Second, time.Minute, time.Hour, 24 * time.Hour, 7 * 24 * time.Hour}
	n, err := strconv.ParseInt(words[0], 10, 32)
	i := slices.Index(units, strings.TrimSuffix(words[1], "s"))
	if err != nil || i < 0 || n < 0 || n > int64(forever/lengths[i]) {
		return forever
	}
	return time.Duration(n) * lengths[i]
}
