package reader

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/readerlib/fetch"
	"github.com/ledgerfold/ledgerfold/segments"
)

func fetchRange() program.Command {
	return program.Command{
		Name:  "fetch",
		Usage: "print the messages in a range of positions",
		Args:  "TOPIC FIRST LAST",
		Flags: append(program.VersionFlags(), fieldsFlag(),
			&cli.StringFlag{Name: "max-bytes", Value: "256MiB", Usage: "stop after this many decompressed bytes"},
			&cli.StringFlag{Name: "cache", Usage: "local cache folder, which must not be accessible to other users", DefaultText: "none"},
			&cli.StringFlag{Name: "cache-bytes", Value: "1GiB", Usage: "maximum size of the cache"},
		),
		Detail: `Example:
  reader fetch orders 3:0 3:99

It also finds messages that were superseded, as long as the original messages are retained.
Other fields of the output report the positions without a message:
  absent              there is no message, and never will be
  failed              it could not be read; standard error says why
  not_attempted_from  the first position that was not read; use it as FIRST to continue
  stopped             why: not_settled (no message yet, or an open transaction), budget
                      (--max-bytes is reached) or failed (the store does not respond)`,
		Run: func(ctx context.Context, s *program.Session) error {
			first, err := position("FIRST", s.Args[1])
			if err != nil {
				return err
			}
			last, err := position("LAST", s.Args[2])
			if err != nil {
				return err
			}
			if first.After(lastOf(last)) {
				return program.Usagef("FIRST %s lies after LAST %s", first, last)
			}
			o, err := options(s)
			if err != nil {
				return err
			}
			plain, err := newMessagePrinter(s, o)
			if err != nil {
				return err
			}
			settings, err := fetchSettings(s)
			if err != nil {
				return err
			}
			r, err := openStored(ctx, s, o)
			if err != nil {
				return err
			}
			fetcher, err := fetch.New(r.topic, r.Snapshot(), settings)
			if err != nil {
				return err
			}
			result, err := fetcher.Fetch(ctx, first, last)
			if err != nil {
				return r.checkLost(ctx, err)
			}
			if settings.Cache != nil && settings.Cache.Problem() != nil {
				s.Log.Warn("the cache could not be read or written", "err", settings.Cache.Problem())
			}
			if err := printFetched(plain, &result); err != nil {
				return err
			}
			var failures program.Failures
			for _, f := range result.Failed {
				failures.Add(fmt.Errorf("fetch %s: %w", f.Entries, r.checkLost(ctx, f.Err)))
			}
			return failures.Err()
		},
	}
}

// fetchSettings reads the flags of fetch.
func fetchSettings(s *program.Session) (settings fetch.Settings, err error) {
	if settings.MaxBytes, err = size(s, "max-bytes"); err != nil {
		return settings, err
	}
	limit, err := size(s, "cache-bytes")
	if err != nil || s.Flags.String("cache") == "" {
		return settings, err
	}
	if settings.Cache, err = fetch.OpenCache(s.Flags.String("cache"), limit); err != nil {
		err = program.Usagef("--cache: %w", err)
	}
	return settings, err
}

// size reads the value of a flag.
func size(s *program.Session, flag string) (int64, error) {
	n, err := humanize.ParseBytes(s.Flags.String(flag))
	if err != nil || n < 1 || n > math.MaxInt64 {
		return 0, program.Usagef("--%s: %q is not a size (want 64MiB, 2GiB or bytes)", flag, s.Flags.String(flag))
	}
	return int64(n), nil
}

// fetched is what fetch prints as JSON.
type fetched struct {
	Messages         []json.RawMessage                `json:"messages"`
	Absent           []string                         `json:"absent"`
	Failed           []string                         `json:"failed"`
	NotAttemptedFrom segments.Null[segments.Position] `json:"not_attempted_from"`
	Stopped          string                           `json:"stopped,omitempty"`
}

// stopped returns the reason why a fetch did not look at all positions, as JSON has it.
func stopped(why error) string {
	switch {
	case why == nil:
		return ""
	case errors.Is(why, fetch.ErrNotSettled):
		return "not_settled"
	case errors.Is(why, fetch.ErrBudget):
		return "budget"
	}
	return "failed"
}

func printFetched(p *messagePrinter, result *fetch.Result) error {
	answer := fetched{
		Messages:         []json.RawMessage{}, // [], not null
		Absent:           []string{},
		Failed:           []string{},
		NotAttemptedFrom: result.NotAttemptedFrom,
		Stopped:          stopped(result.Stopped),
	}
	for _, e := range result.Absent {
		answer.Absent = append(answer.Absent, e.String())
	}
	for _, f := range result.Failed {
		answer.Failed = append(answer.Failed, f.Entries.String())
	}
	for i := range result.Messages {
		m := &result.Messages[i]
		if p.table == nil {
			answer.Messages = append(answer.Messages, ndjson.Append(nil, m, p.fields))
		} else if err := p.print(m); err != nil {
			return err
		}
	}
	if p.table == nil {
		return p.out.JSON(answer)
	}
	if err := p.close(); err != nil {
		return err
	}
	l := output.NewList(p.out)
	l.Add("messages", len(result.Messages))
	l.Add("absent", strings.Join(answer.Absent, " "))
	l.Add("failed", strings.Join(answer.Failed, " "))
	if answer.NotAttemptedFrom.Valid {
		l.Add("not attempted from", fmt.Sprintf("%s (%s)", answer.NotAttemptedFrom.V, result.Stopped))
	}
	return l.Close()
}
