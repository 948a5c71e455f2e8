package reader

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

func changes() program.Command {
	return program.Command{
		Name:  "changes",
		Usage: "print what changed between two times or versions",
		Args:  "TOPIC",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "from", Usage: "the earlier state: a cursor of reader stats, the number of a version, or a time like " + program.TimeHelp},
			&cli.StringFlag{Name: "to", Usage: "the later state, as a cursor, a version or a time (default: the newest)"},
			&cli.StringFlag{Name: "from-version", Usage: "the earlier version, instead of --from"},
			&cli.StringFlag{Name: "to-version", Usage: "the later version, instead of --to"},
			fieldsFlag(),
			typedFlag(),
			selectFlag(),
		},
		Detail: `Examples:
  reader changes orders --from 7d --to 24h
  reader changes orders --from-version 3 --to-version 7

It prints the new messages in order, and then {"key":...,"deleted":true} for each key that no longer
has a value. If you apply them to a copy of the earlier version, you get the later one. If the topic
has order=event_time, or a fold other than last, it prints the folded value of each key that has changed.

A job that polls for changes should keep the cursor that "reader stats TOPIC -o json" prints. Times
depend on the clocks of the writers, and version numbers repeat in a topic that is created again.`,
		Run: runChanges,
	}
}

func runChanges(ctx context.Context, s *program.Session) error {
	from, err := parseEndpoint(s, "from")
	if err != nil {
		return err
	}
	if from.flag == "" {
		return program.Usagef("--from or --from-version is missing").WithHint("give a time like 24h, or a version that `reader versions TOPIC` lists")
	}
	to, err := parseEndpoint(s, "to")
	if err != nil {
		return err
	}
	if from.isAfter(to) {
		return program.Usagef("%s is after %s", from.flag, to.flag)
	}
	plain, err := newMessagePrinter(s, readerlib.Options{})
	if err != nil {
		return err
	}
	t, err := s.Topic(ctx, s.Args[0])
	if err != nil {
		return err
	}
	if err := errors.Join(from.resolve(ctx, t), to.resolve(ctx, t)); err != nil {
		return err
	}
	old, err := openIn(ctx, t, readerlib.Options{View: readerlib.ByKey, Version: from.version(ctx, t)})
	if err != nil {
		return err
	}
	until := to.version(ctx, t)
	if isTyped(s) {
		return printChangedRows(ctx, s, old, until)
	}
	for change, err := range old.ChangesUntil(ctx, until) {
		switch {
		case err != nil:
		case change.Deleted:
			err = plain.printDeleted(change.Message.Key)
		default:
			err = plain.print(&change.Message)
		}
		if err != nil {
			return err
		}
	}
	return plain.close()
}

// endpoint is one end of the changes: a version by cursor, number or time, or else the newest.
type endpoint struct {
	flag   string // with its value, as it was given
	cursor readerlib.Cursor
	number segments.Null[manifest.Version]
	at     segments.Null[time.Time]
}

// parseEndpoint reads the flag with a name, or the one that ends in -version.
func parseEndpoint(s *program.Session, name string) (endpoint, error) {
	isVersion := s.Flags.IsSet(name + "-version")
	switch {
	case isVersion && s.Flags.IsSet(name):
		return endpoint{}, program.Usagef("both --%s and --%[1]s-version are given; use one of them", name)
	case isVersion:
		name += "-version"
	case !s.Flags.IsSet(name):
		return endpoint{}, nil
	}
	text := s.Flags.String(name)
	e := endpoint{flag: "--" + name + " " + text}
	e.cursor = cursorFlag(s, name)
	if e.cursor != "" {
		return e, nil
	}
	number, err := program.ParseVersion(text)
	if err == nil || isVersion {
		e.number = segments.Some(number)
		return e, err
	}
	at, err := s.ParseTime(strings.TrimPrefix(text, "@"))
	if err != nil {
		return e, program.Usagef("--%s: %w", name, err)
	}
	e.at = segments.Some(at)
	return e, nil
}

// resolve checks a cursor against its topic, and takes the number of its version.
func (e *endpoint) resolve(ctx context.Context, t *manifest.Topic) error {
	if e.cursor == "" {
		return nil
	}
	number, err := e.cursor.Version(ctx, t)
	e.number = segments.Some(number)
	return err
}

// version replays a number that gc has deleted, so that the number stays usable as a job's cursor. A kept version is
// read as it is stored: unlike a replay, it still has the keys that were erased since, and can name them as deleted.
func (e endpoint) version(ctx context.Context, t *manifest.Topic) readerlib.Version {
	switch {
	case e.number.Valid:
		if _, err := t.At(ctx, e.number.V); errors.Is(err, manifest.ErrVersionNotFound) {
			return readerlib.Recalled(e.number.V)
		}
		return readerlib.Numbered(e.number.V)
	case e.at.Valid:
		return readerlib.AsOf(e.at.V)
	}
	return readerlib.Newest()
}

// isAfter reports whether both are numbers or both are times, and e is the later one.
func (e endpoint) isAfter(other endpoint) bool {
	return other.number.Valid && e.number.V > other.number.V || other.at.Valid && e.at.V.After(other.at.V)
}

// printChangedRows prints the changes as rows that have the columns of the later version. A key that has gone without a
// message is a delete with the time and the last position of that version.
func printChangedRows(ctx context.Context, s *program.Session, old *source, to readerlib.Version) error {
	o := readerlib.Options{View: readerlib.ByKey, Version: to}
	later, err := open(ctx, s, o)
	if err != nil {
		return err
	}
	m := later.Snapshot()
	if !later.IsReplayed() {
		to = readerlib.Numbered(m.Version) // both passes must see the same version
	}
	each := func(do func(*segments.Message) error) error {
		for change, err := range old.ChangesUntil(ctx, to) {
			if change.Deleted {
				change.Message = segments.Message{Kind: segments.KindTombstone, Key: change.Message.Key, Position: m.MaxRead, PublishTime: segments.MillisOf(m.Time)}
			}
			if err == nil {
				err = do(&change.Message)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	preview := func(do func(*segments.Message)) error {
		return each(func(m *segments.Message) error { do(m); return nil })
	}
	rows, err := rowSource{source: later, options: o, preview: preview, isChanges: true}.printer(ctx, s)
	if err != nil {
		return err
	}
	if err := each(rows.print); err != nil {
		return err
	}
	return rows.close()
}
