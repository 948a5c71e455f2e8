package compact

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func eraseCommand() program.Command {
	return program.Command{
		Name:  "erase",
		Usage: "remove all messages of some keys from topics, forever",
		Args:  "[TOPIC...]",
		Flags: []cli.Flag{
			allFlag(),
			program.ListFlag("key", "erase the messages with this key; can be repeated"),
			stringFlag("keys-from", "file with a key in each line, or CSV with a header; - is standard input"),
			stringFlag("key-column", "the columns of --keys-from that have the key (default: those that the topic remembers)"),
			boolFlag("key-base64", "the keys are base64"),
			boolFlag("both-keys", "if a resync has changed the key of the topic: the keys include the earlier and the present one of each row"),
			boolFlag("dry-run", "only say what would be erased"),
			boolFlag("finish", "do what is left of earlier erasures; it needs no keys, and their later messages stay"),
			boolFlag("mentions", "also erase rejects whose key cannot be read, if their text has one of the keys"),
			stringFlag("forget", "stop looking for keys in the table or file with this address, because it was deleted"),
			boolFlag("receipts", "print what was erased before"),
			boolFlag("yes", "erase without a question"),
			&cli.StringFlag{Name: "keep-age", Value: "24h", Usage: "keep objects of unfinished jobs that began within this time; must be longer than any job"},
			&cli.StringFlag{Name: "hold-age", Value: "168h", Usage: "keep versions that a reader holds with --hold, up to this age"},
		},
		Explicit: []string{"all", "key", "keys-from", "key-column", "key-base64", "both-keys", "mentions", "forget"},
		Detail: `Examples: compact erase orders --key customer-17 --dry-run
          compact erase --all --keys-from customers.txt

It writes the segments that have the keys again without them, and deletes all earlier versions of the
topic. It also removes the keys from the topic's Delta tables, dead letters and rejects. All other
messages stay at their positions. Messages with these keys that are added later are new, and stay.

With exit code 0, none of these places has the keys. Otherwise the exit code is 4, and it names each
place with the command that finishes the work there. Keys that were found nowhere are in "not_found".

The topic keeps a receipt, which has digests of the keys and not their text. compact verify checks it.`,
		Run: func(ctx context.Context, s *program.Session) error {
			hasKeys := s.Flags.IsSet("key") || s.Flags.IsSet("keys-from")
			switch {
			case s.Flags.Bool("receipts") && (hasKeys || s.Flags.Bool("finish") || s.Flags.IsSet("forget")):
				return program.Usagef("--receipts does not work with keys, --finish or --forget").WithHint("nothing was erased")
			case s.Flags.Bool("receipts"):
				return eachTopic(ctx, s, s.Args, func(t *manifest.Topic) (outcomes, error) { return nil, printReceipts(ctx, s, t) })
			case hasKeys && s.Flags.Bool("finish"):
				return program.Usagef("--finish is for the keys that were erased before, and takes no others")
			case !s.Flags.IsSet("forget"):
				return eraseKeys(ctx, s)
			case hasKeys || s.Flags.Bool("finish") || s.Flags.Bool("dry-run"):
				return program.Usagef("--forget does not work with keys, --finish or --dry-run")
			}
			return forget(ctx, s)
		},
	}
}

func eraseKeys(ctx context.Context, s *program.Session) error {
	ages, err := agesOf(s)
	if err != nil {
		return err
	}
	if max(ages.Keep, ages.Hold) == time.Duration(manifest.Forever) {
		return program.Usagef("--keep-age or --hold-age forever would keep what is to be erased; use a duration, as in 24h")
	}
	o := jobs.EraseOptions{
		Ages: &ages, DryRun: s.Flags.Bool("dry-run"), Mentions: s.Flags.Bool("mentions"), Finish: s.Flags.Bool("finish"),
		Exact: s.Flags.Bool("key-base64"), BothKeys: s.Flags.Bool("both-keys"), Survey: new(erase.Survey),
	}
	var keys [][]byte
	if !o.Finish {
		if keys, o.List, err = keysToErase(ctx, s); err != nil {
			return err
		}
	}
	store, err := s.Store(ctx)
	if err != nil {
		return err
	}
	names, err := chosenLiveTopics(ctx, s, store)
	if err != nil {
		return err
	}
	if s.Interactive && len(names) > 0 && !s.Flags.Bool("yes") && !o.DryRun && !o.Finish {
		n := len(keys)
		if o.List != nil {
			n += len(o.List.Lines())
		}
		question := fmt.Sprintf("Erase all messages of the given keys (%d) from %s, and all earlier versions? This cannot be undone. Type yes: ", n, listOf(names))
		if s.Ask(ctx, question) != "yes" {
			return program.Usagef("the answer was not yes").WithHint("nothing was erased")
		}
	}
	j, searched, misses := runner(s), 0, make(map[string]int)
	listErr := findLiteralKeys(ctx, s, j, store, names, o)
	err = eachNamed(ctx, s, store, names, func(t *manifest.Topic) (outcomes, error) {
		r, err := j.Erase(ctx, t, keys, o)
		if errors.Is(err, jobs.ErrKeyList) {
			return nil, program.Usagef("%w", err).WithHint("nothing was erased from this topic. Name the column of the keys with --key-column, or give them with --key")
		}
		if err != nil && !errors.Is(err, erase.ErrHeld) {
			return nil, err
		}
		printHeld(s, t.Name(), r.Held)
		notFound := textsOf(s, r.NotFound)
		searched++
		for _, key := range notFound {
			misses[key]++
		}
		return nil, cmp.Or(err, s.Answer(struct {
			jobs.Erased
			NotFound []string `json:"not_found,omitempty"`
		}{r, notFound}))
	})
	if ctx.Err() != nil {
		return cmp.Or(err, ctx.Err())
	}
	state := erase.Waiting
	if o.DryRun {
		state = erase.Planned
	}
	orphans, orphanErr := jobs.SearchOrphans(ctx, chosenOrphans(s, store, o.DryRun), keys, o)
	if errors.Is(orphanErr, jobs.ErrKeyList) {
		orphanErr = program.Usagef("%w", orphanErr)
	}
	heldErr := reportOrphans(s, orphans, state)
	maps.DeleteFunc(misses, func(_ string, n int) bool { return n < searched })
	if list := slices.Sorted(maps.Keys(misses)); len(list) > 0 {
		s.Log.Warn("keys were not found; are they written as `reader read` shows them?", "keys", len(list), "first", list[0])
	}
	return allFailures(cmp.Or(err, listErr), orphanErr, heldErr)
}

// textsOf returns keys as they were given, each once.
func textsOf(s *program.Session, keys [][]byte) (texts []string) {
	for _, key := range keys {
		if s.Flags.Bool("key-base64") {
			key = base64.StdEncoding.AppendEncode(nil, key)
		}
		texts = append(texts, string(key))
	}
	return jobs.Unique(texts)
}

// printHeld says what still has erased keys. A reason can have an error, so it removes secrets from held.
func printHeld(s *program.Session, topic string, held []erase.Held) {
	for i, h := range held {
		held[i].Reason = program.Redact(errors.New(h.Reason))
		what := strings.TrimSpace(strings.ReplaceAll(h.By, "_", " ") + " " + h.Place)
		fmt.Fprintf(s.Err, "%s\n  to finish: %s\n", output.Escape(topic+": "+what+": "+h.Reason), output.Escape(h.Command))
	}
}

// forget deletes the record of the place that --forget names: that of a deleted topic, or else those of the named topics.
func forget(ctx context.Context, s *program.Session) error {
	store, err := s.Store(ctx)
	if err != nil {
		return err
	}
	address := s.Flags.String("forget")
	topic, err := chosenOrphans(s, store, false).Forget(ctx, address)
	if err != nil {
		return err
	}
	if topic != "" {
		return answerForgotten(s, topic, address)
	}
	return eachTopic(ctx, s, s.Args, func(t *manifest.Topic) (outcomes, error) { return nil, forgetPlace(ctx, s, t) })
}

// forgetPlace deletes the record of the place that --forget names.
func forgetPlace(ctx context.Context, s *program.Session, t *manifest.Topic) error {
	places, err := t.Places(ctx)
	if err != nil {
		return err
	}
	address := s.Flags.String("forget")
	i := slices.IndexFunc(places, func(p manifest.Place) bool { return p.Address == address })
	if path, err := filepath.Abs(address); i < 0 && err == nil {
		i = slices.IndexFunc(places, func(p manifest.Place) bool { return p.Address == path })
	}
	if i < 0 {
		var known []string
		for _, p := range places {
			known = append(known, p.Address)
		}
		return program.Missing(fmt.Errorf("topic %q has no record of %s; it has %s", t.Name(), address, cmp.Or(strings.Join(known, ", "), "none")))
	}
	if err := t.ForgetPlace(ctx, places[i]); err != nil {
		return err
	}
	return answerForgotten(s, t.Name(), places[i].Address)
}

func answerForgotten(s *program.Session, topic, address string) error {
	return s.Answer(struct {
		Topic string `json:"topic"`
		State string `json:"state"`
		Place string `json:"place"`
	}{topic, "forgotten", address})
}

// printReceipts prints the erasures of a topic.
func printReceipts(ctx context.Context, s *program.Session, t *manifest.Topic) error {
	m, err := t.Latest(ctx)
	if err != nil {
		return err
	}
	table := output.NewTable(s.Out, "topic", "erased", "keys", "messages", "through", "objects")
	for r, err := range erase.Receipts(ctx, t, m) {
		if err != nil {
			return err
		}
		if s.JSON() {
			err = s.Out.JSON(struct {
				Topic string `json:"topic"`
				erase.Receipt
			}{t.Name(), r})
		} else {
			err = table.Row(t.Name(), r.Time, len(r.Keys), r.Messages, r.Through, len(r.Objects))
		}
		if err != nil {
			return err
		}
	}
	return table.Close()
}
