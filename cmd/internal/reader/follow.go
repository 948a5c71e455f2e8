package reader

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

func intervalFlag() cli.Flag {
	return &cli.StringFlag{Name: "interval", Value: readerlib.DefaultInterval.String(), Usage: "with --follow: polling interval when idle; polling is ten times as frequent while messages arrive"}
}

func interval(s *program.Session) (time.Duration, error) {
	d, err := duration(s, "interval")
	if err == nil && d < 10*time.Millisecond {
		err = program.Usagef("--interval is %s, want at least 10ms", d)
	}
	return d, err
}

// duration reads the value of a flag.
func duration(s *program.Session, flag string) (time.Duration, error) {
	d, err := time.ParseDuration(s.Flags.String(flag))
	if err != nil || d < 0 {
		return 0, program.Usagef("--%s: %q is not a duration (want 1s, 5m, 24h)", flag, s.Flags.String(flag))
	}
	return d, nil
}

// updates gets a value when the store has reported a new version. Reports may be late or get
// lost.
type updates chan struct{}

// watchPause is how long to wait before a broken watch is started again.
const watchPause = 10 * time.Second

// watch starts to watch a topic for new versions, until stop is called.
func watch(ctx context.Context, s *program.Session, t *manifest.Topic, every time.Duration) (n updates, stop func(), err error) {
	n = make(updates, 1)
	store, err := s.BareStore(ctx)
	watcher, ok := store.(objstore.Watcher)
	if !ok || err != nil {
		return n, func() {}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for first := true; ; first = false {
			err := t.Watch(ctx, watcher, func() {
				select {
				case n <- struct{}{}:
				default:
				}
			})
			if ctx.Err() != nil {
				return
			}
			if errors.Is(err, errors.ErrUnsupported) {
				s.Log.Info("the store does not report new versions; checking at every interval", "interval", every, "err", err)
				return
			}
			if first { // some stores end the connection every few minutes
				s.Log.Info("the store has stopped reporting new versions; checking at every interval", "interval", every, "err", err)
			}
			if wait(ctx, watchPause, nil) != nil {
				return
			}
		}
	})
	return n, func() { cancel(); watching.Wait() }, nil
}

func wait(ctx context.Context, d time.Duration, until <-chan struct{}) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
	case <-until:
	}
	return nil
}
