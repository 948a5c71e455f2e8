package compact

import (
	"context"
	"os"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

// runner returns the jobs with the store, the clock and the log of a command.
func runner(s *program.Session) *jobs.Runner {
	return &jobs.Runner{
		Address: s.Flags.String("store"), Writer: s.Writer(), Log: s.Log, Now: s.Now, OpenTopic: s.TopicIn, Caller: s.Commands(),
		OpenStore: func(ctx context.Context, address string) (objstore.Store, error) {
			return program.OpenStore(ctx, address, os.Getenv)
		},
		Watch: func(topic string) (func(compactor.Event), func()) {
			w := newRunWatch(s, topic)
			return w.observe, w.close
		},
		WatchPublish: func(topic string) (publish.Progress, func()) {
			bar := s.NewBar("publish "+topic, 0, program.Bytes)
			bar.Add(0)
			return bar, bar.Close
		},
	}
}

// progressOf returns source.Env.Progress for a command.
func progressOf(s *program.Session, step string) func(topic string, bytes int64) (func(int64), func()) {
	return func(topic string, bytes int64) (func(int64), func()) {
		bar := s.NewBar(step+" "+topic, bytes, program.Bytes)
		return bar.Add, bar.Close
	}
}

// runWatch turns the events of a run into log lines and a progress bar.
type runWatch struct {
	s     *program.Session
	topic string
	bar   *program.Bar
}

func newRunWatch(s *program.Session, topic string) *runWatch {
	return &runWatch{s: s, topic: topic}
}

func (w *runWatch) observe(e compactor.Event) {
	switch e.Kind {
	case compactor.Planned:
		w.bar.Close()
		w.bar = w.s.NewBar("compact "+w.topic, int64(e.Steps), program.Steps)
		w.s.Log.Info(e.Text, "topic", w.topic)
	case compactor.OutOfTime, compactor.Quarantined:
		w.s.Log.Warn(e.Text, "topic", w.topic)
	case compactor.Overtaken, compactor.Lifted, compactor.Committed:
		w.s.Log.Info(e.Text, "topic", w.topic)
	default:
		w.bar.Add(1)
		w.s.Log.Debug(e.Text, "topic", w.topic)
	}
}

func (w *runWatch) close() { w.bar.Close() }
