package compact

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

func ingestCommand() program.Command {
	return program.Command{
		Name:  "ingest",
		Usage: "add messages to a topic from files, a broker or a database",
		Args:  "TOPIC [FILE...]",
		Flags: slices.Concat([]cli.Flag{
			boolFlag("create", "create the topic if it does not exist"),
			boolFlag("follow", "keep reading new records from a broker or a database until interrupted"),
			&cli.StringFlag{Name: "interval", Value: "10s", Usage: "with --follow: time between commits"},
		}, program.OptionFlags(drivers.Definitions), program.FlagGroup("Limits", memoryFlag()), metricsFlags()),
		Detail: `Examples:
  compact ingest customers customers.csv --key id --create
  compact ingest customers all.parquet --key id --event-time updated_at
  compact ingest customers export.csv --snapshot
  compact ingest stock --from s3://exports/stock/ --key id --delete-when Op=D
  compact ingest events 'events/*.ndjson.gz' --key id --source events
  compact ingest orders --from kafka://broker:9092/orders --create
  compact ingest orders --from pulsar://broker:6650/orders --create

FILE is a file, a pattern or a folder, either local or in a bucket. Files are added in the order of
their names. Without FILE, the command reads standard input. gzip and zstd are detected
automatically.

With --key, each JSON line or table row becomes the value of one message. The topic remembers the
key, event time and decoding for later imports. Without --key, each line describes a message:
  {"key":"k1","value":"v1"}                a message
  {"key":"k1","value":{"n":1}}             the value can be any JSON
  {"key":"k1","value":null}                a tombstone, which deletes the key
  {"id":"3:0","key":"k1","value":"v1"}     at a position after all others
  {"batch":[{"key":"a","value":"1"},...]}  several messages in one entry
  {"key":"k1","value":"v1","txn":"1,4"}    part of a transaction
  {"txn":"1,4","marker":"commit"}          commits that transaction

After an error, run the same command again. Nothing is added twice if you use --source or --from, or
if the messages have an id, or a producer and a sequence number.

Other formats (docs/reference/inputs.md describes them):
  csv, parquet    tables; each row becomes a JSON value
  kcat, rpk       output of kcat -J or rpk topic consume, for one Kafka partition
  kafka-log       a partition folder of a Kafka broker, or its .log files
  debezium        change events, one per line; for events inside Kafka records, use --value debezium
  pulsar          output of pulsar-client --print-metadata; deprecated, use --from pulsar://...
  pulsar-offload  ledgers offloaded by Pulsar, in files named <uuid>-ledger-<number>
  arrow           an Arrow file or stream with the columns key and value`,
		Run: runIngest,
	}
}

func runIngest(ctx context.Context, s *program.Session) error {
	o, err := s.Options(drivers.Definitions)
	if err != nil {
		return err
	}
	o.Files = s.Args[1:]
	env := source.Env{
		Stdin: s.In, Writer: s.Writer(), Log: s.Log, Grace: program.WithGrace,
		Done:     func(r *source.Result) error { return printIngested(s, r) },
		Progress: progressOf(s, "ingest"),
	}
	if drivers.Outline(o).IsBroker {
		if env.Again, err = follow(s); err != nil {
			return err
		}
	}
	if env.MaxMemory, err = memory(s); err != nil {
		return err
	}
	s.MaxMemory = env.MaxMemory
	env.Topics = s.TopicEnv()
	if env.Store, err = s.Store(ctx); err != nil {
		return err
	}
	env.Each = func(ctx context.Context, topics []string, work source.Work) error {
		return eachNamed(ctx, s, env.Store, topics, func(t *manifest.Topic) (outcomes, error) {
			if o.From == "" && (len(o.Files) == 0 || o.Files[0] == "-") && s.Progress && output.IsTerminal(s.In) {
				fmt.Fprintln(s.Err, "reading messages from the terminal; Ctrl-D ends the input")
			}
			r, err := work(t)
			if err == nil && drivers.Outline(o).IsBroker {
				noteReadByHand(ctx, s, env.Store, t)
			}
			return outcomes{"added": r.Messages, "duplicate": r.Duplicates, "rejected": r.Rejected}, err
		})
	}
	return drivers.Ingest(ctx, s.Args[0], o, env)
}

// follow returns what waits for the next round of --follow, or nil without that flag.
func follow(s *program.Session) (func(context.Context) error, error) {
	interval, err := time.ParseDuration(s.Flags.String("interval"))
	if err != nil || interval < 10*time.Millisecond {
		return nil, program.Usagef("--interval: %q is not a duration of at least 10ms (want 10s, 5m)", s.Flags.String("interval"))
	}
	if !s.Flags.Bool("follow") {
		return nil, nil
	}
	return func(ctx context.Context) error {
		if err := s.Out.Flush(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(interval):
			return nil
		}
	}, nil
}

// ingested is the answer of ingest as JSON.
type ingested struct {
	Topic      string              `json:"topic"`
	State      ingest.State        `json:"state"`
	First      segments.Position   `json:"first"`
	Last       segments.Position   `json:"last"`
	Messages   int64               `json:"messages"`
	Duplicates int64               `json:"duplicates"`
	Deleted    int64               `json:"deleted,omitempty"`
	Skipped    int64               `json:"skipped,omitempty"`
	Rejected   int64               `json:"rejected,omitempty"`
	Gaps       int64               `json:"gaps"`
	Version    manifest.Version    `json:"version,string"`
	Files      []source.FileResult `json:"files,omitempty"` // those with something new, if there are several
	Doubts     []health.Doubt      `json:"doubts,omitempty"`
}

func printIngested(s *program.Session, r *source.Result) error {
	answer := ingested{r.Topic, r.State, r.First, r.Last, r.Messages, r.Duplicates, r.Deleted, r.Skipped, r.Rejected, r.Gaps, r.Version, nil, nil}
	answer.Doubts = health.Explain(r.Doubts, r.Topic, s.Commands())
	all := len(r.Files)
	answer.Files = slices.DeleteFunc(r.Files, func(f source.FileResult) bool { return f.State != ingest.Ingested })
	if s.JSON() {
		return s.Out.JSON(answer)
	}
	l := output.NewList(s.Out)
	l.Add("topic", answer.Topic)
	l.Add("state", answer.State)
	if all > 0 {
		l.Add("files", fmt.Sprintf("%d, of which %d had new messages", all, len(answer.Files)))
	}
	l.Add("first", answer.First)
	l.Add("last", answer.Last)
	l.Add("messages", answer.Messages)
	l.Add("duplicates", answer.Duplicates)
	if answer.Deleted > 0 {
		l.Add("deleted keys", answer.Deleted)
	}
	if answer.Skipped > 0 {
		l.Add("skipped", answer.Skipped)
	}
	if answer.Rejected > 0 {
		l.Add("rejected", answer.Rejected)
	}
	l.Add("gaps in sequences", answer.Gaps)
	l.Add("version", fmt.Sprint(answer.Version))
	for _, d := range answer.Doubts {
		l.Add("doubt", fmt.Sprintf("%s; %s", d.Doubt, d.Remedy))
	}
	return l.Close()
}
