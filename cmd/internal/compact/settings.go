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

const settingsHelp = `Examples: compact create orders --set retention=30d
          compact set orders retention=30d min_lag=1h

Settings:
  tombstone_retention=24h    how long a delete stays visible after it was compacted
  value_retention=forever    delete the value of a key from the compacted view if it was published
                             longer ago; originals stay for their own retention
  keyless=keep|drop          whether compaction keeps messages without a key
  empty_is_tombstone=false   an empty value deletes its key, as in Pulsar
  order=position|event_time  which message of a key is the latest
  fold=last|partial|first|all  the value of a key: that of its last message; with partial, members of the
                             JSON value that it lacks keep their older values; or that of the first.
                             With all, every message stays and is a row of the table
  min_lag=0s                 do not compact messages younger than this
  max_dead_share=0.5         rewrite a segment if this share of its rows is deleted; 0.9 writes
                             less and reads more. Large files that stay as originals anyway wait
                             until all compacted segments together have this share
  segment_bytes=64MiB        size of a segment
  batch_bytes=1MiB           size of a record batch; 128KiB for topics with many lookups by key
  layout=columns|rows        columns: JSON values are stored as typed columns; see compact rewrite
  compression=lz4|zstd|none  of segments; typed columns get zstd in place of lz4
  retention=forever          how long compact trim keeps originals that are compacted
  producer_expiry=168h       recognize duplicates of a producer for this time after its last message
  schema=inferred            columns of tables, or "id long, created timestamp, amount decimal(10,2), *"
  columns=auto|typed|detect|json  how table columns get their types; detect also infers times, lists and structs from JSON
  publish=false|true         update a table after each run; see compact publish --help
  table_mode=merge-on-read   or copy-on-write: tables without deletion vectors, for pandas and older engines
After a change of fold or order, compact rebuild applies it to the rows that are compacted already.
Durations are like 90s, 15m, 24h, 7d, or forever.`

func set() program.Command {
	return program.Command{
		Name:   "set",
		Usage:  "change the settings of a topic; the next run uses them",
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
		Usage: "show or change the settings that the store gives to new topics",
		Args:  "[name=value...]",
		Detail: `Examples: compact defaults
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
