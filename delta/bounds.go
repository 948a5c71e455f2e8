package delta

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// The bounds of a file are values of its rows. The log is kept longer than removed files are, so it can
// have values that are in no file any more, and nothing tells of which row they were.

// StaleBounds returns the key of an object of the log that has bounds of a deleted file, or "". It looks
// only at what was committed before app had got to appVersion, and reads each such object.
func (t *Table) StaleBounds(ctx context.Context, app string, appVersion int64) (string, error) {
	f, err := t.list(ctx, &State{Version: -1})
	if err != nil {
		return "", fmt.Errorf("search Delta log: %w", err)
	}
	// A checkpoint is listed before the commit that it includes. That commit can clear a checkpoint that is unreadable.
	suspect, suspectVersion := "", int64(-1)
	for o := range t.search(ctx, f) {
		switch version, end := logObject(o.key); {
		case o.err != nil:
			return "", fmt.Errorf("search Delta log: %s: %w", o.key, o.err)
		case suspect != "" && version != suspectVersion:
			return suspect, nil
		case slices.ContainsFunc(o.actions, func(a action) bool { return a.Txn != nil && a.Txn.App == app && a.Txn.Version >= appVersion }):
			return "", nil
		case o.isStale && end == checkpointEnd:
			suspect, suspectVersion = o.key, version
		case o.isStale:
			return o.key, nil
		}
	}
	return suspect, nil
}

// DeleteStaleBounds deletes the log as far as it has bounds of deleted files, and on to the next checkpoint.
// Later versions stay readable. s is the newest version. It reads all that stays of the log.
func (t *Table) DeleteStaleBounds(ctx context.Context, s *State) error {
	if err := t.deleteStaleBounds(ctx, s); err != nil {
		return fmt.Errorf("clean Delta log: %w", err)
	}
	return nil
}

func (t *Table) deleteStaleBounds(ctx context.Context, s *State) error {
	f, err := t.list(ctx, s)
	if err != nil {
		return err
	}
	backward, checkpoint := f, int64(-1)
	backward.log = slices.Clone(f.log)
	slices.Reverse(backward.log)
	for o := range t.search(ctx, backward) {
		switch v, end := logObject(o.key); {
		case o.err != nil:
			return fmt.Errorf("%s: %w", o.key, o.err)
		case o.isStale && (checkpoint < 0 || s.KeepsLog()):
			return t.truncateLog(ctx, s, f)
		case o.isStale:
			return t.deleteLog(ctx, f, checkpoint)
		case end == checkpointEnd && o.actions != nil:
			checkpoint = v
		}
	}
	return nil
}

// truncateLog deletes the log before s.
func (t *Table) truncateLog(ctx context.Context, s *State, f folder) error {
	if s.KeepsLog() {
		return fmt.Errorf("%w: its log, which has bounds of their values, stays while %s is false", ErrKept, propertyLogCleanup)
	}
	// Removed files have no bounds. They stay in the checkpoint, so that they are known until they are deleted.
	if err := t.writeCheckpoint(ctx, s); err != nil {
		return err
	}
	return t.deleteLog(ctx, f, s.Version)
}

// searched is an object of the log.
type searched struct {
	key     string
	actions []action
	isStale bool // it has bounds of a file that is not in the folder
	err     error
}

// search reads the commits and checkpoints of a folder.
func (t *Table) search(ctx context.Context, f folder) iter.Seq[searched] {
	exists := make(map[string]bool)
	for _, e := range f.others {
		exists[e.Key] = true
	}
	read := func(ctx context.Context, e objstore.Entry) searched {
		o, decode := searched{key: e.Key}, decodeCommit
		if _, end := logObject(e.Key); end == checkpointEnd {
			decode = decodeCheckpoint
		} else if end != commitEnd {
			return o
		}
		body, err := t.Objects.Get(ctx, e.Key, maxLogBytes)
		if err == nil {
			o.actions, err = decode(body)
			if err != nil && !errors.Is(err, ErrUnsupported) {
				return searched{key: e.Key, isStale: true} // what is left of a damaged object may have any bounds
			}
		}
		if !errors.Is(err, objstore.ErrNotFound) {
			o.err = err
		}
		o.isStale = slices.ContainsFunc(o.actions, func(a action) bool {
			return a.Add != nil && !exists[keyOf(a.Add.Path)] && strings.Contains(a.Add.Stats, `"minValues"`)
		})
		return o
	}
	return ahead.Reader[objstore.Entry, searched]{Do: read, MaxJobs: 16, Ramp: true}.Run(ctx, slices.Values(f.log))
}
