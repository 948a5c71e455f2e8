// Package console shows the topics of a store in a browser. It only reads.
//
// The page is in the folder page: HTML, CSS and JavaScript as they are, without a build step. It gets
// its data as JSON from the paths below api/, or, in a report, from the page itself (see report.go).
//
// Read data.go for what the page says of a topic, messages.go for how messages are found, and
// guard.go for who may see the page.
package console

import (
	"bytes"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"html"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Console describes the topics of a store. All fields but StoreFlag must be set.
type Console struct {
	Store     objstore.Store
	Address   string // of the store, without secrets
	StoreFlag string // the value of --store that a command needs; empty: none
	Now       func() time.Time
	ParseTime func(string) (time.Time, error)

	// State returns the state of the latest version of a topic, as compact status shows it.
	State func(context.Context, *manifest.Topic, *manifest.Manifest, lag.Reports) (health.State, error)

	// Commands says how the commands for the problems of no topic are written.
	Commands commandline.Sync
	Location string // see health.SyncFacts

	// Tables returns the published tables of a topic.
	Tables func(context.Context, *manifest.Topic) ([]query.Table, error)

	// MonthlyPrice returns what it costs to store some bytes for a month, in dollars.
	MonthlyPrice func(bytes int64) float64

	// RequestPrice returns what some requests cost, in dollars.
	RequestPrice func(gets, puts int64) float64

	isReport bool
}

//go:embed page
var files embed.FS

// Limits of requests. A request that takes longer is stopped, as is one whose client has gone. Only the list
// of all topics may take any time, while the client reads it.
const (
	requestTime = 30 * time.Second
	writeTime   = time.Minute
	maxRequests = 8  // at the same time
	maxOpen     = 64 // topics of a list that are read at the same time
)

// Handler answers the requests of the page until lifetime ends. Access says who may see it.
func (c *Console) Handler(lifetime context.Context, access Access) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(out http.ResponseWriter, _ *http.Request) {
		out.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = out.Write(c.page())
	})
	for _, name := range []string{"console.css", "console.js"} {
		mux.HandleFunc("GET /"+name, func(out http.ResponseWriter, r *http.Request) { http.ServeFileFS(out, r, files, "page/"+name) })
	}
	mux.Handle("GET /api/topics", atMost(maxRequests, http.HandlerFunc(c.topics)))
	mux.Handle("GET /api/", limited(atMost(maxRequests, c.answers())))
	return access.guard(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(lifetime, cancel)()
		mux.ServeHTTP(out, r.WithContext(ctx))
	}))
}

// answers answers requests about one topic.
func (c *Console) answers() http.Handler {
	mux := http.NewServeMux()
	answer := func(path string, do func(ctx context.Context, t *manifest.Topic, q url.Values) (any, error)) {
		mux.HandleFunc("GET "+path, func(out http.ResponseWriter, r *http.Request) {
			q := r.URL.Query()
			t, err := c.open(r.Context(), q.Get("topic"))
			var v any
			if err == nil {
				v, err = do(r.Context(), t, q)
			}
			reply(out, v, err)
		})
	}
	about := func(path string, do func(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (any, error)) {
		answer(path, func(ctx context.Context, t *manifest.Topic, _ url.Values) (any, error) {
			m, err := t.Latest(ctx)
			if err != nil {
				return nil, err
			}
			return do(ctx, t, m)
		})
	}
	about("/api/topic", func(ctx context.Context, _ *manifest.Topic, m *manifest.Manifest) (any, error) {
		return c.describe(ctx, m)
	})
	about("/api/health", func(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (any, error) {
		return c.healthAndTableOf(ctx, t, m, c.lagReports(ctx))
	})
	about("/api/activity", func(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (any, error) {
		return c.activityOf(ctx, t, m)
	})
	answer("/api/messages", func(ctx context.Context, t *manifest.Topic, q url.Values) (any, error) {
		query, err := c.query(q)
		if err == nil && q.Get("view") == "rows" {
			query.View, err = viewOfRows(ctx, t)
		}
		if err != nil {
			return nil, err
		}
		return Find(ctx, t, query)
	})
	answer("/api/message", func(ctx context.Context, t *manifest.Topic, q url.Values) (any, error) {
		p, err := segments.ParsePosition(q.Get("at"))
		if err != nil {
			return nil, program.Usagef("%w", err)
		}
		return Show(ctx, t, p)
	})
	return mux
}

// page is the page without data. It names the store.
func (c *Console) page() []byte {
	page, _ := files.ReadFile("page/index.html") // it is embedded
	return bytes.Replace(page, []byte("{{store}}"), []byte(html.EscapeString(output.Escape(c.Address))), 1)
}

// atMost answers a number of requests at a time. The others wait, so that all together need little memory.
func atMost(n int, next http.Handler) http.Handler {
	places := make(chan struct{}, n)
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		select {
		case places <- struct{}{}:
			defer func() { <-places }()
			next.ServeHTTP(out, r)
		case <-r.Context().Done():
		}
	})
}

// limited stops a request after some time.
func limited(next http.Handler) http.Handler {
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTime)
		defer cancel()
		limitWrite(out, requestTime)
		next.ServeHTTP(out, r.WithContext(ctx))
	})
}

// limitWrite closes the connection if the client has not read the answer after some time of work and a
// minute more.
func limitWrite(out http.ResponseWriter, work time.Duration) {
	_ = http.NewResponseController(out).SetWriteDeadline(time.Now().Add(work + writeTime)) // all servers here can do it
}

// reply sends an answer, or an error with what to do about it.
func reply(out http.ResponseWriter, v any, err error) {
	out.Header().Set("Content-Type", "application/json")
	if err != nil {
		v = program.ProblemOf(err)
		out.WriteHeader(program.CodeOf(err).HTTPStatus())
	}
	_ = json.NewEncoder(out).Encode(v) // the client may have gone
}

func (c *Console) open(ctx context.Context, name string) (*manifest.Topic, error) {
	return manifest.Open(ctx, c.Store, name, manifest.Env{Now: c.Now})
}

// latest opens a topic and its newest version.
func (c *Console) latest(ctx context.Context, name string) (*manifest.Topic, *manifest.Manifest, error) {
	t, err := c.open(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	m, err := t.Latest(ctx)
	return t, m, err
}

// list is the first line of the list of all topics. A line for each topic follows.
type list struct {
	Now    int64    `json:"now"` // in milliseconds
	Topics []string `json:"topics"`

	Pending []lag.Pending `json:"pending_sources,omitempty"`
	Notes   []Note        `json:"notes,omitempty"` // the problems of no topic
}

// topics sends a line for each topic as soon as it is known, so that the page of a large store fills
// from the first moment.
func (c *Console) topics(out http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	names, err := c.names(ctx)
	if err != nil {
		reply(out, nil, err)
		return
	}
	out.Header().Set("Content-Type", "application/x-ndjson")
	lines, flush := json.NewEncoder(out), http.NewResponseController(out).Flush
	reports := c.lagReports(ctx)
	all, _ := reports() // the line of each topic reports the error
	first := list{Now: c.Now().UnixMilli(), Topics: names, Pending: all.Pending(names, c.Now())}
	for _, p := range health.OfSyncs(health.SyncFacts{Reports: all, Topics: names, Location: c.Location, Caller: c.Commands, Now: c.Now()}) {
		first.Notes = append(first.Notes, c.noteOf("bad", p))
	}
	_ = lines.Encode(first)
	_ = flush()
	for l := range c.lines(ctx, names, reports) {
		limitWrite(out, 0)
		if ctx.Err() != nil || errors.Join(lines.Encode(l), flush()) != nil {
			return // the client has gone
		}
	}
}

func (c *Console) names(ctx context.Context) ([]string, error) {
	names := []string{}
	for name, err := range manifest.Names(ctx, c.Store) {
		if err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	return names, nil
}

// line is a topic in the list of all topics: its summary and health, or why it cannot be read.
type line struct {
	Topic string `json:"topic"`
	*Summary
	*Health
	*program.Problem
}

// lines yields the line of each topic. It leaves out those that were deleted meanwhile.
func (c *Console) lines(ctx context.Context, names []string, reports lagReports) iter.Seq[line] {
	reads := ahead.Reader[string, line]{MaxJobs: maxOpen, Do: func(ctx context.Context, name string) line {
		l, err := c.lineOf(ctx, name, reports)
		switch {
		case errors.Is(err, manifest.ErrTopicNotFound):
			return line{}
		case err != nil:
			return failed(name, err)
		}
		return l
	}}
	return func(yield func(line) bool) {
		for l := range reads.Run(ctx, slices.Values(names)) {
			if l.Topic != "" && !yield(l) {
				return
			}
		}
	}
}

func (c *Console) lineOf(ctx context.Context, name string, reports lagReports) (l line, err error) {
	t, m, err := c.latest(ctx, name)
	if err != nil {
		return l, err
	}
	parts, err := m.OriginalParts(ctx, 0)
	if err != nil {
		return l, err
	}
	summary, err := c.summaryOf(ctx, m, parts)
	if err != nil {
		return l, err
	}
	h, err := c.healthOf(ctx, t, m, reports)
	if err == nil {
		h.Cycles = nil // only the page of a topic shows them
	}
	return line{Topic: name, Summary: &summary, Health: h}, err
}

func failed(name string, err error) line {
	return line{Topic: name, Health: &Health{State: "failed"}, Problem: program.ProblemOf(err)}
}

// viewOfRows returns the view that has the rows of a topic's table.
func viewOfRows(ctx context.Context, t *manifest.Topic) (readerlib.View, error) {
	m, err := t.Latest(ctx)
	if err == nil && m.IsEventTable() {
		return readerlib.Compacted, nil
	}
	return readerlib.Latest, err
}

// query reads the parameters of a query for messages.
func (c *Console) query(v url.Values) (q Query, err error) {
	q = Query{View: readerlib.Raw, Newest: v.Get("order") != "oldest", Text: v.Get("text"), Limit: maxMessages}
	if v.Get("view") == "latest" {
		q.View = readerlib.Latest
	}
	if v.Has("key") {
		q.Key = []byte(v.Get("key"))
	}
	q.IsPrefix = v.Has("prefix")
	if v.Has("next") { // where the page before has ended
		if q.Start.V, err = segments.ParsePosition(v.Get("next")); err != nil {
			return q, program.Usagef("%w", err)
		}
		q.Start.Valid = true
		return q, nil
	}
	from := strings.TrimSpace(v.Get("from"))
	if from == "" {
		return q, nil
	}
	if p, err := segments.ParsePosition(from); err == nil {
		if q.Newest { // with the message that was asked for
			if p.Batch < 0 {
				p = p.EndOfEntry()
			}
			p = following(p)
		}
		q.Start = segments.Some(p)
		return q, nil
	}
	t, err := c.ParseTime(strings.TrimPrefix(from, "@"))
	if err != nil {
		return q, program.Usagef("want a position, as 3:0, or a time: %w", err)
	}
	q.Since = segments.Some(segments.MillisOf(t))
	return q, nil
}
