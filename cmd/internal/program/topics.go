package program

import (
	"context"
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// ListCommand lists the topics of a store. It costs one LIST for a thousand topics.
func ListCommand() Command {
	return Command{
		Name:  "topics",
		Usage: "list the topics",
		Run: func(ctx context.Context, s *Session) error {
			store, err := s.Store(ctx)
			if err != nil {
				return err
			}
			names, err := TopicNames(ctx, s, store)
			if err != nil {
				return err
			}
			table := output.NewTable(s.Out, "topic")
			for _, name := range names {
				if s.JSON() {
					err = s.Out.JSON(struct {
						Topic string `json:"topic"`
					}{name})
				} else {
					err = table.Row(name)
				}
				if err != nil {
					return err
				}
			}
			return table.Close()
		},
	}
}

// TopicNames returns the names of all topics of a store. If there are none, it says so to a person.
func TopicNames(ctx context.Context, s *Session, store objstore.Store) ([]string, error) {
	var names []string
	for name, err := range manifest.Names(ctx, store) {
		if err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	switch { // the address of the store may be wrong
	case len(names) > 0:
	case s.Progress:
		fmt.Fprintf(s.Err, "there are no topics in %s\n", output.Escape(Address(s.Flags.String("store"))))
	default:
		s.Log.Info("no topics", "store", s.Flags.String("store"))
	}
	return names, nil
}

// ParseVersion parses the number of a version.
func ParseVersion(text string) (manifest.Version, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || strconv.FormatUint(n, 10) != text {
		return 0, Usagef("%q is not a version (want its number, as in 12)", text)
	}
	return manifest.Version(n), nil
}

// VersionFlags select a version.
func VersionFlags() []cli.Flag {
	return FlagGroup("Time travel",
		&cli.StringFlag{Name: "version", Usage: "read the version with this number"},
		&cli.StringFlag{Name: "as-of", Usage: "read the topic as it was at this time: " + TimeHelp},
		&cli.StringFlag{Name: "tag", Usage: "read the version with this tag"},
	)
}

// ChosenVersion returns the version that VersionFlags select; the default is the newest.
func ChosenVersion(s *Session) (readerlib.Version, error) {
	number, asOf, tag := s.Flags.String("version"), s.Flags.String("as-of"), s.Flags.String("tag")
	given := 0
	for _, text := range []string{number, asOf, tag} {
		if text != "" {
			given++
		}
	}
	switch {
	case given > 1:
		return readerlib.Version{}, Usagef("more than one of --version, --as-of and --tag is given")
	case number != "":
		n, err := ParseVersion(number)
		return readerlib.Numbered(n), err
	case asOf != "":
		t, err := s.ParseTime(asOf)
		if err != nil {
			return readerlib.Version{}, Usagef("--as-of: %w", err)
		}
		return readerlib.AsOf(t), nil
	case tag != "":
		return readerlib.Tagged(tag), nil
	}
	return readerlib.Newest(), nil
}
