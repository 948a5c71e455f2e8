package manifest

import (
	"context"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/ledgerfold/ledgerfold/internal/store/keypages"
)

// Env is how a topic's writers get the time, ids and pauses. The zero value is
// ready to use; programs set Now to work at another time, and tests replace all
// of it. A job can call its functions from several goroutines at once.
type Env struct {
	// Now is the time that commits are made at. Nil is the system clock.
	Now func() time.Time

	// NewID makes a new id, larger than all that it made before. Nil is NewID.
	// The ids of jobs tell their age, by which a collection knows whose objects
	// may still be needed. So they come from the real clock, even where Now does
	// not.
	NewID func() string

	// Pause waits before try number n (from 1) of a commit whose outcome is not
	// known yet, or that lost a race. It returns an error when ctx ends, or when
	// there should be no further try. Nil is Pause.
	Pause func(ctx context.Context, n int) error

	// Sleep waits for d, or returns an error when ctx ends. Nil is Sleep.
	Sleep func(ctx context.Context, d time.Duration) error

	// NodeBytes is about how large the nodes of a manifest's lists are. 0 is 64 KiB. Tests
	// set less, so that a small topic has many.
	NodeBytes int

	// RecentFor is how long Topic.Recent returns a version without asking the store. 0: it always asks. It is for
	// a program that runs several jobs in a row, each of which may then miss what others have just committed.
	RecentFor time.Duration

	// MaxMemory is the memory limit of the whole process in bytes, also if several jobs share it. Jobs on the topic refuse a record
	// that cannot fit, and take large values one at a time. 0 is no limit.
	MaxMemory int64

	// Pages is for the jobs of this module. It passes key indexes from an import to the compaction that follows, and can be nil.
	Pages *keypages.Handover
}

// withDefaults is e without nil fields.
func (e Env) withDefaults() Env {
	if e.Now == nil {
		e.Now = time.Now
	}
	if e.NewID == nil {
		e.NewID = NewID
	}
	if e.Pause == nil {
		e.Pause = Pause
	}
	if e.Sleep == nil {
		e.Sleep = Sleep
	}
	return e
}

// ids makes ULIDs: the time in milliseconds and 80 random bits. Those of one
// millisecond increase, too.
var ids = struct {
	sync.Mutex
	entropy *ulid.MonotonicEntropy
}{entropy: ulid.Monotonic(rand.Reader, 0)}

func newULID(ms uint64) string {
	ids.Lock()
	defer ids.Unlock()
	return ulid.MustNew(ms, ids.entropy).String()
}

// NewID returns a new ULID of the system clock.
func NewID() string { return newULID(ulid.Now()) }

// Pauses double from firstPause to maxPause. All tries together take about 25
// seconds, which is longer than a store or a topic is usually busy.
const (
	firstPause = 20 * time.Millisecond
	maxPause   = time.Second
	maxTries   = 30
)

// Pause waits before try n, from 20 ms up to a second, and gives up after 30
// tries. Half of each pause is random, so that writers that collided once do not
// collide again.
func Pause(ctx context.Context, n int) error {
	if n >= maxTries {
		return fmt.Errorf("gave up after %d tries", n)
	}
	wait := maxPause
	if n < 7 { // 20 ms << 6 is above a second
		wait = min(wait, firstPause<<(n-1))
	}
	return Sleep(ctx, wait/2+mathrand.N(wait/2))
}

// Sleep waits for d. If ctx ends before, it returns the reason.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return nil
	}
}

// Now is the time at which the topic's writers work.
func (t *Topic) Now() time.Time { return t.env.Now() }

// Env returns the environment that the topic was opened with, with its defaults.
func (t *Topic) Env() Env { return t.env }

// NewCommitID makes an id for one attempt to change the topic.
func (t *Topic) NewCommitID() CommitID { return CommitID(t.env.NewID()) }

// FirstJobID returns the smallest id that a job can have that began at a time, for Keep.MinJob.
func FirstJobID(began time.Time) JobID {
	var id ulid.ULID
	if err := id.SetTime(ulid.Timestamp(began)); err != nil {
		id = ulid.ULID{} // before 1970
	}
	return JobID(id.String())
}

// NewJobID makes an id for a job on m's topic. A collection shuts out the jobs
// below MinJob. If its clock ran ahead, that includes new ones, so the id begins
// just after MinJob then.
func (t *Topic) NewJobID(m *Manifest) JobID {
	if t.stage != nil && t.stage.job != "" {
		return t.stage.job
	}
	id := JobID(t.env.NewID())
	if m == nil || id > m.MinJob {
		return id
	}
	minJob, err := ulid.ParseStrict(string(m.MinJob))
	if err != nil {
		return id // of an Env with ids of its own
	}
	return JobID(newULID(minJob.Time() + 1))
}

// Pause waits before try n of something that was overtaken, as Env.Pause does.
func (t *Topic) Pause(ctx context.Context, n int) error { return t.env.Pause(ctx, n) }
