package console

import (
	"context"
	"fmt"
	"sync"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
)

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
	return h, h.FindTable(ctx, t)
}

// noteSources adds a note for each source of a topic that needs a person.
func (c *Console) noteSources(h *Health, topic string) {
	for _, s := range h.Sources {
		n := Note{Level: "bad", Command: c.command("compact status", topic)}
		switch {
		case s.State == lag.Stale:
			n.Title = "No sync reads a source"
			n.Text = fmt.Sprintf("%s was last read %s. Check the schedule of compact sync.", s.From, output.Ago(s.Checked, c.Now()))
		case s.Cause != "":
			n.Title = "A source cannot be imported"
			n.Text = fmt.Sprintf("%s began to fail %s: %s.", s.From, output.Ago(s.Failing, c.Now()), s.Cause)
		case s.IsStuck:
			n.Title = "A source is stuck"
			n.Text = fmt.Sprintf("%s last made progress %s. A transaction may be open, or --max-duration too short.", s.From, output.Ago(s.Progress, c.Now()))
		default:
			continue
		}
		h.Notes = append(h.Notes, n)
		if len(h.Notes) == 1 && (h.State != "suspect" || s.IsFailing()) {
			h.State = s.State
		}
	}
}
