package ledgerfold

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

// Errors of Ingest.
var (
	// ErrBadInput says that an input is wrong. The error names the place.
	ErrBadInput = ingest.ErrBadInput

	// ErrRejected says that all records were added but for some, which are where the option rejects says.
	ErrRejected = ingest.ErrRejected

	// ErrContradicts says that options contradict how the topic was read before. Nothing was added.
	ErrContradicts = reading.ErrContradicts
)

// Ingested is what Ingest has added. After an error it is what was added before.
type Ingested struct {
	ingest.Result
	Deleted  int64    // keys that a snapshot lacks
	Warnings []string // that the command would print
	Doubts   []Doubt  // that the topic has now
}

// Ingest adds an input, as "compact ingest" does. from is a file, a folder, a pattern, one of these in a bucket
// as in "s3://bucket/prefix/", or a topic of Kafka as in "kafka://host:9092/orders". Options are the flags of
// that command, as name=value, or the name alone for a switch:
//
//	customers.Ingest(ctx, "export.csv", "key=id", "snapshot")
//	stock.Ingest(ctx, "s3://exports/stock/", "key=id", "delete-when=Op=D", "source=exports")
//
// The topic remembers how it is read, so later calls need no key. With source or snapshot, and with Kafka, a call
// can be repeated and adds nothing twice. If the input does not exist, the error is fs.ErrNotExist.
func (t *Topic) Ingest(ctx context.Context, from string, options ...string) (Ingested, error) {
	var o source.Options
	if err := setAll(&o, options); err != nil {
		return Ingested{}, err
	}
	drivers.SetInput(&o, from)
	return t.ingest(ctx, o, nil)
}

// IngestReader is Ingest for a stream, which it does not close. Its format is that of the option format, or
// else JSON lines.
func (t *Topic) IngestReader(ctx context.Context, in io.Reader, options ...string) (Ingested, error) {
	var o source.Options
	if err := setAll(&o, options); err != nil {
		return Ingested{}, err
	}
	return t.ingest(ctx, o, in)
}

func setAll(o *source.Options, options []string) error {
	for _, text := range options {
		if err := drivers.Assign(o, text); err != nil {
			return option.Go.Respell(err)
		}
	}
	return nil
}

func (t *Topic) ingest(ctx context.Context, o source.Options, in io.Reader) (added Ingested, err error) {
	err = drivers.Ingest(ctx, t.topic.Name(), o, source.Env{
		Store: t.store.objects, Topics: t.store.env, Stdin: in, Log: drivers.Respelling(warnings{&added.Warnings}, option.Go),
		Each: func(_ context.Context, _ []string, work source.Work) error { // partitions of their own are refused before
			r, err := work(t.topic)
			added.Result, added.Deleted = r.Result, r.Deleted
			added.Doubts = health.Explain(r.Doubts, t.topic.Name(), commandline.Sync{})
			return err
		},
	})
	return added, option.Go.Respell(err)
}

// warnings is a log that collects its warnings.
type warnings struct{ list *[]string }

func (warnings) Info(string, ...any) {}

func (w warnings) Warn(message string, attributes ...any) {
	for pair := range slices.Chunk(attributes, 2) {
		message += fmt.Sprintf(" %v=%v", pair...)
	}
	*w.list = append(*w.list, message)
}
