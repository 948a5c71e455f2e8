package files

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
)

// Some options can only be checked against rows that come after the first commit. This file reads ahead to those rows,
// and stores nothing. Streams cannot be read twice, so they are left out.

// preview reads the records of an input until isDone reports true. It passes over bad records. findings gets what the
// records show.
func preview(in io.Reader, s format.Settings, findings *mapping.Findings, isDone func() bool) error {
	s.Findings, s.Warn, s.Doubt, s.Partial = findings, nil, nil, true
	records, err := format.Open(in, s)
	if err != nil {
		return err
	}
	defer records.Close()
	var rec format.Record
	for !isDone() {
		switch err := records.Next(&rec); {
		case err == io.EOF:
			return nil
		case err != nil && !errors.Is(err, format.ErrBadRecord):
			return err
		}
	}
	return nil
}

// findDropped searches files for the columns to drop that no row has had yet. The first commit is refused if one is
// still missing, although only a later file may have it. Usually the first row ends the search.
func (t *target) findDropped(ctx context.Context, files []*File) error {
	names := slices.Concat(t.Saved.Drop, t.Format.Drop)
	_, known := t.Saved.Findings().Known()
	found := new(mapping.Findings) // what else later rows show must not apply to earlier ones
	found.Add("", known...)
	isDone := func() bool { return found.HasDropped(names) }
	for _, f := range files {
		if isDone() {
			break
		}
		if f.stream != nil {
			continue
		}
		in, s, err := t.open(ctx, f, func(string) {})
		if err == nil {
			err = errors.Join(preview(in, s.Format, found, isDone), in.Close())
		}
		if err != nil && !errors.Is(err, format.ErrBadInput) { // the import reports that in its turn
			return err
		}
	}
	_, known = found.Known()
	t.Saved.Findings().Add("", known...)
	t.Saved.Findings().AddKeyColumn(found.KeyColumn())
	return nil
}

// findMarkers reads the first row of the last file before the first import of a topic. If it has the columns of delete-when,
// an export without them at the beginning of the folder raises no doubt that the same import would settle.
func (t *target) findMarkers(ctx context.Context, files []*File) {
	last := *files[len(files)-1]
	if len(t.Format.DeleteWhen) == 0 || !t.Latest.Last.IsNone() || len(files) == 1 || files[0].isFullLoad() || last.stream != nil {
		return
	}
	defer func(width int) { t.width = width }(t.width)
	in, s, err := t.open(ctx, &last, func(string) {})
	if err != nil {
		return // the import reports that in its turn
	}
	defer in.Close()
	found, rows := new(mapping.Findings), 0
	isDone := func() bool {
		rows++
		return rows > 1
	}
	if preview(in, s.Format, found, isDone) == nil && found.Markers().AreFound() {
		t.Saved.Findings().AddMarkers(found.Markers())
	}
}

// checkDecimalMark returns an error if a file contradicts the decimal comma that the topic remembers. The import would
// notice that, too, but may have committed changed numbers by then. The first decimal comma ends the check.
func checkDecimalMark(in io.Reader, s format.Settings) error {
	file, ok := in.(Seekable)
	if !ok || !s.MayHaveDecimalPoints {
		return nil
	}
	found := new(mapping.Findings)
	err := preview(io.NewSectionReader(file, 0, file.Size()), s, found, func() bool { return found.Decimals().HasComma })
	if errors.Is(err, format.ErrCutOff) { // the file may still be written
		return nil
	}
	return err
}
