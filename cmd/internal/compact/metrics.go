package compact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/push"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

func metricsFlags() []cli.Flag {
	return program.FlagGroup("Metrics options",
		stringFlag("metrics-file", "write metrics to this file (x.prom), for the textfile collector of node_exporter"),
		stringFlag("metrics-push", "push metrics to the Prometheus Pushgateway at this URL"),
	)
}

// figures are the metrics of one command on one topic.
type figures struct {
	topic   string
	exists  bool
	code    program.Code
	seconds float64
	used    compactor.Cost
	success time.Time // when the command ended; zero if it failed
	rows    outcomes  // nil if it failed
	sources []lag.Source

	// doubts is how many the topic has. Only commands that run on a schedule set it: the series of another one would
	// raise the alarm long after the repair.
	doubts segments.Null[int]

	problems segments.Null[int] // that compact status lists; only a sync sets it

	// retainedWAL is null if a sync could not ask its source. The last value then stays, and so does its alarm.
	retainedWAL segments.Null[int64]
}

// outcomes count rows by what happened to them.
type outcomes map[string]int64

// newFigures returns the metrics of a command that ends now, with err.
func newFigures(ctx context.Context, topic string, err error, used jobs.Actual, rows outcomes) figures {
	f := figures{
		topic:   strings.ToValidUTF8(topic, "\uFFFD"), // the argument may be an invalid name
		exists:  !errors.Is(err, manifest.ErrTopicNotFound) && !errors.Is(err, manifest.ErrTopicName),
		code:    program.CodeIn(ctx, err),
		seconds: used.Seconds,
		used:    used.Cost,
		rows:    rows,
	}
	if f.code == program.Done {
		f.success = time.Now()
	}
	return f
}

// register adds the series of f to r. A failure has no time of success and no rows, so
// that files, gateways and Gather keep the last ones: alarms use their age.
func (f *figures) register(r prometheus.Registerer) {
	f.registerAs(r, func(name, help string) (string, string) { return name, help })
}

func (f *figures) registerAs(r prometheus.Registerer, rename func(name, help string) (string, string)) {
	set := func(name, help string, value float64, labels prometheus.Labels) {
		name, help = rename(name, help)
		g := prometheus.NewGauge(prometheus.GaugeOpts{Namespace: "ledgerfold", Name: name, Help: help, ConstLabels: labels})
		g.Set(value)
		r.MustRegister(g)
	}
	set("exit_code", "Exit code of the last time that the command ran on the topic; 0 is success.", float64(f.code), nil)
	set("duration_seconds", "How long it took.", f.seconds, nil)
	set("requests", "Its requests to the store.", float64(f.used.Requests()), nil)
	set("read_bytes", "Bytes that it read from the store.", float64(f.used.ReadBytes), nil)
	set("written_bytes", "Bytes that it wrote to the store.", float64(f.used.WriteBytes), nil)
	if !f.success.IsZero() {
		set("last_success_timestamp_seconds", "When the command last succeeded on the topic.", float64(f.success.UnixMilli())/1000, nil)
	}
	if f.problems.Valid {
		set("problems", "Problems of the sync that need a person, as compact status lists them.", float64(f.problems.V), nil)
	}
	if f.doubts.Valid {
		set("doubts", "Reasons why the topic may differ from its source; with any, its health is suspect.", float64(f.doubts.V), nil)
	}
	if f.retainedWAL.Valid {
		set("retained_wal_bytes", "Bytes of WAL that Postgres keeps for the replication slot of the topic's source.", float64(f.retainedWAL.V), nil)
	}
	for outcome, n := range f.rows {
		set("rows", "Rows that the command last processed, by outcome.", float64(n), prometheus.Labels{"outcome": outcome})
	}
	var published int64
	for _, s := range f.sources {
		source := prometheus.Labels{"source": strings.ToValidUTF8(s.From, "\uFFFD")}
		set("source_lag_records", "Records of the source that the topic lacks, without those in files.", float64(s.Records.V), source)
		set("source_lag_files", "Files of the source that the topic lacks.", float64(s.Files), source)
		set("source_lag_seconds", "Age of the oldest data of the source that the topic may lack.", float64(s.Seconds), source)
		set("source_progress_timestamp_seconds", "When an import last added something, or found nothing to add.", float64(s.Progress.Unix()), source)
		published = max(published, s.Published.Unix())
	}
	if published > 0 {
		set("table_published_timestamp_seconds", "When the table of the topic got its last version.", float64(published), nil)
	}
}

// registry has the series of several topics, with the labels command and topic.
func registry(command string, list []figures) *prometheus.Registry {
	r := prometheus.NewRegistry()
	for i := range list {
		list[i].register(prometheus.WrapRegistererWith(prometheus.Labels{"command": command, "topic": list[i].topic}, r))
		list[i].registerDeprecated(prometheus.WrapRegistererWith(prometheus.Labels{"topic": list[i].topic}, r), command)
	}
	return r
}

// metrics collects the figures of topics, and publishes them as the flags say.
type metrics struct {
	s       *program.Session
	command string
	pending []figures // since the last publish

	mu     sync.Mutex
	latest map[string]figures // of each topic, for Gather; nil if nothing is served
}

// isPublished reports whether the metrics go anywhere.
func (m *metrics) isPublished() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest != nil || m.s.Flags.String("metrics-file") != "" || m.s.Flags.String("metrics-push") != ""
}

func newMetrics(s *program.Session, command string) *metrics {
	return &metrics{s: s, command: command}
}

func (m *metrics) add(f figures) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.latest != nil && !f.exists {
		// Clients can send any number of wrong names, which must not fill the memory.
		delete(m.latest, f.topic)
		return
	}
	m.pending = append(slices.DeleteFunc(m.pending, func(p figures) bool { return p.topic == f.topic }), f)
	if m.latest == nil {
		return
	}
	if last := m.latest[f.topic]; f.success.IsZero() {
		f.success = last.success
		if f.rows == nil {
			f.rows = last.rows
		}
	}
	f.doubts = cmp.Or(f.doubts, m.latest[f.topic].doubts)
	f.problems = cmp.Or(f.problems, m.latest[f.topic].problems)
	f.retainedWAL = cmp.Or(f.retainedWAL, m.latest[f.topic].retainedWAL)
	m.latest[f.topic] = f
}

// addSources gives the pending figures the lag of their topics.
func (m *metrics) addSources(sources []lag.Source) {
	byTopic := make(map[string][]lag.Source)
	for _, s := range sources {
		byTopic[s.Topic] = append(byTopic[s.Topic], s)
	}
	for _, f := range slices.Clone(m.pending) {
		f.sources = byTopic[f.topic]
		m.add(f)
	}
}

// Gather returns the latest figures of each topic.
func (m *metrics) Gather() ([]*dto.MetricFamily, error) {
	m.mu.Lock()
	list := slices.Collect(maps.Values(m.latest))
	m.mu.Unlock()
	return registry(m.command, list).Gather()
}

// publish writes and pushes the pending figures, also if ctx has ended. A failure is only
// a warning, because the work itself is done.
func (m *metrics) publish(ctx context.Context) {
	list := m.pending
	m.pending = nil
	if len(list) == 0 {
		return
	}
	if name := m.s.Flags.String("metrics-file"); name != "" {
		if err := m.write(name, list); err != nil {
			m.s.Log.Warn("metrics are not written", "file", name, "err", err)
		}
	}
	if url := m.s.Flags.String("metrics-push"); url != "" {
		limit := 10 * time.Second
		if end, ends := ctx.Deadline(); ends {
			limit = min(limit, max(time.Until(end), time.Second))
		}
		pushing, stop := context.WithTimeout(context.WithoutCancel(ctx), limit)
		defer stop()
		if err := m.push(pushing, url, list); err != nil {
			m.s.Log.Warn("metrics are not pushed", "err", err)
		}
	}
}

// push makes each command on a topic a group of the gateway. The gateway keeps the series of a
// group that are not pushed again.
func (m *metrics) push(ctx context.Context, url string, list []figures) error {
	for i := range list {
		r := prometheus.NewRegistry()
		list[i].register(r)
		group := push.New(url, "ledgerfold").Grouping("command", m.command).Grouping("topic", list[i].topic)
		if err := group.Gatherer(r).AddContext(ctx); err != nil {
			return err
		}
	}
	return m.pushDeprecated(ctx, url, list)
}

// write replaces the series of list in a file, and keeps all others. So several commands
// and topics can share a file, one after the other.
func (m *metrics) write(name string, list []figures) error {
	families, err := registry(m.command, list).Gather()
	if err != nil {
		return err
	}
	old, err := readMetrics(name)
	if err != nil {
		return fmt.Errorf("the file has no metrics: %w", err)
	}
	for _, f := range families {
		isNew := map[string]bool{}
		for _, series := range f.Metric {
			isNew[identity(series)] = true
		}
		for _, series := range old[f.GetName()].GetMetric() {
			if !isNew[identity(series)] {
				f.Metric = append(f.Metric, series)
			}
		}
		delete(old, f.GetName())
	}
	families = slices.AppendSeq(families, maps.Values(old))
	slices.SortFunc(families, func(a, b *dto.MetricFamily) int { return strings.Compare(a.GetName(), b.GetName()) })
	return prometheus.WriteToTextfile(name, prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return families, nil }))
}

// identity is the same for a series and those that it replaces. The sources of a topic replace all that it had: one
// that was taken out of the file would look stuck forever.
func identity(series *dto.Metric) string {
	return fmt.Sprint(slices.DeleteFunc(slices.Clone(series.Label), func(l *dto.LabelPair) bool { return l.GetName() == "source" }))
}

func readMetrics(name string) (map[string]*dto.MetricFamily, error) {
	file, err := os.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // nothing was written to it
	parser := expfmt.NewTextParser(model.UTF8Validation)
	return parser.TextToMetricFamilies(file)
}
