package reader

import (
	"context"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// restored is the answer of read --to kafka://...
type restored struct {
	Topic    string            `json:"topic"`
	To       string            `json:"to"`
	Messages int64             `json:"messages"` // that this run has written
	Last     segments.Position `json:"last"`
	Version  manifest.Version  `json:"version,string"`
}

// restore writes the messages to a topic of Kafka. It goes on behind the last one that an earlier run
// has written.
func restore(ctx context.Context, s *program.Session, o readerlib.Options) error {
	for _, flag := range []string{"limit", "fields", "select", "follow"} {
		if s.Flags.IsSet(flag) {
			return program.Usagef("--%s does not work with --to %s", flag, s.Flags.String("to"))
		}
	}
	if o.Isolation != readerlib.ReadCommitted {
		return program.Usagef("--isolation read-uncommitted does not work with --to %s, because an open transaction may be aborted", s.Flags.String("to"))
	}
	settings, err := copySettings(s, o)
	if err != nil {
		return err
	}
	t, err := s.Topic(ctx, s.Args[0])
	if err != nil {
		return err
	}
	if settings.Siblings, err = kafka.PartitionTopics(ctx, t.Name(), s.Topic); err != nil {
		return err
	}
	if settings.Key != nil {
		m, err := t.Latest(ctx)
		if err == nil {
			settings.Key, err = meantKey(ctx, s, t, m, m.Version, settings.Key)
		}
		if err != nil {
			return err
		}
	}
	var read *manifest.Manifest
	var release func()
	settings.Opened = func(r *readerlib.Reader) (err error) {
		if s.Flags.Bool("hold") {
			release, err = hold(ctx, s, &source{r, t})
		}
		read = r.Snapshot()
		return err
	}
	bar := s.NewBar("restore "+t.Name(), 0, program.Steps)
	defer bar.Close()
	settings.Wrote = func() { bar.Add(1) }
	copied, err := kafka.Copy(ctx, t, settings)
	if release != nil {
		release()
	}
	if err != nil {
		return checkLost(ctx, t, read, err)
	}
	return s.Answer(restored{Topic: t.Name(), To: settings.To.String(), Messages: copied.Records, Last: copied.Last, Version: copied.Version})
}

// copySettings are those that the flags give.
func copySettings(s *program.Session, o readerlib.Options) (c kafka.CopySettings, _ error) {
	sel, err := newSelection(s)
	if err != nil {
		return c, err
	}
	c = kafka.CopySettings{Read: o, Key: sel.key, Value: sel.pattern, Warn: func(text string) { s.Log.Warn(text) }}
	if sel.byPrefix {
		c.KeyPrefix = append([]byte{}, sel.keyPrefix...)
	}
	if s.Flags.IsSet("from") {
		c.From = "--from " + s.Flags.String("from")
	}
	if s.Flags.Bool("exclusive") {
		c.From = strings.TrimSpace("--exclusive " + c.From)
	}
	text := s.Flags.String("partition")
	if c.ByKey = text == "key"; text != "" && !c.ByKey {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil || n < 0 {
			return c, program.Usagef("--partition is %q, want a number, or key", text)
		}
		c.Partition = segments.Some(int32(n))
	}
	if c.To, err = kafka.ParseAddress(s.Flags.String("to")); err != nil {
		return c, err
	}
	c.Connection, err = s.KafkaSettings()
	return c, err
}
