package pipeline

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// see keeps what decides the health of a version, which may be nil. A thousand tasks may wait, so it does not keep the lists.
func (t *task) see(ctx context.Context, m *manifest.Manifest) {
	if m == nil {
		return
	}
	t.seen = &manifest.Manifest{
		Name: m.Name, Kind: m.Kind, Time: m.Time, Origin: m.Origin, Merged: m.Merged,
		Last: m.Last, MaxRead: m.MaxRead, Horizon: m.Horizon, Quarantined: m.Quarantined, Doubts: m.Doubts,
		Unfolded: m.IsEventTable(), DatabaseCursor: m.Database(), // they decide the remedies
		Audits: m.Audits,
	}
	if !t.isWatched() {
		return
	}
	f := &health.Facts{Version: t.seen}
	texts, err := m.TextColumns(ctx)
	for _, c := range texts {
		f.TextColumns = append(f.TextColumns, health.TextColumn{Column: c.Name})
	}
	if m.UnfinishedBackfill() != "" { // the cycle works on it
		f.Backfill = &health.Backfill{UpdatedAt: t.Topics.Now()}
	}
	t.result.facts = f
	if err != nil {
		t.result.facts = nil
	}
}

// isWatched reports whether anything shows the problems that a cycle finds. Only then does it spend requests on them.
func (c *cycle) isWatched() bool { return c.IsMeasured || c.file.Alarms != (Alarms{}) }

// lookForDamage looks for the missing objects of a topic that has had work or a problem. The maintenance finds those of an idle topic.
func (t *task) lookForDamage(ctx context.Context) {
	f := t.result.facts
	if f == nil || t.DryRun || !(t.hasHadTurn || t.board().WasTroubled(t.result.Topic)) {
		return
	}
	topic, err := t.open(ctx)
	var m *manifest.Manifest
	if err == nil {
		m, err = topic.Latest(ctx)
	}
	if err == nil {
		f.Damaged, err = jobs.FindMissing(ctx, topic, m)
	}
	if err != nil {
		t.result.facts = nil
	} else if len(f.Damaged) > 0 && t.result.Health != health.Quarantined {
		t.result.Health = health.Damaged
	}
}

// hold returns the slot or the subscription through which the topic reads its source, or the zero value.
func (t *task) hold() lag.Hold {
	h := lag.HoldIn(t.seen)
	if h.ID == "" {
		return h
	}
	if moved := t.remaining; h.ID == moved.Slot || h.ID == moved.FormerSlot {
		h.ID, h.FormerID = moved.Slot, moved.FormerSlot
	}
	h.Store, h.From = t.Jobs.Location(), t.address()
	if h.Topic != "" && !t.source.isSingle() {
		h.From = t.file.Hide(t.match.Options.From)
	}
	// The address must name the partition, because other topics may read the others under the same subscription name.
	if partition := t.match.Options.Format.Partition; h.Topic != "" && partition.Valid {
		suffix := fmt.Sprint("-partition-", partition.V)
		if strings.HasSuffix(h.ID, suffix+"/"+h.Name) && !strings.HasSuffix(t.match.Options.From, suffix) {
			h.From += suffix
		}
	}
	return h
}

// address returns that of the source for a command. It has the variables of the sync file in place of their values, and no password.
func (t *task) address() string { return t.file.addressOf(t.source) }

func (f *File) addressOf(s *spec) string {
	if strings.Contains(s.from, hiddenLogin) {
		return f.Hide(withoutPassword(s.options.From, s.from))
	}
	return s.from
}

// Addresses returns Holds.Addresses for the sources of the file.
func (f *File) Addresses() map[string]string {
	addresses := make(map[string]string)
	for _, s := range f.sources {
		addresses[f.addressOf(s)] = s.options.From
	}
	return addresses
}

// commands says how the advice about the task is written.
func (t *task) commands() commandline.Sync {
	commands := t.cycle.commands()
	commands.From = shell.QuoteWithVariables(t.address())
	return commands
}

// withoutPassword returns a URL with its user, but without its password. For another kind of address it returns a fallback.
func withoutPassword(address, fallback string) string {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return fallback
	}
	if u.User != nil {
		u.User = url.User(u.User.Username())
	}
	query := u.Query()
	maps.DeleteFunc(query, func(name string, _ []string) bool { return strings.HasSuffix(name, "password") })
	u.RawQuery = query.Encode()
	return u.String()
}

// hiddenLogin stands for a password in spec.from.
const hiddenLogin = "***"

// noteDoubt takes a doubt that an import has found. That of a real import is seen in the version that stores it.
func (t *task) noteDoubt(d manifest.Doubt) {
	if t.DryRun {
		t.foreseen = append(t.foreseen, d)
	}
}

// health returns the health and the doubts of the topic at the end of the cycle, and logs the doubts. It takes no request.
func (t *task) health(from lag.Source) (string, []health.Doubt) {
	var m manifest.Manifest
	switch {
	case t.seen != nil:
		m = *t.seen
	case len(t.foreseen) == 0:
		return "", nil
	}
	for _, d := range t.foreseen {
		if !m.HasDoubt(d.Kind) {
			m.Doubts = append(slices.Clip(m.Doubts), d)
		}
	}
	m.Name = t.result.Topic // the topic may not exist yet
	st := health.OfTopic(health.Facts{Version: &m, Lag: lag.Status{Sources: []lag.Source{from}}, Caller: t.commands(), Now: t.Topics.Now()})
	for i := range st.Doubts {
		st.Doubts[i].Reason = t.file.Hide(st.Doubts[i].Reason)
	}
	jobs.WarnOfDoubts(t.log, t.result.Topic, st.Doubts)
	for _, p := range st.Problems {
		if p.Cause == health.LostColumn {
			t.log.Warn("a column has gone or was renamed", "topic", p.Topic, "reason", p.Summary, "remedy", p.Remedy+", then run `"+p.Command+"`")
		}
	}
	return st.State, st.Doubts
}

// judge returns the subjects of the sync file with their problems, as compact status finds them after the cycle. It also returns the
// subjects of which the cycle has learned too little.
func (c *cycle) judge(results []Result, reports lag.Reports) (all []health.Judged, unknown []health.Subject) {
	now, commands := c.Topics.Now(), c.commands().Remote()
	isSuspect, isJudged := make(map[string]bool), make(map[string]bool)
	add := func(source string, f health.Facts) {
		f.Lag, f.Caller, f.Now = reports.StatusOf(f.Version, now), commands, now
		f.IsMainSuspect = isSuspect[f.Lag.HistoryOf]
		if source == "" && len(f.Lag.Sources) > 0 {
			source = f.Lag.Sources[0].From
		}
		all = append(all, health.Judged{Subject: health.Subject{Topic: f.Version.Name, Source: source}, Problems: health.OfTopic(f).Problems})
	}
	for _, r := range results {
		isSuspect[r.Topic], isJudged[r.Topic] = len(r.Doubts) > 0, true
	}
	for _, r := range results {
		subject := health.Subject{Topic: r.Topic, Source: r.Source}
		switch {
		case r.facts != nil && (r.Err == nil || r.Cause != "" || !health.IsHealthy(r.Health)):
			add(r.Source, *r.facts)
		case r.Cause != "":
			p := health.OfPending(lag.Pending{From: r.Source, Cause: r.Cause}, commands)
			p.Subject, p.Command = subject, commands.Repair(r.Topic)
			all = append(all, health.Judged{Subject: subject, Problems: []health.Problem{p}})
		case r.Err != nil, r.Health != "":
			unknown = append(unknown, subject)
		default: // it waits for its first records
			all = append(all, health.Judged{Subject: subject})
		}
	}
	for _, r := range results { // a source that has got topics works again
		if r.Topic != "" && !isJudged[sourceMark+r.Source] {
			isJudged[sourceMark+r.Source] = true
			all = append(all, health.Judged{Subject: health.Subject{Source: r.Source}})
		}
	}
	if c.Only != "" {
		return all, unknown
	}

	topics := slices.AppendSeq(c.listing.Names(), maps.Keys(c.owners))
	for _, topic := range reports.TopicsOf(c.schedule(), now) {
		if !isJudged[topic] && c.listing.Has(topic) { // it has left the file
			add("", health.Facts{Version: &manifest.Manifest{Name: topic}})
		}
	}
	for _, h := range reports.Abandoned(topics, now) {
		if h.Schedule.IsSameAs(c.schedule()) {
			all = append(all, judged(health.OfAbandoned(h, c.Jobs.Location(), commands)))
		}
	}
	if c.HasMistake {
		all = append(all, judged(health.OfWrongFile(commands)))
	}
	return all, unknown
}

// sourceMark tells the name of a source from those of topics.
const sourceMark = "\x00"

func judged(p health.Problem) health.Judged {
	return health.Judged{Subject: p.Subject, Problems: []health.Problem{p}}
}
