package erase

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
)

// place is something beside the segments of a topic that can have its data.
type place interface {
	// name is the place as a Held.
	name() Held

	// look returns what has one of the keys, or may have it. It changes nothing. What clear cannot remove
	// has a Command.
	look(context.Context) ([]Held, error)

	// clear removes what look has found, as far as it can.
	clear(context.Context) error

	// report adds to r what was removed, or would be.
	report(r *Result)
}

// placesOf lists all places that can have data of f's topic. It is the one list for Keys, Finish and Check.
//
//	place                           found by
//	tables in the store             their folders
//	tables elsewhere                the record that publish makes
//	topics of dead letters, rejects the record that their writer makes, their names, or their messages
//	files of rejects                the record that ingest makes
//	the rejects of backfills        the folders of their plans
//	the history, with its places    its name
func placesOf(ctx context.Context, f *finder, s Settings) ([]place, error) {
	recorded, err := f.topic.Places(ctx)
	if err != nil {
		return nil, err
	}
	s.Survey = cmp.Or(s.Survey, new(Survey))
	sides, err := s.Survey.sidesOf(ctx, f.topic, recorded)
	if err != nil {
		return nil, err
	}
	all, judge := tablesOf(f, f, recorded, s), &judge{finder: f, mentions: s.Mentions}
	for _, p := range sides {
		all = append(all, &sideTopic{side: p, judge: judge, settings: s})
	}
	for _, p := range recorded {
		if p.Kind == manifest.PlaceRejectFile {
			all = append(all, &rejectFile{Place: p, judge: judge})
		}
	}
	all = append(all, &backfillRejects{judge: judge})
	s.Check = nil // it is for the messages of the topic itself
	isListed := slices.ContainsFunc(names.Histories(f.topic.Name()), func(name string) bool { return slices.Contains(s.Survey.names, name) })
	return append(all, &history{origin: f, settings: s, isListed: isListed}), nil
}

// lookAt looks at places. One that fails may have the keys, and does not hold up the others.
func lookAt(ctx context.Context, places []place) (all []Held) {
	for _, p := range places {
		held, err := p.look(ctx)
		if err != nil {
			h := p.name().because("%s: %v", unsearchable, err)
			h.isUnsearchable = true
			held = append(held, h)
		}
		all = append(all, held...)
	}
	return all
}

// clearAll clears places that were looked at, and returns what they have afterwards.
func clearAll(ctx context.Context, places []place) (all []Held) {
	for _, p := range places {
		err := p.clear(ctx)
		held := lookAt(ctx, []place{p})
		if err != nil {
			held = slices.DeleteFunc(held, func(h Held) bool { return h.Command == "" })
			failure := p.name().because("%v", err)
			if t, isTable := p.(*table); isTable && errors.Is(err, publish.ErrOtherHistory) {
				failure.Reason += "; save the rows that only the table has, because a rebuild replaces them"
				failure.Command = t.command() + " --rebuild"
			}
			held = append(held, failure)
		}
		all = append(all, held...)
	}
	return all
}

// isElsewhere reports whether a place is a path of another machine.
func isElsewhere(p manifest.Place) bool {
	host, _ := os.Hostname()
	return p.Host != "" && p.Host != host
}

// command returns a command line for a topic.
func command(words string, t *manifest.Topic, flags string) string {
	return strings.TrimSpace(words + " " + shell.Quote(t.Name()) + " " + flags)
}

// orForget is the end of the reason for a place that may not exist any more.
func orForget(t *manifest.Topic, p manifest.Place) string {
	return "if it was deleted, run " + command("compact erase", t, "--forget "+shell.Quote(p.Address))
}
