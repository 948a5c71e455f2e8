package reader

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

func read() program.Command {
	return program.Command{
		Name:    "read",
		Usage:   "print the messages of a topic",
		Args:    "TOPIC",
		Formats: []string{formatCSV, formatArrow, formatParquet, formatRaw},
		Flags: slices.Concat(
			viewFlags(),
			program.FlagGroup("Time travel",
				&cli.BoolFlag{Name: "hold", Usage: "protect the version from compact gc while it is read; writes to the store"},
			),
			program.FlagGroup("Range options",
				&cli.StringFlag{Name: "from", Value: "earliest", Usage: "where to start: earliest, latest, a position like 3:0 or 3:0:1, @TIME, a cursor of reader stats, or -10 for the last ten messages"},
				&cli.BoolFlag{Name: "exclusive", Usage: "start after the position of --from"},
				&cli.StringFlag{Name: "to", Usage: "where to stop: a position (inclusive), a cursor or @TIME (exclusive); or kafka://HOST:PORT/TOPIC to send the messages to Kafka"},
				&cli.Int64Flag{Name: "limit", Usage: "maximum number of messages to print", Value: math.MaxInt64, DefaultText: "all"},
				&cli.BoolFlag{Name: "follow", Usage: "keep waiting for new messages until interrupted, or until --to or --limit is reached"},
				intervalFlag(),
			),
			program.FlagGroup("Filters",
				&cli.StringFlag{Name: "key", Usage: "print only messages with this key"},
				&cli.StringFlag{Name: "key-prefix", Usage: "print only messages whose key starts with this"},
				keyBase64Flag(),
				&cli.StringFlag{Name: "grep", Usage: "print only messages whose value matches this regular expression; (?i) at the beginning ignores case"},
			),
			program.FlagGroup("Output options",
				typedFlag(),
				selectFlag(),
				fieldsFlag(),
				&cli.BoolFlag{Name: "csv-safe", Usage: "with -o csv: put ' before cells that a spreadsheet would run as formulas; on by default with --typed, unless --csv-safe=false"},
			),
			program.FlagGroup("Kafka options",
				&cli.StringFlag{Name: "partition", Usage: "with --to kafka://...: the partition for all messages, or key to distribute them by key (default: the partition that they came from, else key)"},
			),
			program.KafkaFlags(),
		),
		Detail: `Examples:
  reader read orders --latest
  reader read orders --key o1
  reader read orders --from -10 --follow
  reader read orders --from @2h --to @1h --grep '"city":"Berlin"'

On a terminal it prints a table, which with --latest has a column for each field. Otherwise it prints one JSON line for each message, which compact
ingest accepts. -o raw prints only the values, and -o csv comma-separated values. -o arrow and
-o parquet write files. With --typed or --select, it prints rows that have a column for each field of
the values. The column _op marks deletes; in CSV, Arrow and Parquet, add it with --select '*,_op':

  reader read orders --latest --as-of 7d --select _key,amount
  reader read orders --latest -o parquet --typed > orders.parquet

Messages that are added while it reads are not printed, unless you use --follow. With --latest,
it then prints each change of the state: the folded value of a key, or "value":null if the key was
deleted, has expired or was erased.

With --to kafka://broker:9092/orders it writes the messages to a Kafka topic, with their keys,
values, headers and times. If it is stopped, run it again: each message is written once.`,
		Run: func(ctx context.Context, s *program.Session) error {
			o, err := options(s)
			if err != nil {
				return err
			}
			isCopy := kafka.IsAddress(s.Flags.String("to")) // which keeps its own cursor
			if isCopy || cursorFlag(s, "from") == "" {
				if o.Start, err = start(s, "--from", s.Flags.String("from"), s.Flags.Bool("exclusive")); err != nil {
					return err
				}
			}
			if isCopy {
				return restore(ctx, s, o)
			}
			sel, err := newSelection(s)
			if err != nil {
				return err
			}
			s.Out.ForSpreadsheets = s.Flags.Bool("csv-safe")
			if !s.Flags.IsSet("csv-safe") {
				s.Out.ForSpreadsheets = isTyped(s)
				s.Out.OnFormula = func() {
					s.Log.Warn("a spreadsheet would run a cell of this CSV as a formula; --csv-safe makes it text, and --csv-safe=false keeps it without a warning")
				}
			}
			plain, err := newMessagePrinter(s, o)
			if err != nil {
				return err
			}
			o.HeadersOnly = plain.headersOnly() && sel.pattern == nil
			if o.Interval, err = interval(s); err != nil {
				return err
			}
			follow := s.Flags.Bool("follow")
			watches := follow && o.View == readerlib.Latest
			switch {
			case follow && o.Version != readerlib.Newest():
				return program.Usagef("--follow reads the newest version, not an earlier one")
			case watches && (sel.pattern != nil || s.Flags.IsSet("to")):
				return program.Usagef("--latest --follow prints all changes of a key, and --grep or --to would leave some out; use --key, --key-prefix or --limit")
			case follow && sel.until.Valid:
				return program.Usagef("--to @TIME ends at the first message of that time or later, which may never come; with --follow use a position, or --limit")
			case follow && isTyped(s) && s.Format == formatCSV:
				return program.Usagef("typed CSV cannot get the new columns of later messages; with --follow use -o json")
			case follow && isFile(s):
				return program.Usagef("-o %s writes a file that must end; with --follow use -o json or -o csv", s.Format)
			case follow && s.Flags.Bool("hold"):
				return program.Usagef("--hold protects one version, and --follow reads several")
			}
			r, err := open(ctx, s, o)
			if err != nil {
				return err
			}
			if s.Flags.Bool("hold") {
				release, err := hold(ctx, s, r)
				if err != nil {
					return err
				}
				defer release()
			}
			if o, err = applyCursors(ctx, s, r, o, sel); err != nil {
				return err
			}
			warnOfLostPosition(s, r.Snapshot(), o)
			if err := warnOfBound(ctx, s, r.Snapshot(), o, sel); err != nil {
				return err
			}
			if sel.key != nil {
				if sel.key, err = meantKey(ctx, s, r.topic, r.Snapshot(), r.StoredVersion(), sel.key); err != nil {
					return r.checkLost(ctx, err)
				}
			}
			if o.View == readerlib.Latest && sel.key == nil && !sel.byPrefix {
				warnOfKeyless(s, r.Snapshot())
			}
			showsRows, err := prefersRows(ctx, s, r, o, *sel)
			if err != nil {
				return r.checkLost(ctx, err)
			}
			var out printer = plain
			switch {
			case showsRows:
				out, err = glancePrinter(ctx, s, r, follow)
				if err != nil {
					return r.checkLost(ctx, err)
				}
			case isTyped(s):
				rows := rowSource{source: r, options: o, preview: sel.preview(ctx, r, o.Start), isChanges: o.View != readerlib.Latest, follows: follow}
				out, err = rows.printer(ctx, s)
				if err != nil {
					return r.checkLost(ctx, err)
				}
			case isFile(s):
				return r.checkLost(ctx, printFile(ctx, s, r, o, *sel, plain.fields))
			}
			messages := sel.candidates(ctx, r)
			if follow {
				updates, stop, err := watch(ctx, s, r.topic, o.Interval)
				if err != nil {
					return err
				}
				defer stop()
				next := r.Follow
				if watches {
					next = r.Watch
				}
				messages = next(ctx, func(ctx context.Context, pause time.Duration) error {
					if err := flush(out, s.Out); err != nil {
						return err
					}
					if sel.isComplete(r.Snapshot(), o.Isolation) {
						return errComplete
					}
					return wait(ctx, pause, updates)
				})
			}
			endsWithValue := false
			err = sel.each(messages, func(m *segments.Message) error {
				endsWithValue = m.Kind == segments.KindMessage
				return out.print(m)
			})
			if err != nil {
				return r.checkLost(ctx, err)
			}
			if sel.key != nil && !endsWithValue {
				r.warnOfShape(ctx, s, sel.key)
			}
			return out.close()
		},
	}
}

// warnOfKeyless tells that the latest view lacks events: those of an event table, or all messages of another topic.
func warnOfKeyless(s *program.Session, m *manifest.Manifest) {
	log, compacted := m.OriginalTotals().Counts, m.CompactedTotals().Counts
	keyless := log.Keyless + compacted.Keyless
	if keyless > 0 && (m.IsEventTable() || keyless >= log.Messages+compacted.Messages && !m.Settings.DropKeyless) {
		s.Log.Warn("--latest leaves out events without a key; use --compacted to read them")
	}
}

// rangePosition is position for a flag that also takes @TIME.
func rangePosition(s *program.Session, flag, text string) (segments.Position, error) {
	p, err := position(flag, text)
	_, timeErr := s.ParseTime(text)
	if err != nil && timeErr == nil {
		return p, program.Usagef("%w", err).WithHint("%s", "a time needs an @, as in "+flag+" "+shell.Quote("@"+text))
	}
	return p, err
}

// start reads the value of --from, or of a flag like it.
func start(s *program.Session, flag, text string, exclusive bool) (readerlib.Start, error) {
	switch text {
	case "earliest":
		return readerlib.Earliest(), nil
	case "latest":
		return readerlib.End(), nil
	}
	if at, isTime := strings.CutPrefix(text, "@"); isTime {
		t, err := s.ParseTime(at)
		if err != nil {
			return readerlib.Start{}, program.Usagef("%s: %w", flag, err)
		}
		return readerlib.Since(t), nil
	}
	if n, err := strconv.Atoi(text); err == nil && n < 0 && exclusive {
		return readerlib.Start{}, program.Usagef("--exclusive starts after a position, and %s %d is none", flag, n)
	} else if err == nil && n < 0 {
		return readerlib.Last(-n), nil
	}
	p, err := rangePosition(s, flag, text)
	if exclusive {
		return readerlib.After(p), err
	}
	return readerlib.At(p), err
}

// selection selects the messages to print after the start.
type selection struct {
	end       segments.Position              // the last position to print
	limit     int64                          // number of messages that are left to print
	until     segments.Null[segments.Millis] // end before the first message of this time or later
	key       []byte                         // of the messages to print; nil: any
	byPrefix  bool
	keyPrefix []byte
	pattern   *regexp.Regexp // of the values, or nil
}

func newSelection(s *program.Session) (*selection, error) {
	sel := &selection{
		end:      segments.Position{Ledger: math.MaxInt64, Entry: math.MaxInt64, Batch: math.MaxInt32},
		limit:    s.Flags.Int64("limit"),
		byPrefix: s.Flags.IsSet("key-prefix"),
	}
	if sel.limit < 0 {
		return nil, program.Usagef("--limit is %d, want 0 or more", sel.limit)
	}
	to := s.Flags.String("to")
	if at, isTime := strings.CutPrefix(to, "@"); isTime {
		t, err := s.ParseTime(at)
		if err != nil {
			return nil, program.Usagef("--to: %w", err)
		}
		sel.until = segments.Some(segments.MillisOf(t.Add(time.Millisecond - 1))) // rounded up, as readerlib.Since does
	} else if s.Flags.IsSet("to") && !kafka.IsAddress(to) && cursorFlag(s, "to") == "" {
		to, err := rangePosition(s, "--to", to)
		if err != nil {
			return nil, err
		}
		sel.end = lastOf(to)
	}
	var err error
	if text := s.Flags.String("grep"); text != "" {
		if sel.pattern, err = regexp.Compile(text); err != nil {
			return nil, program.Usagef("--grep: %w", err)
		}
	}
	if s.Flags.IsSet("key") {
		if sel.key, err = s.Key(s.Flags.String("key")); err != nil {
			return nil, err
		}
	}
	sel.keyPrefix, err = s.Key(s.Flags.String("key-prefix"))
	return sel, err
}

// lastOf returns p as an upper bound. Without a batch index, it includes the whole entry.
func lastOf(p segments.Position) segments.Position {
	if p.Batch < 0 {
		return p.EndOfEntry()
	}
	return p
}

// errComplete ends a follower that has read through --to.
var errComplete = errors.New("all messages through --to were read")

// isComplete reports whether no version after m can add a message through the end.
func (sel *selection) isComplete(m *manifest.Manifest, iso readerlib.Isolation) bool {
	return !sel.end.EntryPosition().After(lastVisible(m, iso))
}

// candidates yields the messages after the place of r among which the selected ones are.
func (sel *selection) candidates(ctx context.Context, r *source) iter.Seq2[segments.Message, error] {
	if sel.key != nil {
		return r.MessagesOf(ctx, sel.key)
	}
	return r.Messages(ctx)
}

// each calls do for the selected messages.
func (sel selection) each(messages iter.Seq2[segments.Message, error], do func(*segments.Message) error) error {
	if sel.limit == 0 {
		return nil
	}
	for m, err := range messages {
		if errors.Is(err, errComplete) || err == nil && sel.endsBefore(&m) {
			return nil
		}
		if err != nil {
			return err
		}
		if !sel.has(&m) {
			continue
		}
		if err := do(&m); err != nil {
			return err
		}
		if sel.limit--; sel.limit == 0 {
			return nil
		}
	}
	return nil
}

func (sel *selection) endsBefore(m *segments.Message) bool {
	return m.Position.After(sel.end) || sel.until.Valid && m.PublishTime >= sel.until.V
}

func (sel *selection) has(m *segments.Message) bool {
	if sel.key != nil && (m.Key == nil || !bytes.Equal(m.Key, sel.key)) {
		return false
	}
	if sel.byPrefix && (m.Key == nil || !bytes.HasPrefix(m.Key, sel.keyPrefix)) {
		return false
	}
	return sel.pattern == nil || m.Value != nil && sel.pattern.Match(m.Value)
}

// unpinTimeout bounds the request that removes a pin, which is sent after a signal, too.
const unpinTimeout = 5 * time.Second

// hold pins the version that r reads, or a newer one, until release is called.
func hold(ctx context.Context, s *program.Session, r *source) (release func(), err error) {
	id := string(r.topic.NewCommitID())
	for {
		v := r.StoredVersion()
		err := r.topic.Pin(ctx, v, id)
		if err == nil {
			return func() {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unpinTimeout)
				defer cancel()
				if err := r.topic.Unpin(ctx, v, id); err != nil {
					s.Log.Warn("the version stays protected until compact gc removes the pin", "version", v, "err", err)
				}
			}, nil
		}
		if !errors.Is(err, manifest.ErrVersionNotFound) {
			return nil, err
		}
		// It has expired. Use a newer one, unless this one was asked for.
		moved, refreshErr := r.Refresh(ctx)
		if refreshErr != nil {
			return nil, errors.Join(err, refreshErr)
		}
		if !moved {
			return func() {}, checkTagged(ctx, s, r.topic, v, err)
		}
	}
}

// checkTagged returns nil if a tag protects an expired version. The pin of another reader
// is not enough, because it may be removed at any time.
func checkTagged(ctx context.Context, s *program.Session, t *manifest.Topic, v manifest.Version, expired error) error {
	tags, err := t.Tags(ctx)
	if err != nil {
		return err
	}
	for name, tagged := range tags {
		if tagged == v {
			s.Log.Info("the version is protected by a tag, as long as the tag exists", "version", v, "tag", name)
			return nil
		}
	}
	if _, err := t.At(ctx, v); err != nil {
		return expired
	}
	return program.Usagef("--hold: version %d has expired, and exists only while another reader holds it", v).WithHint("read it without --hold, or read a newer version")
}
