package console

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// frozenData is all that the page gets from a server, but for messages. Most are by the name of the topic.
type frozenData struct {
	List     list                 `json:"list"`
	Lines    []line               `json:"lines"`
	Topic    map[string]*Detail   `json:"api/topic"`
	Health   map[string]*Health   `json:"api/health"`
	Activity map[string]*Activity `json:"api/activity"`
}

// Report returns the page for some topics as one file, which shows them as they are now. A topic that
// cannot be read is on the page with its error, which is also returned.
func (c *Console) Report(ctx context.Context, names []string) ([]byte, error) {
	c = new(*c)
	c.isReport = true
	type result struct {
		name     string
		detail   *Detail
		health   *Health
		activity *Activity
		err      error
	}
	reports := c.lagReports(ctx)
	reads := ahead.Reader[string, result]{MaxJobs: maxRequests, Do: func(ctx context.Context, name string) result {
		r := result{name: name}
		t, m, err := c.latest(ctx, name)
		if err == nil {
			r.detail, err = c.describe(ctx, m)
		}
		if err == nil {
			r.health, err = c.healthAndTableOf(ctx, t, m, reports)
		}
		if err == nil {
			r.activity, err = c.activityOf(ctx, t, m)
		}
		r.err = err
		return r
	}}
	all := frozenData{
		List: list{Now: c.Now().UnixMilli(), Topics: []string{}}, Lines: []line{},
		Topic: map[string]*Detail{}, Health: map[string]*Health{}, Activity: map[string]*Activity{},
	}
	var failures program.Failures
	for r := range reads.Run(ctx, slices.Values(names)) {
		if failures.Add(r.err); errors.Is(r.err, manifest.ErrTopicNotFound) {
			continue
		}
		all.List.Topics = append(all.List.Topics, r.name)
		if r.err != nil {
			all.Lines = append(all.Lines, failed(r.name, r.err))
			continue
		}
		all.Lines = append(all.Lines, line{Topic: r.name, Summary: &r.detail.Summary, Health: r.health})
		all.Topic[r.name], all.Health[r.name], all.Activity[r.name] = r.detail, r.health, r.activity
	}
	if len(all.Lines) == 0 && failures.Err() != nil {
		return nil, failures.Err()
	}
	page, err := c.frozen(&all)
	failures.Add(err)
	return page, failures.Err()
}

// frozen puts data, styles and script into the page. Nothing else can run there: the page allows only
// what has these digests. JSON has no "<", because encoding/json escapes it.
func (c *Console) frozen(data *frozenData) ([]byte, error) {
	text, err := json.Marshal(data)
	if err != nil {
		return nil, err
	}
	page := c.page()
	var digests []any
	for _, part := range []struct{ file, in, begin, end string }{
		{"page/console.css", `<link rel="stylesheet" href="console.css">`, "<style>", "</style>"},
		{"page/console.js", `<script src="console.js"></script>`, `<script id="data" type="application/json">` + string(text) + "</script>\n<script>", "</script>"},
	} {
		source, err := files.ReadFile(part.file)
		if err != nil {
			return nil, err
		}
		sum := sha256.Sum256(source)
		digests = append(digests, base64.StdEncoding.EncodeToString(sum[:]))
		page = bytes.Replace(page, []byte(part.in), []byte(part.begin+string(source)+part.end), 1)
	}
	policy := fmt.Sprintf(`<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'sha256-%s'; script-src 'sha256-%s'; img-src data:; base-uri 'none'; form-action 'none'">`, digests...)
	return bytes.Replace(page, []byte("<title>"), []byte(policy+"\n<title>"), 1), nil
}
