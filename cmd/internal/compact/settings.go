package compact

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
)

const settingsHelp = `Examples:
  compact create orders --set retention=30d
  compact set orders retention=30d min_lag=1h

Settings, each with its default value first:
  fold=last|partial|first|all     how the messages of a key combine: the last one wins; partial merges
                                  JSON fields into the older value; the first one wins; or all are kept,
                                  each as a row of the table
  order=position|event_time       what decides which message of a key is the latest
  keyless=keep|drop               whether compaction keeps messages without a key
  empty_is_tombstone=false        treat an empty value as a delete, as Pulsar does
  min_lag=0s                      do not compact messages younger than this

  retention=forever               how long the log keeps original messages; only compacted ones are trimmed
  tombstone_retention=24h         how long a tombstone stays visible after it was compacted
  value_retention=forever         TTL of a value in the compacted view, from its publish time; does not
                                  affect the log
  producer_expiry=168h            how long after a producer's last message its duplicates are still detected

  columns=auto|typed|detect|json  how table columns get their types; detect also infers timestamps, dates,
                                  lists and structs from JSON
  schema=inferred                 table columns, such as "id long, created timestamp, amount decimal(10,2), *"
  publish=false|true              update the table after each compact run; sync does not need it
  table_mode=merge-on-read        use copy-on-write for engines that cannot read deletion vectors

  layout=columns|rows             store JSON values as typed columns, or as they are; see compact rewrite
  compression=lz4|zstd|none       segment compression; typed columns use zstd instead of lz4
  segment_bytes=64MiB             target size of a segment
  batch_bytes=1MiB                target size of a record batch; use 128KiB for frequent lookups by key
  max_dead_share=0.5              fraction of obsolete rows at which a segment is rewritten; higher values
                                  write less and read more. Large files that the log also uses can wait
                                  until the whole compacted view reaches this fraction

After changing fold or order, run compact rebuild to apply the change to compacted messages. Write
durations as 90s, 15m, 24h, 7d or forever.`

func set() program.Command {
	return program.Command{
		Name:   "set",
		Usage:  "change the settings of a topic",
		Args:   "[TOPIC...] name=value...",
		Flags:  []cli.Flag{allFlag()},
		Detail: settingsHelp,
		Run: func(ctx context.Context, s *program.Session) error {
			topics, settings := splitSettings(s.Args, s.Flags.Bool("all"))
			if len(settings) == 0 {
				return program.Usagef("no setting is given").WithHint("give a name and a value, as in min_lag=1h")
			}
			// Bad values are reported even if the topic does not exist.
			if err := checkSettings(settings); err != nil {
				return err
			}
			return eachTopic(ctx, s, topics, func(t *manifest.Topic) (outcomes, error) {
				return nil, changeSettings(ctx, s, t, settings)
			})
		},
	}
}

func defaults() program.Command {
	return program.Command{
		Name:  "defaults",
		Usage: "show or change the default settings for new topics",
		Args:  "[name=value...]",
		Detail: `Examples:
  compact defaults
  compact defaults retention=30d min_lag=1h

Topics that exist keep their settings; compact set --all changes those. compact set --help lists the
settings.`,
		Run: func(ctx context.Context, s *program.Session) error {
			if err := checkSettings(s.Args); err != nil {
				return err
			}
			store, err := s.Store(ctx)
			if err != nil {
				return err
			}
			settings, err := manifest.SetDefaults(ctx, store, s.Args, manifest.Env{Now: s.Now})
			if err != nil {
				return err
			}
			return s.Answer(settings)
		},
	}
}

// splitSettings splits the arguments of set into topics and settings. The name of a topic can
// have a "=", so the first argument is a topic, unless --all is given.
func splitSettings(args []string, all bool) (topics, settings []string) {
	n := 0
	if !all {
		n = 1
	}
	for n < len(args) && !strings.Contains(args[n], "=") {
		n++
	}
	return args[:n], args[n:]
}

func changeSettings(ctx context.Context, s *program.Session, t *manifest.Topic, settings []string) error {
	m, changes, err := runner(s).Set(ctx, t, settings)
	if err != nil {
		return err
	}
	if len(changes) == 0 {
		return s.Answer(changed{Topic: t.Name(), State: "already_set", Version: m.Version})
	}
	return s.Answer(changed{Topic: t.Name(), State: "set", Version: m.Version})
}

// checkSettings returns an error with all invalid assignments, which are like name=value, before anything is done.
func checkSettings(assignments []string) error {
	base := manifest.DefaultSettings()
	var errs []error
	for _, assignment := range assignments {
		if name, _, ok := strings.Cut(assignment, "="); ok && !slices.Contains(manifest.SettingNames(), name) {
			errs = append(errs, program.Unknown("setting", name, manifest.SettingNames()))
			continue
		}
		next, err := base.With(assignment)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		base = next
	}
	return cmp.Or(errors.Join(errs...), base.Validate())
}
