package compact

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/internal/backfill"
	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// topicStatus is the answer of status. All but the health and the lag comes from the manifest.
type topicStatus struct {
	Topic string `json:"topic"`
	jobs.Health
	Notes []string `json:"notes,omitempty"` // what the topic lacks of its source by design, or what has become of the source
	lag.Status

	Audits []manifest.Audit `json:"audits,omitempty"` // of each table

	Backfill *backfill.Progress `json:"backfill,omitempty"` // that is unfinished

	Folder           manifest.TopicID       `json:"folder"` // of the topic's objects in the store
	Version          manifest.Version       `json:"version,string"`
	Time             string                 `json:"time"`
	Horizon          segments.Position      `json:"horizon"`
	LastPosition     segments.Position      `json:"last_position"`
	MaxReadPosition  segments.Position      `json:"max_read_position"`
	FirstRetained    segments.Position      `json:"first_retained"`
	OpenTransactions []segments.TxnID       `json:"open_transactions"`
	Originals        tierStatus             `json:"originals"`
	Compacted        tierStatus             `json:"compacted"`
	Base             *baseStatus            `json:"base,omitempty"`
	Quarantined      []manifest.Quarantined `json:"quarantined"` // these stop compaction
	Settings         manifest.Settings      `json:"settings"`

	Tables []query.Table `json:"tables,omitempty"`
}

// tierStatus has the totals of the segments of a tier.
type tierStatus struct {
	Segments int64  `json:"segments"`
	Rows     int64  `json:"rows"`
	LiveRows *int64 `json:"live_rows,omitempty"` // of the compacted tier
	Bytes    int64  `json:"bytes"`
}

// baseStatus describes the base of replays, which a topic has after a trim. Its totals leave out the files that other tiers share.
type baseStatus struct {
	Since    string `json:"since"` // time travel reaches all times from this one on
	Segments int64  `json:"segments"`
	Bytes    int64  `json:"bytes"`
}

func baseOf(ctx context.Context, m *manifest.Manifest) (*baseStatus, error) {
	if m.Base() == nil {
		return nil, nil
	}
	st := &baseStatus{Since: m.Base().Time.UTC().Format(time.RFC3339Nano)}
	for s, err := range m.BaseOnly(ctx) {
		if errors.Is(err, manifest.ErrMissing) || errors.Is(err, segments.ErrCorrupt) {
			break // the health reports damage
		}
		if err != nil {
			return nil, fmt.Errorf("topic %q, version %d: %w", m.Name, m.Version, err)
		}
		st.Segments++
		st.Bytes += s.Info.Bytes
	}
	return st, nil
}

func statusOf(ctx context.Context, s *program.Session, t *manifest.Topic, m *manifest.Manifest) (*topicStatus, error) {
	h, err := runner(s).HealthOf(ctx, t, m)
	if err != nil {
		return nil, err
	}
	open, err := m.OpenTransactions(ctx)
	if err != nil {
		return nil, fmt.Errorf("topic %q, version %d: %w", m.Name, m.Version, err)
	}
	st := &topicStatus{
		Topic:            m.Name,
		Health:           h,
		Audits:           m.Audits,
		Folder:           m.Topic,
		Version:          m.Version,
		Time:             m.Time.UTC().Format(time.RFC3339Nano),
		Horizon:          m.Horizon,
		LastPosition:     m.Last,
		MaxReadPosition:  m.MaxRead,
		FirstRetained:    m.FirstRetained,
		OpenTransactions: open,
		Settings:         m.Settings,
		Quarantined:      append([]manifest.Quarantined{}, m.Quarantined...), // [], not null
	}
	if m.Postgres != nil {
		st.Notes = m.Postgres.Table.Notes
	}
	st.Originals, st.Compacted = tierOf(m.OriginalTotals()), tierOf(m.CompactedTotals())
	st.Compacted.LiveRows = new(m.CompactedTotals().Live)
	st.Backfill, err = backfill.ProgressOf(ctx, t, m)
	if err != nil {
		return nil, err
	}
	st.Base, err = baseOf(ctx, m)
	return st, err
}

func tierOf(sum manifest.Totals) tierStatus {
	return tierStatus{Segments: sum.Items, Rows: sum.Counts.Rows(), Bytes: sum.Bytes}
}

func status() program.Command {
	return program.Command{
		Name:  "status",
		Usage: "show a topic's health, size, lag and table",
		Args:  "TOPIC",
		Flags: []cli.Flag{
			stringFlag("query", "print only the code that queries the table: duckdb, polars or spark for Python, or sql for the DuckDB shell"),
			stringFlag("table", "with --query, if the topic has several tables: delta, iceberg, or the address of one"),
		},
		Detail: `Example:
  compact status orders --query duckdb | python3

SOURCES shows how many records and seconds the topic is behind each source. TABLE shows where the
table is, and how old it is. NOTES names the columns and rows of a Postgres table that are not replicated.
AUDITS shows when each table was last proved right.

HEALTH is one of:
` + healthHelp,
		Run: func(ctx context.Context, s *program.Session) error {
			if s.Flags.IsSet("query") || s.Flags.IsSet("table") {
				return printQuery(ctx, s)
			}
			t, m, err := s.Latest(ctx)
			if err != nil {
				return err
			}
			st, err := statusOf(ctx, s, t, m)
			if err != nil {
				return err
			}
			reports, err := lag.Read(ctx, t.Objects())
			if err == nil {
				st.Status = reports.StatusOf(m, s.Now())
				st.Health = st.WithSources(st.Sources)
				err = st.FindTable(ctx, t)
			}
			if err != nil { // alarms send people here for the health
				s.Log.Warn("the lag of the sources or the age of the table is not known", "err", err)
			}
			tables, err := query.FindWith(ctx, runner(s), t, st.Schemas)
			if err != nil {
				s.Log.Warn("the tables of the topic are not known", "err", err)
			}
			if s.JSON() {
				st.Tables = tables
				return s.Answer(st)
			}
			if err := s.Answer(st); err != nil {
				return err
			}
			return printTables(s, tables)
		},
	}
}

const healthHelp = `  ok           all messages are compacted
  new          there are messages to compact
  waiting      an open transaction holds back compaction
  suspect      the topic may differ from its source; repair it, or run compact acknowledge
  failing      the last import from a source failed, or imports make no progress
  quarantined  a damaged segment blocks compaction
  damaged      objects are missing, so some messages or a table cannot be read
  failed       the topic cannot be opened; standard error says why
compact status TOPIC shows what to do.`
