package files

import (
	"cmp"
	"context"
	"io"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source/files/recount"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// checkCount tells source.Env.Miscounted if some files, which were read whole, have more records than an import has accounted for.
func (t *target) checkCount(ctx context.Context, files []*File, accounted int64) error {
	if t.Env.Miscounted == nil {
		return nil
	}
	var has int64
	for _, f := range files {
		n, err := t.recount(ctx, f)
		if err != nil {
			return f.blame(err)
		}
		has += n
	}
	if has > accounted {
		name := files[0].Name
		if len(files) > 1 {
			name = "the export with " + name
		}
		t.Env.Miscounted(name, has, accounted)
	}
	return nil
}

// checkCountOfFile is checkCount after the import of a file that no cursor had counted.
func (t *target) checkCountOfFile(ctx context.Context, f *File, r *ingest.Result) error {
	accounted := r.Messages + r.Duplicates + r.Skipped + r.Rejected
	if t.Format.Key == "" && !t.Format.HasEvents() { // the marker of a transaction is no message
		accounted = max(accounted, r.Lines)
	}
	return t.checkCount(ctx, []*File{f}, accounted)
}

// recount returns a lower bound of the records that a file had when it was listed.
func (t *target) recount(ctx context.Context, listed *File) (int64, error) {
	f := *listed
	defer func(width int) { t.width = width }(t.width)
	in, s, err := t.openQuietly(ctx, &f)
	if err != nil {
		return 0, err
	}
	defer in.Close()
	text := io.LimitReader(in, f.Size)
	name := cmp.Or(s.Format.Name, format.NDJSON)
	if s.Format.HasEvents() { // a heartbeat is no message, and a TRUNCATE is any number of them
		if name != format.NDJSON && name != format.Debezium {
			return 0, nil
		}
		return recount.Events(text), nil
	}
	switch file, isSeekable := in.(Seekable); name {
	case format.Parquet:
		if isSeekable {
			return recount.Parquet(file, file.Size()), nil
		}
	case format.Arrow:
		return recount.Arrow(text), nil
	case format.NDJSON:
		return recount.JSON(text), nil
	case format.CSV:
		key, _, _ := strings.Cut(s.Format.Key, ",")
		switch s.Format.HeaderLine {
		case 0:
			return recount.CSV(text, s.Format.Columns, key, limits.AlwaysFits), nil
		case 1:
			return recount.CSV(text, nil, "", limits.AlwaysFits), nil
		}
	}
	return 0, nil
}
