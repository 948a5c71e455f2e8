package reader

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib/consume"
	"github.com/ledgerfold/ledgerfold/segments"
)

func deadLetters() program.Command {
	return program.Command{
		Name:  "dlq",
		Usage: "list or replay dead letters",
		Args:  "list|replay TOPIC",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "group", Usage: "only the dead letters of this group"},
			&cli.StringFlag{Name: "to", Usage: "with replay: send the messages to this topic", DefaultText: "the topic that they came from"},
			&cli.BoolFlag{Name: "overwrite", Usage: "with replay: also send messages whose key has a newer message or was deleted since"},
		},
		Detail: `Example:
  reader dlq replay orders --group mail

A dead letter is a message that reader consume could not process. TOPIC is either the original topic
or its dead-letter topic.

list prints each message once, even if a crash left duplicates.

replay appends the messages to their original topic, and skips those that were replayed before. It
also skips a message whose key was updated or deleted since, unless you add --overwrite.`,
		Run: func(ctx context.Context, s *program.Session) error {
			run := listLetters
			switch s.Args[0] {
			case "list":
				if s.Flags.IsSet("to") || s.Flags.IsSet("overwrite") {
					return program.Usagef("--to and --overwrite work only with replay")
				}
			case "replay":
				run = replayLetters
			default:
				return program.Usagef("unknown action %q; use list or replay", s.Args[0])
			}
			store, err := s.Store(ctx)
			if err != nil {
				return err
			}
			topics, err := letterTopics(ctx, s, store)
			if err != nil {
				return err
			}
			if len(topics) == 0 {
				s.Log.Info("no dead letters", "topic", s.Args[1])
			}
			return run(ctx, s, store, topics)
		},
	}
}

// letterTopics opens the dead-letter topics that the arguments select. There may be none.
func letterTopics(ctx context.Context, s *program.Session, store objstore.Store) ([]*manifest.Topic, error) {
	name, group := s.Args[1], s.Flags.String("group")
	names := []string{name}
	switch {
	case group != "":
		names = []string{consume.LetterTopic(name, group)}
	case !strings.HasSuffix(name, consume.LetterSuffix):
		var found []string
		for other, err := range manifest.Names(ctx, store) {
			if err != nil {
				return nil, err
			}
			if strings.HasPrefix(other, name+"-") && strings.HasSuffix(other, consume.LetterSuffix) {
				found = append(found, other)
			}
		}
		if len(found) > 0 {
			names = found
		}
	}
	var topics []*manifest.Topic
	for _, name := range names {
		t, err := s.TopicIn(ctx, store, name)
		if group != "" && errors.Is(err, manifest.ErrTopicNotFound) {
			// A group without dead letters is no error, but an unknown group is.
			if t, err = s.TopicIn(ctx, store, s.Args[1]); err == nil {
				_, err = t.FindGroup(ctx, group)
			}
			return nil, err
		}
		if err != nil {
			return nil, err
		}
		if ok, err := consume.HasLetters(ctx, t); err != nil {
			return nil, err
		} else if ok {
			topics = append(topics, t)
		}
	}
	return topics, nil
}

// readLetters reads the dead letters in t that the arguments select. The dead-letter topic of
// orders-eu also has a name like those of orders, so it compares the topic of each letter.
func readLetters(ctx context.Context, s *program.Session, t *manifest.Topic) ([]consume.Letter, error) {
	letters, err := consume.ReadLetters(ctx, t)
	return slices.DeleteFunc(letters, func(l consume.Letter) bool {
		return s.Args[1] != t.Name() && s.Args[1] != l.Topic
	}), err
}

// letterLine is a dead letter as JSON.
type letterLine struct {
	ID       segments.Position `json:"id"` // of the letter
	Topic    string            `json:"topic"`
	Position segments.Position `json:"position"`
	Group    string            `json:"group"`
	Reason   consume.Reason    `json:"reason"`
	Attempts int               `json:"attempts,omitempty"`
	Detail   string            `json:"detail,omitempty"`
	Payload  consume.Payload   `json:"payload"`
	Copies   int               `json:"copies"`
	Written  string            `json:"written"`
	Message  json.RawMessage   `json:"message,omitempty"`
}

func listLetters(ctx context.Context, s *program.Session, _ objstore.Store, topics []*manifest.Topic) error {
	table := output.NewTable(s.Out, "letter", "topic", "position", "group", "reason", "attempts", "payload", "key", "detail")
	for _, t := range topics {
		letters, err := readLetters(ctx, s, t)
		if err != nil {
			return err
		}
		for i := range letters {
			l := &letters[i]
			if !s.JSON() {
				err = table.Row(l.At, l.Topic, l.Message.Position, l.Group, l.Reason, l.Attempts, l.Payload, output.Cell(l.Message.Key), l.Detail)
			} else {
				line := letterLine{
					l.At, l.Topic, l.Message.Position, l.Group, l.Reason, l.Attempts, l.Detail, l.Payload, l.Copies, l.Written.String(), nil,
				}
				if l.Payload == consume.Present {
					line.Message = ndjson.Append(nil, &l.Message, consume.OriginalFields())
				}
				err = s.Out.JSON(line)
			}
			if err != nil {
				return err
			}
		}
	}
	return table.Close()
}

// replayed is what replay prints for each topic that it has sent messages to.
type replayed struct {
	From           string `json:"from"`
	To             string `json:"to"`
	Messages       int64  `json:"messages"`
	Duplicates     int64  `json:"duplicates"` // sent before
	WithoutPayload int64  `json:"without_payload"`

	// Superseded are the positions of messages that were not sent.
	Superseded []segments.Position `json:"superseded"`
}

func replayLetters(ctx context.Context, s *program.Session, store objstore.Store, topics []*manifest.Topic) error {
	table := output.NewTable(s.Out, "from", "to", "messages", "duplicates", "without payload", "superseded")
	for _, t := range topics {
		letters, err := readLetters(ctx, s, t)
		if err != nil {
			return err
		}
		var targets []string // in order of their first letter
		byTarget := make(map[string][]consume.Letter)
		for _, l := range letters {
			to := l.Topic
			if s.Flags.IsSet("to") {
				to = s.Flags.String("to")
			}
			if !slices.Contains(targets, to) {
				targets = append(targets, to)
			}
			byTarget[to] = append(byTarget[to], l)
		}
		for _, name := range targets {
			if name == t.Name() {
				return program.Usagef("--to %q is the dead-letter topic itself", name)
			}
			to, err := s.TopicIn(ctx, store, name)
			if err != nil {
				return err
			}
			r, err := consume.Replay(ctx, t, to, byTarget[name], s.Flags.Bool("overwrite"))
			if err != nil {
				return err
			}
			superseded := []segments.Position{} // [], not null
			for _, l := range r.Superseded {
				superseded = append(superseded, l.Message.Position)
				s.Log.Warn("not sent: the key has a newer message, or was deleted; --overwrite sends it", "letter", l.At, "position", l.Message.Position, "key", output.Cell(l.Message.Key))
			}
			if s.JSON() {
				err = s.Out.JSON(replayed{t.Name(), name, r.Messages, r.Duplicates, r.WithoutPayload, superseded})
			} else {
				err = table.Row(t.Name(), name, r.Messages, r.Duplicates, r.WithoutPayload, len(superseded))
			}
			if err != nil {
				return err
			}
		}
	}
	return table.Close()
}
