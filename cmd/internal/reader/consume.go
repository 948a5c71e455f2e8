package reader

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib/consume"
	"github.com/ledgerfold/ledgerfold/segments"
)

func consumeTopic() program.Command {
	return program.Command{
		Name:  "consume",
		Usage: "process messages in parallel, in order within each key",
		Args:  "TOPIC",
		Flags: slices.Concat(
			program.FlagGroup("Options",
				&cli.StringFlag{Name: "group", Usage: "consumer group whose progress is saved (required)"},
				&cli.StringFlag{Name: "exec", Usage: "shell command that processes the messages; each worker runs one", DefaultText: "print the messages"},
				&cli.Int64Flag{Name: "workers", Value: 1, Usage: "number of workers"},
				&cli.StringFlag{Name: "from", Value: "earliest", Usage: "where a new group starts: earliest, latest, a position, or @TIME"},
				compactedFlag(),
				&cli.BoolFlag{Name: "follow", Usage: "keep waiting for new messages until interrupted"},
				intervalFlag(),
			),
			program.FlagGroup("Failure handling",
				&cli.StringFlag{Name: "timeout", Value: "0s", Usage: "time limit for one message", DefaultText: "no limit"},
				&cli.Int64Flag{Name: "max-attempts", Value: 5, Usage: "number of failures after which a message becomes a dead letter"},
				&cli.StringFlag{Name: "backoff", Value: "1s", Usage: "pause after the first failure; doubles each time, up to 1m"},
				&cli.StringFlag{Name: "dlq-topic", Usage: "topic for dead letters; created if it is missing", DefaultText: "TOPIC-GROUP-DLQ"},
			),
			program.FlagGroup("Tuning",
				&cli.StringFlag{Name: "strategy", Value: "auto-split", Usage: "how keys are assigned to workers: auto-split or consistent-hashing"},
				&cli.BoolFlag{Name: "allow-out-of-order", Usage: "do not keep the order of messages with the same key"},
				&cli.Int64Flag{Name: "look-ahead", Value: 20_000, Usage: "maximum number of messages that are read but not finished"},
				&cli.StringFlag{Name: "save-interval", Value: "1s", Usage: "how often progress is saved"},
			),
		),
		Detail: `Example:
  reader consume orders --group mail --workers 4 --exec 'python3 send.py'

Each worker runs the command of --exec. It reads one message at a time from standard input, as a line of
JSON, and answers it in one of two ways:
  - It prints ok, retry REASON or reject REASON, and then gets the next line. Other output
    goes to standard error.
  - It exits: 0 means ok, 65 means reject, and any other status means retry. The next line
    goes to a new process.

A message that failed is tried again before later messages of the same key. A message that
fails --max-attempts times, or is rejected, is written to the dead-letter topic (see reader
dlq). If the command cannot be started (exit status 126 or 127), consume stops.

The next run of the same group continues where this one stopped. After a crash some
messages are processed again, and none is lost. If another process starts with the same
group, this one stops with exit code 5.

At the end it prints a summary: to standard output with --exec, else to standard error.`,
		Run: runConsume,
	}
}

// newConsumer reads the flags of consume.
func newConsumer(s *program.Session) (*consume.Consumer, error) {
	c := &consume.Consumer{
		Topic: s.Args[0], Group: s.Flags.String("group"), LetterTopic: s.Flags.String("dlq-topic"),
		Env: manifest.Env{Now: s.Now}, Workers: int(s.Flags.Int64("workers")),
	}
	if c.Group == "" {
		return nil, program.Usagef("--group is missing").WithHint("progress is stored under this name: --group NAME")
	}
	if err := manifest.CheckName(c.Group); err != nil {
		return nil, program.Usagef("--group: %w", err)
	}
	if !s.Flags.IsSet("dlq-topic") {
		c.LetterTopic = consume.LetterTopic(c.Topic, c.Group)
	}
	if err := manifest.CheckName(c.LetterTopic); err != nil {
		return nil, program.Usagef("topic for dead letters: %w", err).WithHint("choose another one: --dlq-topic NAME")
	}
	if c.LetterTopic == c.Topic {
		return nil, program.Usagef("--dlq-topic is the topic itself; its dead letters would be processed again, and never come to an end").WithHint("choose another one: --dlq-topic NAME")
	}
	for flag, limit := range map[string]int64{"workers": 1000, "max-attempts": 1_000_000, "look-ahead": 1_000_000} {
		if n := s.Flags.Int64(flag); n < 1 || n > limit {
			return nil, program.Usagef("--%s is %d, want 1 to %d", flag, n, limit)
		}
	}
	c.AllowOutOfOrder = s.Flags.Bool("allow-out-of-order")
	c.LookAhead, c.MaxAttempts = int(s.Flags.Int64("look-ahead")), int(s.Flags.Int64("max-attempts"))
	switch text := s.Flags.String("strategy"); text {
	case "auto-split":
	case "consistent-hashing":
		c.Strategy = consume.ConsistentHashing
	default:
		return nil, program.Usagef("unknown strategy %q; use auto-split or consistent-hashing", text)
	}
	for flag, to := range map[string]*time.Duration{"backoff": &c.MinBackoff, "save-interval": &c.SaveEvery} {
		d, err := duration(s, flag)
		if err != nil {
			return nil, err
		}
		*to = max(d, time.Millisecond)
	}
	var err error
	if c.Options, err = options(s); err != nil {
		return nil, err
	}
	c.Options.Start, err = start(s, "--from", s.Flags.String("from"), false)
	return c, err
}

func runConsume(ctx context.Context, s *program.Session) error {
	c, err := newConsumer(s)
	if err != nil {
		return err
	}
	timeout, err := duration(s, "timeout")
	if err != nil {
		return err
	}
	if c.Options.Interval, err = interval(s); err != nil {
		return err
	}
	if c.Store, err = s.Store(ctx); err != nil {
		return err
	}
	command := s.Flags.String("exec")
	if s.Flags.Bool("follow") {
		t, err := s.TopicIn(ctx, c.Store, c.Topic)
		if err != nil {
			return err
		}
		updates, stop, err := watch(ctx, s, t, c.Options.Interval)
		if err != nil {
			return err
		}
		defer stop()
		c.Wait = func(ctx context.Context, pause time.Duration) error {
			if err := s.Out.CheckReader(); err != nil && command == "" {
				return err
			}
			return wait(ctx, pause, updates)
		}
	}
	c.OnTrimmed = func(after, through segments.Position) {
		s.Log.Warn("messages were trimmed before the group has processed them", "topic", c.Topic, "group", c.Group, "after", after, "through", through)
	}

	bar := s.NewBar("consume "+c.Topic, 0, program.Steps)
	defer bar.Close()
	within, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	process := printing(s, fail)
	if command != "" {
		other := &lockedWriter{w: s.Err}
		workers := &commands{new: func() *worker {
			return &worker{command: command, timeout: timeout, other: other, log: s.Log, closing: ctx.Done(), fail: fail}
		}}
		defer workers.close()
		process = workers.handle
	}
	stats, err := c.Run(within, func(ctx context.Context, d consume.Delivery) error {
		err := process(ctx, d)
		if err == nil {
			bar.Add(1)
		} else if ctx.Err() == nil {
			s.Log.Info("message failed", "topic", c.Topic, "position", d.Message.Position, "attempt", d.Attempt, "err", err)
		}
		return err
	})
	if errors.Is(err, consume.ErrNoLetterTopic) {
		return program.Usagef("--dlq-topic: %w", err).WithHint("choose another one: --dlq-topic NAME")
	}
	if err == nil || ctx.Err() != nil {
		if printErr := printSummary(s, c, &stats, command != ""); err == nil {
			err = printErr
		}
	}
	return err
}

// printing returns a handler that prints messages. If a message cannot be printed, the handler
// calls fail, and the message stays unfinished.
func printing(s *program.Session, fail func(error)) consume.Handler {
	var mu sync.Mutex
	return func(_ context.Context, d consume.Delivery) error {
		mu.Lock()
		defer mu.Unlock()
		err := s.Out.Line(d.Message, ndjson.SettledFields())
		if err == nil {
			err = s.Out.Flush()
		}
		if err != nil {
			fail(err)
		}
		return err
	}
}

// lockedWriter is safe for concurrent use.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}

// summary is what consume prints at the end.
type summary struct {
	Topic      string `json:"topic"`
	Group      string `json:"group"`
	Finished   int64  `json:"finished"`
	Retried    int64  `json:"retried"`
	Dead       int64  `json:"dead"`
	Skipped    int64  `json:"already_finished"`
	Unfinished int    `json:"unfinished"`
	place
	Letters string           `json:"dlq_topic"`
	Workers map[string]int64 `json:"workers"`
}

func printSummary(s *program.Session, c *consume.Consumer, stats *consume.Stats, toOutput bool) error {
	sum := summary{
		Topic: c.Topic, Group: c.Group, Finished: stats.Finished, Retried: stats.Retried, Dead: stats.Dead,
		Skipped: stats.Skipped, Unfinished: len(stats.Progress.Unfinished), place: placeOf(stats.Progress),
		Letters: c.LetterTopic, Workers: stats.ByWorker,
	}
	out := s.Out
	if !toOutput {
		out = output.NewWriter(s.Err)
		defer out.Flush()
	}
	if s.JSON() && !toOutput {
		line, err := json.Marshal(sum)
		if err == nil {
			_, err = fmt.Fprintln(out, output.Escape(string(line)))
		}
		return err
	}
	if s.JSON() {
		return out.JSON(sum)
	}
	l := output.NewList(out)
	l.Add("topic", sum.Topic)
	l.Add("group", sum.Group)
	l.Add("finished", sum.Finished)
	l.Add("retries", sum.Retried)
	letters := fmt.Sprint(sum.Dead)
	if sum.Dead > 0 {
		letters += ", in " + sum.Letters
	}
	l.Add("dead letters", letters)
	l.Add("finished before", sum.Skipped)
	l.Add("unfinished", sum.Unfinished)
	l.Add("read through", sum.place)
	return l.Close()
}
