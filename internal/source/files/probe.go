package files

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// probe answers the questions about files that a listing cannot. It changes nothing. Most answers cost reads, so a plan asks
// only where names and times leave something open. It opens no file if the new files are simply the next ones.
type probe interface {
	// isGone reports whether a file that is not listed no longer exists.
	isGone(id string) bool

	// isUnchanged reports whether a file is still as it was listed.
	isUnchanged(f *File) bool

	// head returns partlyRead.Head for the time when a file had a size, or 0 if that part cannot be read.
	head(f *File, size int64) uint64

	// keys reads about so many keys of a file at most. Those of bad records do not count.
	keys(f *File, limit int) (keySet, error)

	// columns returns the members of the first rows of a file, and topicColumns those of the rows of the topic.
	columns(f *File) (heading, error)
	topicColumns() (heading, error)

	// tally opens a file as the import reads it, and lets look follow its lines.
	tally(f *File, look func(*cursor.Tally) error) error

	// prefetch returns copies of files that are about to be opened. The small ones have their contents in memory.
	prefetch(files []*File) []*File

	// wasIngestedAlone reports whether a file is the one that the source has counted before it became a set.
	wasIngestedAlone(f *File) (bool, error)

	// withMemory returns a probe that ignores the options, and reads files as the topic once remembered.
	withMemory(reading.Memory) (probe, error)
}

// fileProbe is the probe that reads the files of an import.
type fileProbe struct {
	ctx    context.Context
	target *target
}

func (p fileProbe) isGone(id string) bool           { return p.target.job().isGone(id) }
func (p fileProbe) isUnchanged(f *File) bool        { return f.isUnchanged() }
func (p fileProbe) head(f *File, size int64) uint64 { return f.head(p.ctx, size) }

func (p fileProbe) keys(f *File, limit int) (keys keySet, _ error) {
	if f.stream != nil || limit <= 0 {
		return keys, nil
	}
	err := p.readRecords(f, func(records *format.Reader) (err error) {
		keys, err = readKeys(records, limit)
		return err
	})
	if endsComparison(err) {
		err = nil
	}
	return keys, err
}

func (p fileProbe) tally(f *File, look func(*cursor.Tally) error) error {
	return p.readRecords(f, func(records *format.Reader) error { return look(cursor.NewTally(records)) })
}

// readRecords opens a file as the import reads it, for a caller that adds nothing.
func (p fileProbe) readRecords(f *File, look func(*format.Reader) error) error {
	in, settings, err := p.open(f)
	if err != nil {
		return err
	}
	defer in.Close()
	records, err := ingest.Records(p.ctx, p.target.Latest, in, settings)
	if err != nil {
		return err
	}
	defer records.Close()
	return look(records)
}

// open opens a file so that reading it gives no warning, raises no doubt, and leaves the width of the set as it is.
func (p fileProbe) open(f *File) (io.ReadCloser, ingest.Settings, error) {
	aside := &target{Import: p.target.Import, log: p.target.log}
	compared := *f
	compared.isCounted = true
	return aside.openQuietly(p.ctx, &compared)
}

func (p fileProbe) prefetch(files []*File) []*File {
	copies := make([]*File, len(files))
	for i, f := range files {
		copies[i] = new(*f)
	}
	readAhead(p.ctx, copies)
	return copies
}

func (p fileProbe) wasIngestedAlone(f *File) (bool, error) {
	if f.stream != nil {
		return false, nil // it can be read only once
	}
	in, settings, err := p.open(f)
	if err != nil {
		return false, err
	}
	defer in.Close()
	return ingest.IsCounted(p.ctx, p.target.Topic, in, settings)
}

func (p fileProbe) withMemory(memory reading.Memory) (probe, error) {
	then, err := withoutOptions(p.target.Job).targetFor(p.ctx, p.target.Topic, p.target.Latest)
	if err != nil {
		return nil, err
	}
	then.Saved.Memory = memory
	return fileProbe{p.ctx, then}, nil
}

// keyMemo is a probe that reads the keys of a file only once, as long as the file and the limit are the same.
type keyMemo struct {
	probe
	known map[keyQuery]keySet
}

type keyQuery struct {
	id       string
	contents manifest.Fingerprint
	limit    int
}

func rememberKeys(p probe) probe { return keyMemo{p, make(map[keyQuery]keySet)} }

func (m keyMemo) keys(f *File, limit int) (keySet, error) {
	query := keyQuery{f.ID, f.fingerprint(), limit}
	if keys, isKnown := m.known[query]; isKnown {
		return keys, nil
	}
	keys, err := m.probe.keys(f, limit)
	if err == nil {
		m.known[query] = keys
	}
	return keys, err
}

// endsComparison reports whether an error only says that a file has no more lines that can be compared. If the file is bad,
// that is reported when it is added.
func endsComparison(err error) bool { return err == io.EOF || errors.Is(err, ingest.ErrBadInput) }

// keySet has the sorted hashes of the keys of a file. Two keys with the same hash only cause a doubt.
type keySet struct {
	hashes  []uint64
	isWhole bool // else it has only the first keys
}

// readKeys reads about so many keys at most. After an error it returns those before it.
func readKeys(records *format.Reader, limit int) (keys keySet, _ error) {
	defer func() { slices.Sort(keys.hashes) }()
	var rec format.Record
	for len(keys.hashes) < limit {
		switch err := records.Next(&rec); {
		case err == io.EOF, errors.Is(err, format.ErrCutOff):
			keys.isWhole = true
			return keys, nil
		case errors.Is(err, format.ErrBadRecord):
			continue
		case err != nil || rec.Truncates != nil:
			return keys, err
		}
		for _, m := range rec.Messages {
			if m.Key != nil {
				keys.hashes = append(keys.hashes, xxhash.Sum64(m.Key))
			}
		}
	}
	return keys, nil
}

// countShared returns how many keys two sets have in common.
func (k keySet) countShared(other keySet) (count int) {
	for a, b := k.hashes, other.hashes; len(a) > 0 && len(b) > 0; {
		switch {
		case a[0] == b[0]:
			count++
			a, b = a[1:], b[1:]
		case a[0] < b[0]:
			a = a[1:]
		default:
			b = b[1:]
		}
	}
	return count
}
