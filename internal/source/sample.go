package source

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// Sampler is a Source that can show some of its records to "compact init".
type Sampler interface {
	// Sample reads about limit records with the options of the job. It needs no store, and leaves nothing behind in the source.
	Sample(ctx context.Context, job *Job, limit int) (Sample, error)
}

// Sample has the first records of some files or partitions of a source.
type Sample struct {
	Parts     [][]SampledRecord // one for each file or partition
	IsPartial bool              // the source may have more records
	IsJSON    bool              // the last file has JSON lines
	IsCSV     bool              // the last file has that format
	IsOfDMS   bool              // the files have the names that AWS DMS gives them. The parts are then those of the full load, if that has records
	DateNames []string          // of the columns that the dated folders give their rows, as dt=2026-03-01 does
	Exports   []string          // for each part, the dated file or folder that it belongs to; nil unless all have one
	Warnings  []string          // that an import would give; they quote no data

	// HasSeveralTables says that the files of AWS DMS are in the folders of several tables.
	HasSeveralTables bool

	// MayUseCommas says that the last file is CSV, and that nothing shows another delimiter than the comma.
	MayUseCommas bool

	// A database declares its keys, so no records are read. PrimaryKey is empty for a table without one.
	IsDeclared bool
	PrimaryKey []string
}

// SampledRecord owns its memory. A nil key is a missing key, and a nil value is a tombstone.
type SampledRecord struct{ Key, Value []byte }

// sampledRecordBytes bounds the memory of a sample: a larger record counts as several.
const sampledRecordBytes = 512

// Read adds a part with about limit records from next, which works like format.Reader.Next. A bad record is an error
// unless the job has a place for rejects.
func (s *Sample) Read(job *Job, limit int, next func(*format.Record) error) error {
	var part []SampledRecord
	var rec format.Record
	for limit > 0 {
		err := next(&rec)
		if err == io.EOF || errors.Is(err, format.ErrCutOff) { // the file may still be written
			break
		}
		if err == nil && record.NotesOf(&rec).Fate == record.Withheld {
			continue
		}
		limit--
		if errors.Is(err, format.ErrBadRecord) && job.Rejects != "" {
			continue
		}
		if err != nil {
			return err
		}
		if rec.Truncates != nil {
			continue
		}
		for _, m := range rec.Messages {
			part = append(part, SampledRecord{bytes.Clone(m.Key), bytes.Clone(m.Value)})
			limit -= (len(m.Key) + len(m.Value)) / sampledRecordBytes
		}
	}
	s.Parts = append(s.Parts, part)
	s.IsPartial = s.IsPartial || limit <= 0
	return nil
}

// OpenSample opens an input as the first import into a new topic would.
func (j *Job) OpenSample(ctx context.Context, in io.Reader, s format.Settings) (_ *format.Reader, err error) {
	s.AcceptUnsent, s.PassesOtherKeys, s.NoNullKeys = true, true, true
	if s.Name == format.Parquet || s.Name == format.Arrow { // a few rows of these can take a large page or batch
		s.Memory = limits.Memory(j.Env.Topics.MaxMemory)
	}
	s.Findings = new(mapping.Findings)
	s.Schemas, err = j.decoder(ctx, j.Schema, j.Registry)
	if err != nil {
		return nil, err
	}
	if err := s.Validate(); err != nil {
		return nil, Usagef("%w", err)
	}
	return format.Open(in, s)
}

// ReadInput is Read for a whole input, which it closes.
func (s *Sample) ReadInput(ctx context.Context, job *Job, limit int, in io.ReadCloser, settings format.Settings) error {
	defer in.Close()
	input := io.Reader(in)
	s.MayUseCommas = false
	if settings.Name == format.CSV {
		buffered := bufio.NewReader(in)
		head, _ := buffered.Peek(buffered.Size()) // a failed file fails again in the next read
		line, _, _ := bytes.Cut(head, []byte("\n"))
		input, s.MayUseCommas = buffered, cmp.Or(settings.Delimiter, ",") == "," && !bytes.ContainsAny(line, ";\t|")
	}
	records, err := job.OpenSample(ctx, input, settings)
	if err != nil {
		return err
	}
	defer records.Close()
	s.IsCSV = settings.Name == format.CSV
	s.IsJSON = settings.Name == "" || settings.Name == format.NDJSON
	return s.Read(job, limit, records.Next)
}
