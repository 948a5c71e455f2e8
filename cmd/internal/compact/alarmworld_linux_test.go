package compact

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
)

// alarmWorld is a sync file with all alarms, a source that is put to the test, and a file beside it that is always fine.
type alarmWorld struct {
	*testing.T
	*rand.Rand
	dir   string
	ahead time.Duration // of the clock
	story []string

	source                         alarmSource
	history                        bool
	options                        string // beside those of the source
	isLeftOut, wasLeftOut, hasTypo bool

	hook      *httptest.Server
	mu        sync.Mutex
	beats     int
	announced map[string]bool // the subjects whose last notification was no recovery
}

// alarmSource is a source whose topic has a row for each call of add.
type alarmSource struct {
	entry, topic string
	add          func(id int)
	faults       []fault
	rows         int
}

func newAlarmWorld(t *testing.T, r *rand.Rand) *alarmWorld {
	w := &alarmWorld{T: t, Rand: r, dir: t.TempDir(), history: r.IntN(2) == 0, announced: make(map[string]bool)}
	w.hook = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		w.mu.Lock()
		defer w.mu.Unlock()
		var message struct{ Changes []health.Change }
		if json.NewDecoder(r.Body).Decode(&message) != nil {
			w.beats++
		}
		for _, c := range message.Changes {
			subject := cmp.Or(c.Topic, c.Hold, c.File, c.Source)
			w.announced[subject] = true
			if c.Health == health.OK {
				delete(w.announced, subject)
			}
		}
	}))
	t.Cleanup(w.hook.Close)
	w.put("fine.csv", "id\n1\n")
	return w
}

func (w *alarmWorld) must(err error) {
	w.Helper()
	if err != nil {
		w.fail("%v", err)
	}
}

func (w *alarmWorld) fail(format string, args ...any) {
	w.Helper()
	w.Fatalf("%s\n%s", strings.Join(w.story, "\n"), fmt.Sprintf(format, args...))
}

func (w *alarmWorld) path(name string) string { return filepath.Join(w.dir, name) }

func (w *alarmWorld) put(name, text string) {
	w.must(os.MkdirAll(filepath.Dir(w.path(name)), 0o755))
	w.must(os.WriteFile(w.path(name), []byte(text), 0o644))
}

func (w *alarmWorld) addRow() {
	w.source.rows++
	w.source.add(w.source.rows)
}

func (w *alarmWorld) writeFile() {
	text := fmt.Sprintf("store: store\nnotify: %s\nheartbeat: %[1]s\nstale-after: 3h\nmetrics-file: metrics\nsources:\n- {from: fine.csv, key: id}\n", w.hook.URL)
	if !w.isLeftOut {
		text += fmt.Sprintf("- {%s, history: %t%s}\n", w.source.entry, w.history, w.options)
	}
	if w.hasTypo {
		text += "souces: []\n"
	}
	w.put("sync.yaml", text)
}

// run runs a command line that has no quotes.
func (w *alarmWorld) run(line string) (code program.Code, out, log string) {
	now := time.Now().Add(w.ahead).UTC().Format(time.RFC3339Nano)
	words := slices.Concat(strings.Fields(strings.ReplaceAll(line, "'", ""))[1:], []string{"--now", now, "--log-format", "json"})
	var stdout, stderr strings.Builder
	code = Program().Run(w.Context(), words, program.Streams{In: strings.NewReader(""), Out: &stdout, Err: &stderr})
	w.story = append(w.story, fmt.Sprintf("%s: exit %d %.300s", line, code, strings.TrimSpace(stderr.String())))
	return code, stdout.String(), stderr.String()
}

// listed returns the problems that status shows, and the rows of the topic.
func (w *alarmWorld) listed() (problems []health.Problem, rows int) {
	code, out, _ := w.run("compact status --check --sync " + w.path("sync.yaml"))
	for line := range strings.Lines(out) {
		var st struct {
			Topic    string
			Rows     int
			Problems []health.Problem
		}
		w.must(json.Unmarshal([]byte(line), &st))
		problems = append(problems, health.Own(st.Problems)...)
		if st.Topic == w.source.topic {
			rows = st.Rows
		}
	}
	if (code != program.Done) != (len(problems) > 0) {
		w.fail("the check exits with %d, and lists %v", code, problems)
	}
	return problems, rows
}

// problemsWith returns the problems that status shows if some flags name its store.
func (w *alarmWorld) problemsWith(flags string) (problems []health.Problem) {
	_, out, _ := w.run("compact status " + flags)
	for line := range strings.Lines(out) {
		var st struct{ Problems []health.Problem }
		w.must(json.Unmarshal([]byte(line), &st))
		problems = append(problems, health.Own(st.Problems)...)
	}
	return problems
}

// cycle runs one, and checks that all outputs agree. It returns the problems.
func (w *alarmWorld) cycle() []health.Problem {
	w.Helper()
	w.writeFile()
	w.ahead += time.Minute
	beats := w.beats
	w.run("compact sync " + w.path("sync.yaml"))
	problems, _ := w.listed()
	subjects := make(map[string]bool)
	isOfSource := func(subject string) bool { return strings.TrimSuffix(subject, "_history") == w.source.topic }
	isRetired := w.isLeftOut && !slices.ContainsFunc(problems, func(p health.Problem) bool { return p.Topic == w.source.topic && p.Kind == health.Stale })
	for _, p := range problems {
		subjects[p.Name()] = true
	}
	if isRetired && !w.hasTypo { // the alarms of a sync end with its topics
		maps.DeleteFunc(subjects, func(subject string, _ bool) bool { return isOfSource(subject) })
		maps.DeleteFunc(w.announced, func(subject string, _ bool) bool { return isOfSource(subject) })
	}
	isHealthy := len(subjects) == 0
	if (w.beats > beats) != isHealthy {
		w.fail("%d heartbeats, and the problems %+v", w.beats-beats, problems)
	}
	if w.hasTypo { // no cycle has looked at the topics
		if !w.announced[w.path("sync.yaml")] {
			w.fail("the mistake is not among the announced %v", w.announced)
		}
		return problems
	}
	if !maps.Equal(subjects, w.announced) {
		w.fail("%v are announced, and the problems are %+v", w.announced, problems)
	}
	metrics, err := os.ReadFile(w.path("metrics"))
	w.must(err)
	if hasProblems := regexp.MustCompile(`(?m)^ledgerfold_problems\{.*\} [1-9]`).Match(metrics); hasProblems == isHealthy {
		w.fail("the problems are %+v, and the metrics\n%s", problems, metrics)
	}
	return problems
}
