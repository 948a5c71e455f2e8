package console

import (
	"context"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Health says what is wrong with a topic, and what to type.
type Health struct {
	State string `json:"health"` // as compact topics shows it, or the state of a source that is worse
	Notes []Note `json:"notes,omitempty"`
	lag.Status

	Audits []string `json:"audits,omitempty"` // a sentence for each table that was proved right

	Tables []query.Table `json:"tables,omitempty"` // only on the page of a topic

	// IsUnknown says that there may be missing objects, since it would take too long to look for them.
	IsUnknown bool `json:"is_unknown,omitempty"`
}

// Note is something that is wrong, or that waits.
type Note struct {
	Level   string `json:"level"` // bad, wait or new
	Title   string `json:"title"`
	Text    string `json:"text,omitempty"`
	Command string `json:"command,omitempty"` // that helps
}

// healthOf returns the health of m, the latest version of t. The worst comes first.
func (c *Console) healthOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, reports lagReports) (*Health, error) {
	state, hasLooked, err := c.State(ctx, t, m)
	if err != nil {
		return nil, err
	}
	all, err := reports()
	if err != nil {
		return nil, err
	}
	h := &Health{State: state, IsUnknown: !hasLooked, Status: all.StatusOf(m, c.Now())}
	for _, q := range m.Quarantined {
		h.Notes = append(h.Notes, Note{
			"bad", "A segment is missing or damaged, and compaction stops",
			fmt.Sprintf("It has the messages %s: %s. Restore it from a backup, and then check the topic:", spanOf(q.Range), q.Cause),
			c.command("compact verify", m.Name),
		})
	}
	if state == "damaged" {
		h.Notes = append(h.Notes, Note{
			"bad", "Objects are missing, so some messages or a table cannot be read", "To see which ones, and what to do:", c.command("compact status", m.Name),
		})
	}
	c.noteSources(h, m.Name)
	for _, d := range jobs.DoubtsOf(m, "") {
		h.Notes = append(h.Notes, Note{
			"bad", "The topic may differ from its source",
			fmt.Sprintf("First seen %s: %s. To repair it, %s. To accept it as it is:", output.Ago(d.Since, c.Now()), d.Reason, d.Remedy),
			c.command("compact acknowledge", m.Name, string(d.Kind)),
		})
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
			h.Audits = append(h.Audits, fmt.Sprintf("An audit last found the %s table equal to its %s %s.", format, a.Against, output.Ago(a.Proved, c.Now())))
		}
	}
	if !hasLooked {
		h.Notes = append(h.Notes, Note{
			"new", "It is not known whether objects are missing", "It takes a while to look for them in so large a topic:", c.command("compact verify", m.Name) + " --quick",
		})
	}
	return h, nil
}

func spanOf(r segments.Range) string {
	if r.After.IsNone() {
		return "through " + r.Through.String()
	}
	return "after " + r.After.String() + " through " + r.Through.String()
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
