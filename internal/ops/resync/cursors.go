package resync

import (
	"context"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/checkpoints"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// cursors compares the records of the source with how far the topic has read it, now and at its erasures.
type cursors struct {
	version *manifest.Manifest
	gaps    source.Gaps

	areFilesUnchanged bool // an import has just checked the files against their cursors

	unreadFiles map[string]bool // names of the cursors that only the scratch topic has

	// The last result of cursorOf, which most records share.
	last       manifest.Source
	lastName   string
	lastExists bool
}

// setVersion makes the cursors those of another version.
func (c *cursors) setVersion(m *manifest.Manifest) { c.version, c.lastName = m, "" }

// cursorOf returns the cursor of the file or the partition with a place, or false if the topic has none.
func (c *cursors) cursorOf(ctx context.Context, at place) (manifest.Source, bool, error) {
	if name := c.version.LogName(at.source); name != c.lastName {
		s, exists, err := c.version.Source(ctx, name)
		if err != nil {
			return s, false, err
		}
		c.last, c.lastName, c.lastExists = s, name, exists
	}
	return c.last, c.lastExists, nil
}

// place identifies a message in its source, however it is decoded.
type place struct {
	source          string
	partition, line int64 // the partition is -1 unless it is merged with others
	id              segments.Position
	index           int
}

func placeOf(source string, rec *format.Record, index int) place {
	at := place{source: source, partition: -1, line: rec.Line, id: rec.ID.V, index: index}
	if rec.Copy.Valid {
		return place{source: source, partition: int64(rec.Copy.V.Partition), id: rec.Copy.V.ID, index: index}
	}
	properties := rec.Messages[index].Properties
	if n := len(properties) - 2; n >= 0 && !rec.Offset.Valid && properties[n].Key == kafka.PartitionProperty && properties[n+1].Key == kafka.OffsetProperty {
		at.partition, _ = strconv.ParseInt(string(properties[n].Value), 10, 32)
		offset, _ := strconv.ParseInt(string(properties[n+1].Value), 10, 64)
		at.line = offset + 1
	}
	return at
}

// isIn reports whether the cursor of merged partitions has passed the place.
func (at place) isIn(merged manifest.Merged) bool {
	if merged.Pulsar != nil {
		return at.partition < int64(len(merged.Pulsar.Partitions)) && merged.Pulsar.Partitions[at.partition].Has(at.id)
	}
	return at.partition < int64(len(merged.Partitions)) && at.line <= merged.Partitions[at.partition].Next
}

// isOfExport reports whether the place is in a file of a snapshot, or is a row that gets a new key. Neither has a cursor.
func (at place) isOfExport() bool { return strings.HasPrefix(at.source, "\x00") }

// readState says whether the topic has read a record.
type readState int

const (
	unread       readState = iota
	read                   // or it cannot be told
	behindCursor           // of a file. The record is new, unless the file was rewritten and an old one has moved there.
)

func readIf(isRead bool) readState {
	if isRead {
		return read
	}
	return unread
}

func (c *cursors) stateOf(ctx context.Context, at place, rec *format.Record) (readState, error) {
	m := c.version
	switch {
	case rec.Copy.Valid:
		i := c.mergedIndex(m.Merged, at)
		return readIf(i < 0 || m.Merged[i].Pulsar == nil || at.isIn(m.Merged[i])), nil
	case rec.ID.Valid:
		return readIf(!at.id.EntryPosition().After(m.Last)), nil
	case at.isOfExport(): // the next cycle decides whether it is a new one
		return read, nil
	case at.partition >= 0 && m.IsMerged(at.source):
		return readIf(at.isIn(m.Merged[c.mergedIndex(m.Merged, at)])), nil
	}
	known, isKnown, err := c.cursorOf(ctx, at)
	switch {
	case !isKnown || known.Target() != "" || at.partition > 0:
		if c.gaps.IsUnread == nil || !c.gaps.IsUnread(at.source) {
			return read, err
		}
		c.unreadFiles[at.source] = true
		return unread, err
	case at.line > known.Lines && !rec.Offset.Valid && at.partition < 0:
		return behindCursor, nil
	}
	return readIf(at.line <= known.Lines), nil
}

// mergedIndex returns which of some sources has a place, or -1.
func (c *cursors) mergedIndex(all []manifest.Merged, at place) int {
	for i := range all {
		if all[i].Name == c.version.LogName(at.source) {
			return i
		}
	}
	return -1
}

// age says when the topic has read a record, in relation to an erasure of its key.
type age int

const (
	older   age = iota // so it was erased
	newer              // so the source has sent the key again
	unknown            // the erasure is that of an earlier release, or the source has changed since
)

func newerIf(isNewer bool) age {
	if isNewer {
		return newer
	}
	return older
}

// ageOf takes a record that is not unread.
func (c *cursors) ageOf(ctx context.Context, at place, rec *format.Record, e manifest.Erasure) (age, error) {
	m := c.version
	switch {
	case m.Database() != nil: // the record is the present row
		return newerIf(e.WasDeleted), nil
	case at.isOfExport():
		return older, nil
	case rec.ID.Valid && !rec.Copy.Valid:
		return newerIf(!e.Has(at.id)), nil
	}
	then, isRecorded, err := m.MergedAt(ctx, e)
	if err != nil || !isRecorded {
		return unknown, err
	}
	if now := c.mergedIndex(m.Merged, at); now >= 0 && at.partition >= 0 {
		i := c.mergedIndex(then, at)
		if i < 0 || then[i].ID != m.Merged[now].ID {
			return unknown, nil
		}
		return newerIf(!at.isIn(then[i])), nil
	}
	known, isKnown, err := c.cursorOf(ctx, at)
	if err != nil || !isKnown || known.Target() != "" {
		return unknown, err
	}
	lines := checkpoints.LinesAt(known.Erasures, uint64(e.In), known.Lines)
	mayHaveMoved := lines > 0 && known.Log == nil && !c.areFilesUnchanged
	if lines == checkpoints.Unknown || (at.line > lines && mayHaveMoved) {
		return unknown, nil
	}
	return newerIf(at.line > lines), nil
}

// newFiles returns the cursors of the scratch topic that the topic lacks, as begun after its erasures.
func (c *cursors) newFiles(ctx context.Context, scratch *manifest.Manifest) (sources []manifest.Source, _ error) {
	if c.version.ErasedIn == 0 {
		return nil, nil
	}
	for name := range c.unreadFiles {
		s, isKnown, err := scratch.Source(ctx, name)
		if err != nil {
			return nil, err
		}
		if isKnown && s.Target() == "" {
			s.Erasures = checkpoints.Advance("", uint64(c.version.ErasedIn), 0)
			sources = append(sources, s)
		}
	}
	return sources, nil
}
