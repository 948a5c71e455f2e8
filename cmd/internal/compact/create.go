package compact

import (
	"context"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// changed is the answer of a command that changes a topic.
type changed struct {
	Topic   string           `json:"topic"`
	State   string           `json:"state"`
	Tag     string           `json:"tag,omitempty"`
	Version manifest.Version `json:"version,string"`
}

func create() program.Command {
	return program.Command{
		Name:   "create",
		Usage:  "create a topic",
		Args:   "TOPIC",
		Flags:  []cli.Flag{program.ListFlag("set", "a topic setting, as name=value")},
		Detail: settingsHelp,
		Run: func(ctx context.Context, s *program.Session) error {
			var settings []string
			for _, setting := range s.Flags.StringSlice("set") {
				settings = append(settings, strings.TrimSpace(setting))
			}
			if err := checkSettings(settings); err != nil {
				return err
			}
			store, err := s.Store(ctx)
			if err != nil {
				return err
			}
			t, err := s.CreateTopic(ctx, store, s.Args[0], settings...)
			if err != nil {
				return err
			}
			return s.Answer(changed{Topic: t.Name(), State: "created"})
		},
	}
}
