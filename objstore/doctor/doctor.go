// Package doctor tells users whether their store can hold topics. A store can accept
// the header of a conditional write and ignore it. It then works for months, until two
// jobs commit at the same time and the messages of one are lost.
//
//	Examination.Run    all experiments, for users who choose a store
//	Examination.Admit  ten requests, before the first topic is created in a store
//
// The experiments are those of package contract. They put objects below doctor/<id>/
// and delete them at the end. The result stays in the store, so that Admit examines a
// store only once.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/contract"
)

// Verdict is the result of a check or of an examination.
type Verdict string

const (
	Pass Verdict = "pass"
	Warn Verdict = "warn" // for the user to read; the store can hold topics
	Fail Verdict = "fail"
)

// Check is the result of one experiment.
type Check struct {
	Name    string  `json:"name"`
	Verdict Verdict `json:"verdict"`
	Seen    string  `json:"seen"`         // what the store did
	Breaks  string  `json:"breaks"`       // what goes wrong for users if the check fails
	Do      string  `json:"do,omitempty"` // what to do, unless the check passed
}

// Report is the result of an examination.
type Report struct {
	Verdict Verdict `json:"verdict"` // Fail if a check failed, else Pass
	Checks  []Check `json:"checks"`
}

func (r *Report) add(c Check) {
	r.Checks = append(r.Checks, c)
	if c.Verdict == Fail {
		r.Verdict = Fail
	}
}

// ErrUnfit says that a store can't hold topics. It is an objstore.ErrInvalid too.
var ErrUnfit = exit.New(exit.Failed, "the store cannot hold topics",
	"nothing was committed. Use another store: a folder, AWS S3, or one that passes `compact doctor URL`; see docs/stores.md")

// Err returns nil, or an ErrUnfit with a line for each check that failed.
func (r Report) Err() error {
	if r.Verdict != Fail {
		return nil
	}
	return unfitError(r.Checks)
}

type unfitError []Check

func (e unfitError) Error() string {
	var b strings.Builder
	b.WriteString(ErrUnfit.Error())
	for _, c := range e {
		if c.Verdict == Fail {
			fmt.Fprintf(&b, "\n%s: %s; %s", c.Name, c.Seen, c.Breaks)
		}
	}
	return b.String()
}

func (e unfitError) Is(target error) bool {
	//lint:ignore SA1032 this error is all that the sentinel is
	return errors.Is(ErrUnfit, target) || errors.Is(objstore.ErrInvalid, target)
}

// Examination has the arguments of an examination.
type Examination struct {
	ID     string    // a new ULID, or "" to make one. Nothing may be below doctor/<ID>/.
	Now    time.Time // of the caller's clock. If it is zero, clocks are not compared.
	Writer string    // the program, for the saved result

	Checksums string      // how bodies are protected on their way, for the report
	Checked   func(Check) // is called after each check, unless it is nil
}

func (e Examination) withID() Examination {
	e.ID = cmp.Or(e.ID, ulid.Make().String())
	return e
}

func (e Examination) folder() string { return "doctor/" + e.ID + "/" }

// Checks is the number of checks that Run makes.
func Checks() int { return len(servicePromises()) + 3 }

// servicePromises leaves out what depends on this program alone.
func servicePromises() []contract.Promise {
	return slices.DeleteFunc(slices.Clone(contract.Promises), func(p contract.Promise) bool { return p.Client })
}

const otherStore = "use another store, or examine this one without the proxy or cache in front of it"

// Run makes all experiments and saves the result in the store. All stores are the
// same one, each with its own connections and with retries (objstore/retry).
//
// An error means that there is no result, for example because the store can't be
// reached. If only saving the result failed, Run returns both.
func (e Examination) Run(ctx context.Context, stores []objstore.Store) (Report, error) {
	e = e.withID()
	for entry, err := range stores[0].List(ctx, e.folder(), "") {
		if err == nil {
			err = fmt.Errorf("%s exists already: %w", entry.Key, objstore.ErrInvalid)
		}
		return Report{}, fmt.Errorf("examine the store: %w", err)
	}
	var put keys
	stores = put.record(stores)
	experiments := []func() (Check, error){func() (Check, error) { return e.clock(ctx, stores[0]) }}
	for _, p := range servicePromises() {
		experiments = append(experiments, func() (Check, error) { return e.check(ctx, stores, p) })
	}

	r := Report{Verdict: Pass}
	add := func(c Check) {
		r.add(c)
		if e.Checked != nil {
			e.Checked(c)
		}
	}
	for _, make := range experiments {
		c, err := make()
		if err != nil {
			e.cleanUp(ctx, stores[0], put.sorted())
			return Report{}, fmt.Errorf("examine the store: %w", err)
		}
		add(c)
	}
	add(Check{Name: "checksums", Verdict: Pass, Seen: cmp.Or(e.Checksums, "not known"),
		Breaks: "bytes that change on their way to the store would be found when they are read, not when they are written"})
	add(e.cleanUp(ctx, stores[0], put.sorted()))
	return r, save(ctx, stores[0], e, r)
}

// check tests a promise. It returns an error if the experiment could not be made. A
// call that fails for an unknown reason, after all retries, can mean two things: the
// store can't do this, or it is down. A simple read tells which.
func (e Examination) check(ctx context.Context, stores []objstore.Store, p contract.Promise) (Check, error) {
	c := Check{Name: p.Name, Verdict: Pass, Seen: "as it should be", Breaks: p.Breaks}
	err := p.Test(ctx, e.folder()+p.Name, stores...)
	isUp := func() bool {
		_, err := stores[0].Get(ctx, e.folder()+"nothing", 1)
		return errors.Is(err, objstore.ErrNotFound)
	}
	for try := 2; try <= maxTries && mayBeTransient(err); try++ {
		if !isUp() {
			return c, err
		}
		err = p.Test(ctx, fmt.Sprintf("%stry-%d/%s", e.folder(), try, p.Name), stores...)
	}
	_, broken := errors.AsType[*contract.BrokenError](err)
	switch {
	case err == nil:
		return c, nil
	case errors.Is(err, errMayNotDelete):
		c.Verdict, c.Seen, c.Do = Warn, err.Error(), mayDelete
		return c, nil
	case !broken:
		if ctx.Err() != nil || isRefused(err) || !isUp() {
			return c, err
		}
	}
	c.Verdict, c.Seen, c.Do = Fail, err.Error(), otherStore
	return c, nil
}

// maxTries is how often an experiment is made before a failure that may be transient counts against the store.
const maxTries = 3

// mayBeTransient reports whether a fault of the network explains the failure of an experiment. A store that has let
// two writers succeed gets no second chance.
func mayBeTransient(err error) bool {
	if broken, ok := errors.AsType[*contract.BrokenError](err); ok {
		return broken.MayBeTransient
	}
	return err != nil && !objstore.IsOutcome(err)
}

// isRefused reports whether err is about the credentials or the space of a store, and
// not about what the store can do.
func isRefused(err error) bool {
	return errors.Is(err, objstore.ErrDenied) || errors.Is(err, objstore.ErrFull)
}

// clock compares the store's clock with the caller's. The bound is longer than the
// calls take, and shorter than the quarter of an hour from which S3 refuses requests.
func (e Examination) clock(ctx context.Context, store objstore.Store) (Check, error) {
	const bound = time.Minute
	c := Check{Name: "clock", Verdict: Pass, Seen: fmt.Sprintf("the store's clock and this machine's differ by less than %v", bound),
		Breaks: "`compact gc` would delete the files of running jobs too early, and they would have to run again"}
	if e.Now.IsZero() {
		c.Seen = "not compared"
		return c, nil
	}
	key := e.folder() + "clock"
	var modified time.Time
	err := store.Put(ctx, key, strings.NewReader("now"))
	if err == nil {
		for entry, listErr := range store.List(ctx, key, "") {
			modified, err = entry.Modified, listErr
		}
	}
	if ctx.Err() != nil || isRefused(err) {
		return c, err
	}
	ahead := modified.Sub(e.Now).Round(time.Second)
	switch {
	case err != nil:
		c.Verdict, c.Seen, c.Do = Warn, fmt.Sprintf("the clocks could not be compared: %v", err), "see the other checks"
	case modified.IsZero():
		c.Verdict, c.Seen, c.Do = Warn, "the store does not say when an object was created", "compare the clocks yourself"
	case ahead > bound:
		c.Verdict, c.Seen, c.Do = Warn, fmt.Sprintf("the store's clock is %v ahead of this machine's", ahead), "set this machine's clock"
	case ahead < -bound:
		c.Verdict, c.Seen, c.Do = Warn, fmt.Sprintf("the store's clock is %v behind this machine's", -ahead), "set this machine's clock"
	}
	return c, nil
}

// errMayNotDelete is a Delete that was denied. Jobs that only read and commit need no
// right to delete, so this is no fault of the store.
var errMayNotDelete = errors.New("these credentials may not delete objects")

const mayDelete = "examine the store with credentials that may delete objects"

// keys are those of all objects that an examination put. It deletes them at the end,
// whatever the store lists.
type keys struct {
	mu  sync.Mutex
	all []string
}

func (k *keys) record(stores []objstore.Store) []objstore.Store {
	var recorded []objstore.Store
	for _, s := range stores {
		recorded = append(recorded, recorder{s, k})
	}
	return recorded
}

func (k *keys) sorted() []string {
	slices.Sort(k.all)
	return slices.Compact(k.all)
}

type recorder struct {
	objstore.Store
	keys *keys
}

func (r recorder) Put(ctx context.Context, key string, body objstore.Body) error {
	r.keys.mu.Lock()
	r.keys.all = append(r.keys.all, key)
	r.keys.mu.Unlock()
	return r.Store.Put(ctx, key, body)
}

func (r recorder) Delete(ctx context.Context, key string) error {
	err := r.Store.Delete(ctx, key)
	if errors.Is(err, objstore.ErrDenied) {
		return fmt.Errorf("%w: %w", errMayNotDelete, err)
	}
	return err
}

// cleanUp deletes what was put, also if ctx has ended. It stops after the first
// failure, since that one was tried again for seconds.
func (e Examination) cleanUp(ctx context.Context, store objstore.Store, keys []string) Check {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(16)
	for _, key := range keys {
		g.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return store.Delete(ctx, key)
		})
	}
	c := Check{Name: "clean-up", Verdict: Pass, Seen: fmt.Sprintf("the %d objects of the examination were deleted", len(keys)),
		Breaks: "`compact gc`, `trim` and `delete` could not free space"}
	if err := g.Wait(); err != nil {
		c.Verdict, c.Seen, c.Do = Warn, fmt.Sprintf("some objects could not be deleted: %v", err), "delete all objects below "+e.folder()
	}
	return c
}
