package pipeline

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/internal/source/lag"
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

// healthChange is an entry of a notification.
type healthChange struct {
	Topic   string `json:"topic,omitempty"` // empty for a source that has none yet
	Source  string `json:"source"`
	Health  string `json:"health"`
	Was     string `json:"was"`
	Cause   string `json:"cause,omitempty"`
	Command string `json:"command,omitempty"`
}

// alarmHealth returns the health of a result as alarms see it: all healthy states are ok, unless a column has become text or the table
// was renamed. It is empty if the cycle has not learned it.
func (r *Result) alarmHealth() string {
	switch {
	case r.HistoryOf != "" && r.Health == jobs.Failing && r.Cause == "": // the alarm of its main topic is enough
		return ""
	case r.Health != "" && !jobs.IsHealthy(r.Health):
		return r.Health
	case r.Cause != "":
		return jobs.Failing
	case r.Err != nil, r.isTextUnknown:
		return ""
	case r.rename != "":
		return jobs.Renamed
	case r.hasTextColumn:
		return jobs.TextColumnKind
	}
	return jobs.OK
}

// removedCause is why a topic is stale after an edit.
const removedCause = "the sync file no longer has the topic"

// removedPrefix begins the entry of Board.Announced that keeps the source of a removed topic until that is announced. No topic has it.
const removedPrefix = "\x01"

// warnOfRemoved logs and returns the topics that an edit has just taken out of the sync file. That may be a typing mistake.
func (c *cycle) warnOfRemoved() []lag.Source {
	removed := c.board().Removed(c.Topics.Now())
	if len(removed) == 0 {
		return nil
	}
	topics := c.listing.Names()
	removed = slices.DeleteFunc(removed, func(s lag.Source) bool { return !slices.Contains(topics, s.Topic) })
	for _, s := range removed {
		c.log.Warn(removedCause+", so it is stale", "topic", s.Topic, "remedy", jobs.RemovedRemedy(s.Topic))
	}
	return removed
}

// healthChanges compares the results of a cycle with what was announced before, and updates that.
func (c *cycle) healthChanges(results []Result, announced map[string]string) (changes []healthChange) {
	isSeen := make(map[string]bool)
	compare := func(name string, change healthChange) {
		change.Was = cmp.Or(announced[name], jobs.OK)
		isFirst := !isSeen[name]
		isSeen[name] = true
		isBeingRepaired := c.IsByHand && change.Health != jobs.OK && change.Health != jobs.Stale
		if !isFirst || change.Health == "" || change.Health == change.Was || isBeingRepaired {
			return
		}
		changes = append(changes, change)
		announced[name] = change.Health
		if change.Health == jobs.OK {
			delete(announced, name)
		}
	}
	const sourcePrefix = "\x00" // no topic has it
	for _, r := range results {
		change := healthChange{Topic: r.Topic, Source: r.Source, Health: r.alarmHealth(), Cause: r.Cause}
		if change.Cause == "" && len(r.Doubts) > 0 {
			change.Cause = r.Doubts[0].Reason
		}
		if change.Health == jobs.Renamed {
			change.Cause = r.rename
		}
		if change.Health != jobs.OK {
			change.Command = c.commands().Repair(r.Topic)
		}
		if change.Health == jobs.Failing && r.HistoryOf != "" {
			change.Command = c.commands().Repair(r.HistoryOf)
		}
		compare(cmp.Or(r.Topic, sourcePrefix+r.Source), change)
	}
	for _, r := range results { // a source that has got topics works again
		compare(sourcePrefix+r.Source, healthChange{Source: r.Source, Health: jobs.OK})
	}
	for _, name := range slices.Sorted(maps.Keys(announced)) {
		if topic, isRemoved := strings.CutPrefix(name, removedPrefix); isRemoved {
			compare(topic, healthChange{Topic: topic, Source: announced[name], Health: jobs.Stale, Cause: removedCause, Command: c.commands().Repair(topic)})
			delete(announced, name)
		}
	}
	for name, health := range announced {
		if !isSeen[name] && c.Only == "" && health != jobs.Stale { // a stale topic is announced again if it returns to the sync file
			delete(announced, name)
		}
	}
	return changes
}

// notify posts one message with all changes of health. If that fails, the next cycle tries again.
func (c *cycle) notify(ctx context.Context, results []Result, removed []lag.Source) {
	if c.file.Alarms.Notify == "" {
		return
	}
	before := c.board().Announced()
	for _, s := range removed {
		before[removedPrefix+s.Topic] = s.From
	}
	announced := maps.Clone(before)
	if changes := c.healthChanges(results, announced); len(changes) > 0 {
		if err := call(ctx, http.MethodPost, c.file.Alarms.Notify, notification(changes)); err != nil {
			c.log.Warn("the notification was not sent; the next cycle tries again", "err", err)
			announced = before
		}
	}
	if err := c.board().SaveAnnounced(file.WithReserve(ctx), announced); err != nil {
		c.log.Warn("the next cycle may repeat the notification", "err", err)
	}
}

// slackEscapes keep the name of a file from becoming a link or a mention.
var slackEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// notification returns the body of a message. Chat programs show its member text, and ignore the others.
func notification(changes []healthChange) []byte {
	const maxLines = 10
	var lines []string
	for _, change := range changes[:min(len(changes), maxLines)] {
		line := "Ledgerfold: " + cmp.Or(change.Topic, change.Source)
		switch change.Health {
		case jobs.OK:
			line += " is ok again."
		case jobs.TextColumnKind:
			line += fmt.Sprintf(" has a value that does not fit its table. Run `%s`.", change.Command)
		case jobs.Renamed:
			line += fmt.Sprintf(" no longer changes: %s. Run `%s`.", change.Cause, change.Command)
		default:
			line += fmt.Sprintf(" is %s: %s. Run `%s`.", change.Health, cmp.Or(change.Cause, "it needs attention"), change.Command)
		}
		lines = append(lines, slackEscapes.Replace(line))
	}
	if more := len(changes) - maxLines; more > 0 {
		lines = append(lines, fmt.Sprintf("The health of %d more has changed. Run `compact status`.", more))
	}
	body, _ := json.Marshal(struct { // it has only texts
		Text    string         `json:"text"`
		Changes []healthChange `json:"changes"`
	}{strings.Join(lines, "\n"), changes})
	return body
}

// beat calls the heartbeat if a whole cycle has left all its topics healthy.
func (c *cycle) beat(ctx context.Context, results []Result) {
	isUnhealthy := func(r Result) bool { return r.Err != nil || r.alarmHealth() != jobs.OK }
	wasInterrupted := c.Lifetime.Err() == context.Canceled
	if c.file.Alarms.Heartbeat == "" || c.Only != "" || c.IsByHand || wasInterrupted || slices.ContainsFunc(results, isUnhealthy) {
		return
	}
	if err := call(ctx, http.MethodGet, c.file.Alarms.Heartbeat, nil); err != nil {
		c.log.Warn("the heartbeat was not sent", "err", err)
	}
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
