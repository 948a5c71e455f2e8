package readerlib

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Cursor is what a job saves to continue later: a position, with the topic and the version in which it was reached. It is
// text that is safe in files, command lines and JSON. The empty cursor is the beginning of any topic.
//
// A position alone cannot tell that its topic was deleted and created again, or that the store was restored from a backup. The
// same positions and version numbers then belong to other messages, which a job would skip.
type Cursor string

// ErrStaleCursor means that a saved cursor or position is not of the topic as it is now, or cannot be shown to be. The job must
// discard what it has derived from the topic, and start again from the beginning.
var ErrStaleCursor = exit.New(exit.NotFound, "stale cursor",
	"nothing was printed. Discard what the job has derived from the topic, and read it again from the beginning")

// cursor is a parsed Cursor. The commit identifies its version. Once the topic has forgotten the commit, the time does.
type cursor struct {
	topic   manifest.TopicID
	version manifest.Version
	commit  manifest.CommitID // "" if the version was replayed
	nanos   int64             // the time of the version
	place   segments.Position
}

// Cursor returns the place of the reader in a form that Resume can check.
func (r *Reader) Cursor() Cursor {
	m := r.snap.manifest
	return Cursor(fmt.Sprintf("%s_%d_%s_%d_%s", m.Topic, m.Version, m.Commit, m.Time.UnixNano(), r.place))
}

// Resume moves the reader to the place of a cursor. Its errors are ErrStaleCursor, ErrTrimmed if the Raw view would miss
// messages, and ErrBadRange if the cursor is of a later version than the reader. After an error the place is unchanged.
//
// It takes no request if the reader is of the newest version, and the cursor of one of the last hundred.
func (r *Reader) Resume(ctx context.Context, saved Cursor) error {
	if strings.TrimSpace(string(saved)) == "" {
		return r.Seek(ctx, Earliest())
	}
	c, err := saved.parse(r.topic)
	if err != nil {
		return err
	}
	m := r.snap.manifest
	if r.options.View == Raw && endOf(m.RetainedAfter).After(c.place) {
		return fmt.Errorf("the log after %s through %s: %w", c.place.EntryPosition(), m.RetainedAfter, ErrTrimmed)
	}
	newest := m
	if r.options.Version != Newest() || c.version > m.Version {
		if newest, err = r.topic.Latest(ctx); err != nil {
			return err
		}
	}
	if err := c.checkAncestorOf(ctx, r.topic, newest); err != nil {
		return err
	}
	// A rebuild replaces the compacted view, and in a history the log too.
	isReplaced := m.RebuiltIn > c.version && r.options.View != ByKey && (r.options.View != Raw || newest.IsHistory())
	switch {
	case c.version > m.Version:
		return fmt.Errorf("from the cursor of version %d to version %d: %w", c.version, m.Version, ErrBadRange)
	case isReplaced:
		return fmt.Errorf("%w: topic %q was rebuilt since, which changes the rows before the cursor", ErrStaleCursor, m.Name)
	}
	return r.Seek(ctx, After(c.place))
}

// Version returns the version of a topic in which the cursor was made, as for ChangesUntil. That of the empty cursor is 0. The
// error is ErrStaleCursor if the topic has not had this version.
func (saved Cursor) Version(ctx context.Context, t *manifest.Topic) (manifest.Version, error) {
	if strings.TrimSpace(string(saved)) == "" {
		return 0, nil
	}
	c, err := saved.parse(t)
	if err != nil {
		return 0, err
	}
	newest, err := t.Latest(ctx)
	if err != nil {
		return 0, err
	}
	return c.version, c.checkAncestorOf(ctx, t, newest)
}

// parse reads a cursor, which must be of the given topic.
func (saved Cursor) parse(t *manifest.Topic) (cursor, error) {
	parts := strings.Split(strings.TrimSpace(string(saved)), "_")
	if len(parts) != 5 {
		return cursor{}, fmt.Errorf("%w: %.100q is not a cursor", ErrStaleCursor, saved)
	}
	version, versionErr := strconv.ParseUint(parts[1], 10, 64)
	nanos, timeErr := strconv.ParseInt(parts[3], 10, 64)
	place, placeErr := segments.ParsePosition(parts[4])
	if errors.Join(versionErr, timeErr, placeErr) != nil {
		return cursor{}, fmt.Errorf("%w: %.100q is not a cursor", ErrStaleCursor, saved)
	}
	c := cursor{manifest.TopicID(parts[0]), manifest.Version(version), manifest.CommitID(parts[2]), nanos, place}
	if c.topic != t.ID() {
		return cursor{}, fmt.Errorf("%w: it is of another topic, or %q was deleted and created again since", ErrStaleCursor, t.Name())
	}
	return c, nil
}

// checkAncestorOf returns ErrStaleCursor unless the version of the cursor is newest, or has led to it.
func (c cursor) checkAncestorOf(ctx context.Context, t *manifest.Topic, newest *manifest.Manifest) error {
	isAncestor, isKnown, err := c.isAncestorOf(ctx, t, newest)
	switch {
	case err != nil || isAncestor:
		return err
	case !isKnown:
		return fmt.Errorf("%w: topic %q has no record of its version %d any more; if the store was not restored from a backup, continue after the position %s",
			ErrStaleCursor, t.Name(), c.version, c.place)
	}
	return fmt.Errorf("%w: topic %q has not had its version %d, as after the store was restored from a backup", ErrStaleCursor, t.Name(), c.version)
}

func (c cursor) isAncestorOf(ctx context.Context, t *manifest.Topic, newest *manifest.Manifest) (is, isKnown bool, _ error) {
	if c.version > newest.Version {
		return false, true, nil
	}
	if c.commit != "" {
		commit, err := t.AncestorCommit(ctx, newest, c.version)
		if err != nil || commit != "" {
			return commit == c.commit, true, err
		}
	}
	kept, err := t.At(ctx, c.version)
	if err == nil {
		return kept.Time.UnixNano() == c.nanos, true, nil
	}
	if !errors.Is(err, manifest.ErrVersionNotFound) {
		return false, false, err
	}
	moments, err := t.Timeline(ctx)
	if err != nil {
		return false, false, err
	}
	i := slices.IndexFunc(moments, func(m manifest.Moment) bool { return m.Version == c.version })
	if i < 0 {
		return false, false, nil
	}
	return moments[i].Time.UnixNano() == c.nanos, true, nil
}
