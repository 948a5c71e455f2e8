package compact

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/file"
)

func tag() program.Command {
	return program.Command{
		Name:  "tag",
		Usage: "tag a version so that gc keeps it, or delete a tag",
		Args:  "[TOPIC...] NAME",
		Flags: []cli.Flag{
			allFlag(),
			stringFlag("version", "number of the version to tag (default: the newest)"),
			boolFlag("move", "move an existing tag to this version"),
			boolFlag("delete", "delete the tag, so that gc may delete its version"),
		},
		Detail: `Examples:
  compact tag orders end-of-year
  compact tag orders end-of-year --delete
  compact tag --all end-of-year

` + patternHelp,
		Run: func(ctx context.Context, s *program.Session) error {
			ctx = file.WithReserve(ctx) // without the tag, gc frees space
			if s.Flags.Bool("delete") && (s.Flags.IsSet("version") || s.Flags.Bool("move")) {
				return program.Usagef("--delete does not work with --version or --move")
			}
			topics, name := s.Args[:len(s.Args)-1], s.Args[len(s.Args)-1]
			return eachTopic(ctx, s, topics, func(t *manifest.Topic) (outcomes, error) { return nil, tagTopic(ctx, s, t, name) })
		},
	}
}

func tagTopic(ctx context.Context, s *program.Session, t *manifest.Topic, name string) error {
	if s.Flags.Bool("delete") {
		version, err := t.Untag(ctx, name)
		if err != nil {
			return err
		}
		return s.Answer(changed{t.Name(), "untagged", name, version})
	}
	m, err := t.Latest(ctx)
	if err != nil {
		return err
	}
	version := m.Version
	if text := s.Flags.String("version"); text != "" {
		if version, err = program.ParseVersion(text); err != nil {
			return err
		}
	}
	if err := t.Tag(ctx, name, version, s.Flags.Bool("move")); err != nil {
		return err
	}
	return s.Answer(changed{t.Name(), "tagged", name, version})
}
