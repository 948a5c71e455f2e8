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
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func eraseCommand() program.Command {
	return program.Command{
		Name:  "erase",
		Usage: "permanently remove all messages of some keys",
		Args:  "[TOPIC...]",
		Flags: []cli.Flag{
			allFlag(),
			program.ListFlag("key", "key whose messages are erased"),
			stringFlag("keys-from", "read the keys from a file with one key per line, or a CSV file with a header; - is standard input"),
			stringFlag("key-column", "key columns of the --keys-from file (default: the topic's key columns)"),
			boolFlag("key-base64", "the keys are base64-encoded"),
			boolFlag("both-keys", "after a resync changed the key columns: confirm that you give both the old and the new key of each row"),
			boolFlag("dry-run", "show what would be erased, and change nothing"),
			boolFlag("finish", "complete earlier erasures; needs no keys, and keeps messages that were added since"),
			boolFlag("mentions", "also erase rejected records without a readable key if their text contains one of the keys"),
			stringFlag("forget", "address of a deleted table or file that should no longer be searched for keys"),
			boolFlag("receipts", "list earlier erasures"),
			boolFlag("yes", "do not ask for confirmation"),
			&cli.StringFlag{Name: "keep-age", Value: "24h", Usage: "keep the objects of unfinished jobs for this long; must be longer than any job"},
			&cli.StringFlag{Name: "hold-age", Value: "168h", Usage: "how long reader read --hold can protect a version"},
			memoryFlag(),
		},
		Explicit: []string{"all", "key", "keys-from", "key-column", "key-base64", "both-keys", "mentions", "forget"},
		Detail: `Examples:
  compact erase orders --key customer-17 --dry-run
  compact erase --all --keys-from customers.txt

Rewrites the affected segments without the keys, and deletes all earlier versions of the topic. It
also removes the keys from the topic's Delta tables, dead letters and rejected records. Other
messages keep their positions. Messages that only mention a key in their value are kept, and so are
messages that arrive later with the same keys.

Exit code 0 means that no copy of the rows remains in these places. Otherwise the exit code is 4,
and the output lists each remaining copy with the command that removes it. Keys that were not found
are listed under "not_found".

The topic stores a receipt with hashes of the keys, which compact verify checks.`,
		Run: func(ctx context.Context, s *program.Session) error {
			maxMemory, err := memory(s)
			if err != nil {
				return err
			}
			s.MaxMemory = maxMemory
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
	var keyForms []string
	var hasErased bool
	listErr := findLiteralKeys(ctx, s, j, store, names, o)
	err = eachNamed(ctx, s, store, originsFirst(names), func(t *manifest.Topic) (outcomes, error) {
		o.ChecksForm = slices.Contains(s.Args, t.Name())
		r, err := j.Erase(ctx, t, keys, o)
		if errors.Is(err, jobs.ErrKeyForm) {
			return nil, program.Usagef("%w", err).WithHint("nothing was erased from this topic")
		}
		if errors.Is(err, jobs.ErrKeyList) {
			return nil, program.Usagef("%w", err).WithHint("nothing was erased from this topic. Name the column of the keys with --key-column, or give them with --key")
		}
		if err != nil && !errors.Is(err, erase.ErrHeld) {
			return nil, err
		}
		printHeld(s, t.Name(), r.Held)
		notFound := textsOf(s, r.NotFound)
		searched++
		hasErased = hasErased || r.State == erase.Erased
		if r.KeyForm != "" {
			keyForms = append(keyForms, r.KeyForm)
		}
		for _, key := range notFound {
			misses[key]++
		}
		if s.Out.IsTerminal() && !s.JSON() {
			printErased(s.Out, &r.Result)
			return nil, err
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
		text := "keys were not found; are they written as `reader read` shows them?"
		if len(keyForms) > 0 {
			text += " A key of several columns is written as " + strings.Join(jobs.Unique(keyForms), " or ")
		}
		s.Log.Warn(text, "keys", len(list), "first", list[0])
	}
	err = allFailures(cmp.Or(err, listErr), orphanErr, heldErr)
	if err != nil || !hasErased || s.JSON() {
		return err
	}
	erased := "the keys"
	if len(misses) > 0 {
		erased = "the keys that were found"
	}
	_, err = fmt.Fprintf(s.Out, "\nErased the rows of %s from these topics and their tables.\nOther rows that mention a key are kept.\n", erased)
	return err
}

// printErased says in a sentence what an erasure has done to a topic and to each of its other topics. --receipts shows the details.
func printErased(out *output.Writer, r *erase.Result) {
	what := countOf(int(r.Messages), "message") + " of " + countOf(len(r.Keys), "key")
	switch {
	case r.Messages == 0:
		out.Paragraph(r.Topic+": ", "no message is left to erase.")
	case r.State == erase.Planned:
		out.Paragraph(r.Topic+": ", "would erase "+what+".")
	default:
		out.Paragraph(r.Topic+": ", "erased "+what+".")
	}
	others := slices.Concat(r.DeadLetters, r.Rejects)
	if r.History != nil {
		others = append(others, *r.History)
	}
	for i := range others {
		printErased(out, &others[i])
	}
}

// originsFirst puts each topic before its history, which refuses to erase keys that the topic still has.
func originsFirst(topics []string) (ordered []string) {
	for i, name := range topics {
		origin, mayBeHistory := names.Origin(name)
		if mayBeHistory && slices.Contains(topics[i:], origin) {
			ordered = append(ordered, origin)
		}
		ordered = append(ordered, name)
	}
	return jobs.Unique(ordered)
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
