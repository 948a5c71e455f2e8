package reader

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// version is a version as JSON.
type version struct {
	Version         manifest.Version  `json:"version,string"`
	Time            string            `json:"time"`
	Kind            string            `json:"kind"` // of the change that made it
	Horizon         segments.Position `json:"horizon"`
	LastPosition    segments.Position `json:"last_position"`
	MaxReadPosition segments.Position `json:"max_read_position"`
	Tags            []string          `json:"tags,omitempty"`
	*manifest.Report
}

func versions() program.Command {
	return program.Command{
		Name:  "versions",
		Usage: "list the stored versions of a topic, oldest first",
		Args:  "TOPIC",
		Detail: `Example:
  reader versions orders

Each ingest, compaction, trim and change of settings makes a version. To read one, use
reader read --version. compact gc deletes old versions, and compact tag protects one.`,
		Run: func(ctx context.Context, s *program.Session) error {
			t, err := s.Topic(ctx, s.Args[0])
			if err != nil {
				return err
			}
			tagged, err := t.Tags(ctx)
			if err != nil {
				return err
			}
			table := output.NewTable(s.Out,
				"version", "time", "age", "kind",
				"horizon", "last position", "tags")
			for m, err := range t.Versions(ctx) {
				if err != nil {
					return err
				}
				v := versionOf(m, tagged)
				if s.JSON() {
					err = s.Out.JSON(v)
				} else {
					err = table.Row(v.Version, m.Time, output.Ago(m.Time, s.Now()), v.Kind, v.Horizon, v.LastPosition, strings.Join(v.Tags, " "))
				}
				if err != nil {
					return err
				}
			}
			return table.Close()
		},
	}
}

func versionOf(m *manifest.Manifest, tagged map[string]manifest.Version) version {
	v := version{
		Version:         m.Version,
		Time:            m.Time.UTC().Format(time.RFC3339Nano),
		Kind:            m.Kind,
		Horizon:         m.Horizon,
		LastPosition:    m.Last,
		MaxReadPosition: m.MaxRead,
		Report:          m.Report,
	}
	for _, tag := range slices.Sorted(maps.Keys(tagged)) {
		if tagged[tag] == m.Version {
			v.Tags = append(v.Tags, tag)
		}
	}
	return v
}
