// Package history fills the history of a topic: a second topic that has a row for each change of the first one, its origin.
//
// The history follows the horizon of the origin, so both tables show the same moment. Each commit stores the cursor
// together with the rows that it covers. A fill can therefore be killed, repeated, and run by several processes at once.
//
// An erasure must not be undone by a fill that has read the key just before. The two work in opposite orders:
//
//	fill                          erasure
//	reads the history's version   commits in the origin
//	reads the origin              commits in the history, even if the key is not there yet
//	commits in the history
//
// If the fill has read the key, it either commits before the erasure reaches the history, or it conflicts.
//
// history.go switches a history on, fill.go commits, log.go reads the origin, rows.go turns messages into rows, originals.go
// copies them, and previous.go finds the last row of a key.
package history

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// ErrRefused says that a history cannot be kept until the user does what the error names.
var ErrRefused = exit.New(exit.Usage, "the history cannot be kept", "")

// Start creates the history of a topic unless it exists, and makes trims wait for it.
func Start(ctx context.Context, origin *manifest.Topic) error {
	return StartAs(ctx, origin, origin.Name()+manifest.HistorySuffix)
}

// StartAs is Start with one of names.Histories.
func StartAs(ctx context.Context, origin *manifest.Topic, name string) error {
	m, err := origin.Latest(ctx)
	if err != nil {
		return err
	}
	if err := m.Settings.CheckHistory(); err != nil {
		return err
	}
	err = origin.CreateHistoryAs(ctx, name, settingsFor(m.Settings, manifest.Forever))
	if errors.Is(err, manifest.ErrTopicExists) {
		_, _, err = openAs(ctx, origin, name)
	}
	if err != nil || m.History.State == manifest.HistoryOn {
		return err
	}
	_, err = origin.Commit(ctx, manifest.Change{Base: m, Edit: manifest.SetHistory{State: manifest.HistoryOn, Name: name}})
	return err
}

// open returns the history of a topic, and its latest version.
func open(ctx context.Context, origin *manifest.Topic) (*manifest.Topic, *manifest.Manifest, error) {
	m, err := origin.Recent(ctx)
	if err != nil {
		return nil, nil, err
	}
	return openAs(ctx, origin, m.HistoryName())
}

func openAs(ctx context.Context, origin *manifest.Topic, name string) (*manifest.Topic, *manifest.Manifest, error) {
	t, err := origin.Sibling(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	m, err := t.Latest(ctx)
	if err != nil {
		return nil, nil, err
	}
	return t, m, CheckOwner(m, origin.ID())
}

// CheckOwner returns an ErrRefused unless m is a version of the history of a topic. origin is empty if that topic does not
// exist yet.
func CheckOwner(m *manifest.Manifest, origin manifest.TopicID) error {
	switch {
	case !m.IsHistory():
		return NameTaken(m.Name)
	case m.Origin.Topic != origin:
		return mustStartAgain(m.Name, "it belongs to a deleted topic of the same name")
	}
	return nil
}

// NameTaken returns the ErrRefused for a history whose name another topic has.
func NameTaken(name string) error {
	return fmt.Errorf("%w: another topic has its name %q; name one of the two differently with topic, or set history: false", ErrRefused, name)
}

func mustStartAgain(name, reason string) error {
	return fmt.Errorf("%w in %q: %s; to start a new one, save the rows that you need and run %w; or set history: false",
		ErrRefused, name, reason, commandline.Run("compact delete TOPIC", name))
}

// settingsFor returns the settings of a history: those of its origin, except for all that drop or delay rows.
func settingsFor(s manifest.Settings, valueRetention manifest.Duration) manifest.Settings {
	s.Fold = manifest.FoldAll
	s.EventTimeOrder = false
	s.DropKeyless = false
	s.MinLag = 0
	s.ValueRetention = valueRetention
	return s
}
