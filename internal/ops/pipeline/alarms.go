package pipeline

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/syncfile"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/objstore/file"
)

// Alarms has the URLs that cycles call. Each is a secret, or empty.
type Alarms struct {
	Notify    string // gets a message when the health of topics has changed
	Heartbeat string // is called after each healthy cycle
}

// alarmTimeout bounds each call.
const alarmTimeout = 5 * time.Second

func alarmKey(name, usage string, field func(*Alarms) *string) Key {
	return Key{name, usage, func(f *File, text string) error {
		*field(&f.Alarms) = text
		if u, err := url.Parse(text); err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return errors.New("want a URL that begins with http:// or https://")
		}
		return nil
	}}
}

// warnOfRemoved logs the topics that an edit has just taken out of the sync file. That may be a typing mistake.
func (c *cycle) warnOfRemoved() {
	removed := c.board().Removed(c.Topics.Now())
	if len(removed) == 0 {
		return
	}
	topics := c.listing.Names()
	removed = slices.DeleteFunc(removed, func(s lag.Source) bool { return !slices.Contains(topics, s.Topic) })
	for _, s := range removed {
		c.log.Warn(health.RemovedSummary+", so it is stale", "topic", s.Topic, "remedy", health.RemovedRemedy(c.commands(), s.Topic))
	}
}

// warnOfDisplaced logs the slots and subscriptions of a sync file that this one seems to have replaced as a whole.
func (c *cycle) warnOfDisplaced() {
	for _, h := range c.board().Displaced(c.listing.Names(), c.Topics.Now()) {
		c.log.Warn("the last sync file at this path had a replication slot or a subscription, which this one does not read", "name", h.Name, "source", h.From,
			"remedy", "if no other sync reads it, retire its topics with `compact delete TOPIC --retire`. It is listed as a problem after stale-after")
	}
}

// raiseAlarms shows the problems that are left after a cycle, and returns them. saveErr is that of the board.
func (c *cycle) raiseAlarms(ctx context.Context, results []Result, saveErr error) []health.Judged {
	if !c.isWatched() {
		return nil
	}
	reports, err := c.board().All(ctx)
	all, unknown := c.judge(results, reports)
	if saveErr != nil && !errors.Is(saveErr, context.Canceled) {
		all = append(all, judged(c.file.failedStore(saveErr, c.commands())))
	}
	if c.IsByHand { // a person is at work, so only the end of a problem is news
		for _, j := range all {
			if len(j.Problems) > 0 && j.Problems[0].Kind != health.Stale {
				unknown = append(unknown, j.Subject)
			}
		}
	}

	n := c.file.notifier(c.Env)
	before := n.recall(c.board().Announced())
	announced := n.announce(ctx, before, slices.Concat(all, c.withdrawn(before, all, unknown)), unknown, c.Only == "")
	troubled := health.Troubled(all)
	saveErr = cmp.Or(saveErr, c.board().Conclude(file.WithReserve(ctx), announced, troubled))
	n.remember(announced, saveErr == nil)

	hasFailed := slices.ContainsFunc(results, func(r Result) bool { return r.Err != nil })
	isHealthy := len(troubled)+len(unknown) == 0 && !hasFailed && err == nil
	if isHealthy && !reports.HasTroubledShard(c.schedule(), c.Shard.Count, c.Topics.Now()) {
		c.beat(ctx)
	}
	return all
}

// withdrawn is health.Withdrawn for the subjects of a cycle. One that takes a single topic knows nothing of the others.
func (c *cycle) withdrawn(announced map[string]string, all []health.Judged, unknown []health.Subject) []health.Judged {
	if c.Only != "" {
		return nil
	}
	met := slices.Clone(unknown)
	for _, j := range all {
		met = append(met, j.Subject)
	}
	return health.Withdrawn(announced, met, c.listing.Has)
}

func (f *File) failedStore(err error, commands commandline.Sync) health.Problem {
	cause := "it does not answer, or refuses requests"
	if known := causeOf(err); known.Text != "" && known != lag.OtherCause {
		cause = f.Hide(known.Text)
	}
	return health.OfFailedStore(cause, commands.Remote())
}

// beat calls the heartbeat if the cycle was a whole one of the schedule.
func (c *cycle) beat(ctx context.Context) {
	wasInterrupted := c.Lifetime.Err() == context.Canceled
	if c.file.Alarms.Heartbeat == "" || c.Only != "" || c.IsByHand || wasInterrupted {
		return
	}
	if err := call(ctx, http.MethodGet, c.file.Alarms.Heartbeat, nil); err != nil {
		c.log.Warn("the heartbeat was not sent", "err", err)
	}
}

// RaiseStoreAlarm notifies of a store that a scheduled cycle of the file cannot open or read. env needs no Store.
func (f *File) RaiseStoreAlarm(ctx context.Context, env Env, err error) {
	if env.DryRun || env.IsByHand || errors.Is(err, context.Canceled) {
		return
	}
	n := f.notifier(env)
	p := f.failedStore(err, f.commands(env))
	n.remember(n.announce(context.WithoutCancel(ctx), n.recall(nil), []health.Judged{judged(p)}, nil, false), false)
}

// RaiseFileAlarm notifies of a sync file that a scheduled cycle cannot run, as far as its keys notify and store can be read. env.Store
// may be nil.
func RaiseFileAlarm(ctx context.Context, name string, env Env) {
	f := Empty()
	f.Name = name
	if address, err := syncfile.ValueOf(ctx, name, "notify"); err == nil {
		f.Alarms.Notify = address
	}
	n, all := f.notifier(env), []health.Judged{judged(health.OfWrongFile(f.commands(env).Remote()))}
	var announced map[string]string
	announce := func(stored map[string]string) map[string]string {
		announced = n.announce(ctx, n.recall(stored), all, nil, false)
		return announced
	}
	var err error
	isKnown := false
	if env.Store != nil {
		isKnown, err = lag.NoteMistake(ctx, env.Store, f.schedule(env), env.Topics.Now(), announce)
	}
	if !isKnown {
		announce(nil)
	}
	n.remember(announced, isKnown && err == nil)
}

// call makes one request. Its error does not have the address.
func call(ctx context.Context, method, address string, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, alarmTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL is not valid")
	}
	request.Close = true
	var client http.Client
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // a redirect would drop the body
	}
	response, err := client.Do(request)
	if withAddress, ok := errors.AsType[*url.Error](err); ok {
		err = withAddress.Err
	}
	if err != nil && ctx.Err() != nil {
		return errors.New("the server has not answered in time")
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the server has answered with status %d", response.StatusCode)
	}
	return nil
}
