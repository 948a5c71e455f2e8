package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ErrUpgrade says that a topic has the layout of release 0.1.0. It opens after Upgrade.
var ErrUpgrade = exit.RootCause(exit.Failed, "written by release 0.1.0, and opens after `compact upgrade`",
	"nothing was changed, and no data is lost. Replace all programs of 0.1.0, then run `compact upgrade --all`; see docs/reference/upgrading.md")

// firstLayout is the feature of upgraded topics: see firstlayout.go.
var firstLayout = feature{"first_layout", byReaders, func(m *Manifest) bool { return m.Upgraded }}

// formatObject is the object of the first layout that has the digest secret.
const formatObject = "format"

// UpgradeState is what an upgrade has come to.
type UpgradeState string

// The states of an upgrade.
const (
	StateUpgraded     UpgradeState = "upgraded"
	StateWouldUpgrade UpgradeState = "would_upgrade" // of a dry run
	StateUpToDate     UpgradeState = "nothing_to_do"
)

// UpgradeResult is what an upgrade has done.
type UpgradeResult struct {
	Topic   string       `json:"topic"`
	State   UpgradeState `json:"state"`
	Version Version      `json:"version,string"` // the latest one
}

// Upgrade makes a topic of release 0.1.0 one that Open opens. From then on that release and 0.2.0
// refuse it as newer. It reads no messages, and changes and deletes no object. It creates two things:
//
//  1. A version with the content of the last one. It is a commit like any other, so a program of
//     0.1.0 that is still running commits before it, or not at all.
//  2. An object that gives the name to the same topic again, with the digest secret.
//
// So it can be stopped anywhere, be called again, and run twice at once. With dryRun it makes the
// version and writes nothing. Its errors are those of Open and Commit. A topic that 0.1.0 had begun
// to delete is removed, and is ErrTopicNotFound.
func Upgrade(ctx context.Context, s objstore.Store, name string, env Env, dryRun bool) (UpgradeResult, error) {
	result := UpgradeResult{Topic: name, State: StateUpToDate}
	env = env.withDefaults()
	slot, found, err := findTopic(ctx, s, name, env)
	isFirst := errors.Is(err, ErrUpgrade)
	if isFirst {
		found.set(firstLayout, true)
		found.Secret, err = firstSecret(ctx, s, found.Topic)
	}
	if err != nil {
		return result, err
	}
	t := topicOf(s, env, slot, found)
	m, err := t.latest(ctx)
	switch {
	case err != nil:
	case m.Deleted && isFirst && !dryRun:
		err = cmp.Or(t.remove(ctx), errNoTopic(name))
	case m.Deleted:
		err = errNoTopic(name)
	case isFirst && dryRun:
		result.State = StateWouldUpgrade
		if m.required.format() == plainFormat {
			_, err = apply(ctx, m, Change{Commit: t.NewCommitID(), Job: t.NewJobID(m), Edit: upgrade{}})
		}
	case isFirst:
		result.State = StateUpgraded
		m, err = t.upgrade(ctx, m, found)
	}
	if err != nil {
		return UpgradeResult{Topic: name}, err
	}
	result.Version = m.Version
	return result, nil
}

// upgrade creates what an earlier try has not. base is the latest version.
func (t *Topic) upgrade(ctx context.Context, base *Manifest, name wireName) (*Manifest, error) {
	m, err := t.Commit(ctx, Change{Base: base, Edit: upgrade{}})
	if err != nil && (m == nil || !errors.Is(err, ErrConflict)) {
		return nil, err
	}
	if m.Last.IsNone() {
		_ = t.putNotice(ctx, 0) // as Create does
	}
	body, err := sealWith(name, name.required, nil)
	if err != nil {
		return nil, err
	}
	// The odd number between is left out: it would free the name.
	isSame, err := t.createSame(ctx, nameChain(t.store, t.name, t.env).key(t.slot+2), body)
	if err == nil && !isSame {
		err = fmt.Errorf("upgrade topic %q: %w", t.name, ErrTopicExists)
	}
	return m, err
}

// firstSecret reads the digest secret of a topic of the first layout.
func firstSecret(ctx context.Context, s objstore.Store, id TopicID) ([]byte, error) {
	var format wireName
	key := string(id) + "/" + formatObject
	isThere, err := loadSealed(ctx, s, key, &format)
	if err == nil && !isThere {
		err = fmt.Errorf("%s: %w", key, ErrMissing)
	} else if err == nil && len(format.Secret) != segments.SecretBytes {
		err = fmt.Errorf("%s: %w: a digest secret of %d bytes", key, segments.ErrCorrupt, len(format.Secret))
	}
	return format.Secret, err
}

// lacksSecret reports whether the object that gives a name to a topic is too short to have a digest
// secret. So a listing shows the topics that are not upgraded, which have no notices.
func lacksSecret(name string, l link) bool {
	shortest, _ := seal(wireName{named: named{name}, Secret: make([]byte, segments.SecretBytes)})
	return l.Bytes < int64(len(shortest))
}

// upgrade is the edit that stores a converted version. It conflicts with another upgrade.
type upgrade struct{}

func (upgrade) kind() string { return "upgrade" }

func (upgrade) apply(ctx context.Context, m *Manifest) error {
	if m.required.format() != plainFormat {
		return conflict("it is upgraded already")
	}
	m.firstParts = nil
	for _, s := range m.lists.Originals.Items { // else the next run would write all small ones again
		if !s.Range.Through.After(m.Horizon) {
			m.RolledUp = s.Range.Through
		}
	}
	l := &m.lists
	return cmp.Or(storeList(ctx, m, &l.Originals, "originals"), storeList(ctx, m, &l.Compacted, "compacted"),
		storeList(ctx, m, &l.Ledgers, "ledgers"), storeList(ctx, m, &l.Producers, "producers"), storeList(ctx, m, &l.Sources, "sources"),
		storeList(ctx, m, &l.Transactions, "transactions"), storeList(ctx, m, &l.Aborts, "aborts"))
}

// storeList moves the items of a list that are too many for a manifest into nodes.
func storeList[T item](ctx context.Context, m *Manifest, l *list[T], name string) error {
	return changeList(ctx, m, l, name, change[T]{key{}, endKey, l.Items})
}
