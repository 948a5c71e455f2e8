package console

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Health says what is wrong with a topic, and what to type.
type Health struct {
	State string `json:"health"`                  // as compact topics shows it
	Worst string `json:"worst_problem,omitempty"` // its kind
	Notes []Note `json:"notes,omitempty"`
	lag.Status

	Rows     *int64       `json:"rows,omitempty"` // of the table
	Requests *RequestCost `json:"request_cost,omitempty"`

	Audits []string `json:"audits,omitempty"` // a sentence for each table that was proved right

	Tables []query.Table `json:"tables,omitempty"` // only on the page of a topic

	// IsUnknown says that there may be missing objects, since it would take too long to look for them.
	IsUnknown bool `json:"is_unknown,omitempty"`

	commands commandline.Sync
}

// Note is something that is wrong, or that waits.
type Note struct {
	Level   string `json:"level"` // bad, wait or new
	Title   string `json:"title"`
	Text    string `json:"text,omitempty"`
	Command string `json:"command,omitempty"` // that helps
}

// lagReports reads the lag of the store once for all topics of an answer.
type lagReports func() (lag.Reports, error)

func (c *Console) lagReports(ctx context.Context) lagReports {
	return sync.OnceValues(func() (lag.Reports, error) { return lag.Read(ctx, c.Store) })
}

// healthAndTableOf is healthOf for the page of a topic, which also shows its tables.
func (c *Console) healthAndTableOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, reports lagReports) (*Health, error) {
	h, err := c.healthOf(ctx, t, m, reports)
	if err != nil {
		return nil, err
	}
	h.Tables, err = c.Tables(ctx, t)
	if err != nil {
		return nil, err
	}
	if m.IsHistory() { // its text columns need nobody
		texts, err := jobs.TextColumnsOf(ctx, t, m, h.commands)
		if err != nil && h.State != health.Damaged {
			return nil, err
		}
		for _, column := range texts {
			h.Notes = append(h.Notes, c.noteOf("wait", column.Problem(h.commands, m.Name)))
		}
	}
	return h, h.FindTable(ctx, t)
}

// noteOf returns the note for a problem of compact status.
func (c *Console) noteOf(level string, p health.Problem) Note {
	if c.isReport && p.Cause == health.Text { // a report has no data
		p.Text = strings.ToUpper(p.Summary[:1]) + p.Summary[1:] + "."
	}
	return Note{Level: level, Title: p.Title, Text: p.Details(), Command: p.Command}
}

// healthOf returns the health of m, the latest version of t. The worst comes first.
func (c *Console) healthOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, reports lagReports) (*Health, error) {
	all, err := reports()
	if err != nil {
		return nil, err
	}
	state, err := c.State(ctx, t, m, all)
	if err != nil {
		return nil, err
	}
	h := &Health{State: state.State, IsUnknown: state.Damaged == nil, Status: state.Status, Rows: state.Rows, commands: state.Commands}
	h.Requests = c.requestCostOf(state.Usage)
	for _, p := range state.Problems {
		h.Notes = append(h.Notes, c.noteOf("bad", p))
		h.Worst = cmp.Or(h.Worst, p.Kind)
	}

	open, err := m.OpenTransactions(ctx)
	if err != nil {
		return nil, err
	}
	if len(open) > 0 {
		const most = 3
		var texts []string
		for _, id := range open[:min(most, len(open))] {
			texts = append(texts, id.String())
		}
		if len(open) > most {
			texts = append(texts, fmt.Sprintf("%d more", len(open)-most))
		}
		h.Notes = append(h.Notes, Note{
			"wait", "An open transaction hides the messages after it",
			fmt.Sprintf("Its producer has to commit or abort it: %s. Until then, readers stop at %s. To see what is hidden:", strings.Join(texts, "; "), m.MaxRead),
			c.command("reader read", m.Name) + " --isolation read-uncommitted",
		})
	}
	if m.Horizon != m.MaxRead && len(m.Quarantined) == 0 {
		h.Notes = append(h.Notes, Note{"new", "New messages wait for the next compaction", "To compact them now:", c.command("compact run", m.Name)})
	}
	for _, a := range m.Audits {
		if !a.Proved.IsZero() {
			format := map[bool]string{false: "Delta", true: "Iceberg"}[a.Kind == manifest.PlaceIceberg]
			text := fmt.Sprintf("An audit last found the %s table equal to its %s %s.", format, a.Against, output.Ago(a.Proved, c.Now()))
			if a.Against == audit.AgainstLog {
				text += " It did not read the source."
			}
			h.Audits = append(h.Audits, text)
		}
	}
	if h.IsUnknown {
		h.Notes = append(h.Notes, Note{
			"new", "It is not known whether objects are missing", "It takes a while to look for them in so large a topic:", c.command("compact verify", m.Name) + " --quick",
		})
	}
	return h, nil
}

// command returns a command line for a topic, as a shell reads it.
func (c *Console) command(words, topic string, arguments ...string) string {
	line := words + " " + quoted(topic)
	for _, argument := range arguments {
		line += " " + quoted(argument)
	}
	if c.StoreFlag != "" {
		line += " --store " + quoted(c.StoreFlag)
	}
	return line
}

func quoted(word string) string {
	isPlain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_./:@%+=,", r)
	}
	if word != "" && word[0] != '-' && !strings.ContainsFunc(word, func(r rune) bool { return !isPlain(r) }) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
