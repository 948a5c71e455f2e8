// Package jobs has what is done to a topic as a whole, with one function for each job:
//
//	Run, Commit   compact, and publish if the topic wants a table   run.go
//	RunTopics     Run for many topics, within one limit of memory   runs.go
//	Publish       compact and publish, whatever the settings say    publish.go
//	Rebuild       compute the compacted view again                  rebuild.go
//	Trim, GC      free space                                        gc.go
//	Erase         remove keys from every place that has them        erase.go
//	Restore       make an earlier state the newest one              restore.go
//	Verify        check the data, and that erased keys are gone     verify.go
//	StateOf       say whether a topic can be read and compacted     health.go
//	Acknowledge   remove doubts that a user accepts                 doubts.go
//
// Commands, Lambda, HTTP and the methods of ledgerfold.Topic all call these, so they cannot disagree.
// Results are the answers that the commands print. Each job can be killed, repeated, and run by several
// processes at a time. A dry run makes the plan of the real run, and does not execute it.
//
// Where to find it:
//
//   - The other keys of an erased row: movedkeys.go, otherkeys.go.
package jobs

import (
	"context"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/store/checked"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/open"
	"github.com/ledgerfold/ledgerfold/publish"
)

// Runner has what jobs need beside their topic. The zero value is ready to use, and safe for concurrent use.
type Runner struct {
	Address string       // of the store; "": not known, so tables are named by their folders
	Writer  string       // program and version, which segments record
	Log     *slog.Logger // nil: nothing is logged
	Tables  TableFormat  // that Run and Publish write

	// Caller says how the program has found the store, so that the commands which it advises find it, too.
	Caller commandline.Sync

	// Now tells which tables are due before their topics are opened. Nil is the real clock.
	Now func() time.Time

	// OpenTopic opens a topic for the jobs that take names. Nil is manifest.Open with the real clock.
	OpenTopic func(ctx context.Context, store objstore.Store, name string) (*manifest.Topic, error)

	// OpenStore opens the folder of a table outside the store. Nil takes credentials from the environment.
	OpenStore func(ctx context.Context, address string) (objstore.Store, error)

	// Watch is called when a compaction begins. observe gets its events, and done is called at its end.
	// It can be nil.
	Watch func(topic string) (observe func(compactor.Event), done func())

	// WatchPublish is called when the update of a table begins, and done at its end. It can be nil.
	WatchPublish func(topic string) (_ publish.Progress, done func())

	askedBuckets sync.Map // those that were asked whether they keep deleted objects; see isFirstQuestion
}

func (j *Runner) now() time.Time {
	if j.Now == nil {
		return time.Now()
	}
	return j.Now()
}

func (j *Runner) log() *slog.Logger {
	if j.Log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return j.Log
}

// onConflict is how a job tries again when another commit was first.
func (j *Runner) onConflict() conflict.Policy {
	return conflict.Policy{On: []error{manifest.ErrConflict}, MaxTries: 5, Retrying: func(try int, err error) {
		j.log().Info("another commit was first; trying again", "try", try, "err", err)
	}}
}

func (j *Runner) openStore(ctx context.Context, address string) (objstore.Store, error) {
	if j.OpenStore != nil {
		return j.OpenStore(ctx, address)
	}
	return checked.Open(ctx, address, os.Getenv)
}

// bareStore returns the store of a topic without retries and counts. Only such a store can be an
// objstore.Uploader or objstore.Versioned.
func (j *Runner) bareStore(ctx context.Context, t *manifest.Topic) (objstore.Store, error) {
	if j.Address == "" {
		return t.Objects(), nil
	}
	return open.Open(ctx, j.Address, os.Getenv)
}
