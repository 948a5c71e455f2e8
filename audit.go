package ledgerfold

import (
	"context"
	"errors"

	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
)

// ErrTableDiffers says that an audit has found rows that are missing, extra or different.
var ErrTableDiffers = audit.ErrDifferent

// Audited is the outcome of the audit of one table: its State, what it was compared Against, the counts of Missing, Extra and Different
// rows with a few Examples, and Err. State is empty if the audit has failed. docs/audit.md describes the fields.
type Audited = pipeline.Audited

// Audit compares the Delta table of a topic with the source that a sync file names, as "compact audit" does. With an empty topic it
// audits all tables of the file. Of the options it uses MaxMemory, Text, Getenv and Log.
//
// There are results also with an error, which joins all failures. A difference is ErrTableDiffers, and gives the topic a doubt.
func Audit(ctx context.Context, file, topic string, o SyncOptions) ([]Audited, error) {
	f, s, err := o.open(ctx, file)
	if err != nil {
		return nil, err
	}
	return s.audit(ctx, f, topic, o)
}

// Audit is the function Audit with this store in place of that of the file. If file and o.Text are empty, tables are compared with
// the logs of their topics.
func (s *Store) Audit(ctx context.Context, file, topic string, o SyncOptions) ([]Audited, error) {
	if file == "" && o.Text == nil {
		return s.audit(ctx, pipeline.Empty(), topic, o)
	}
	f, err := o.read(ctx, file)
	if err != nil {
		return nil, err
	}
	return s.audit(ctx, f, topic, o)
}

func (s *Store) audit(ctx context.Context, f *pipeline.File, topic string, o SyncOptions) (results []Audited, _ error) {
	var errs []error
	err := f.Audit(ctx, s.prepare(f, o), topic, func(a Audited) {
		results, errs = append(results, a), append(errs, a.Err)
	})
	return results, errors.Join(append(errs, err)...)
}
