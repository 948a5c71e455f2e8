package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Holds removes the replication slots and subscriptions that the syncs of a store have used.
//
// A name does not identify a slot: the address may lead to another server by now, and another store may have made a slot of the same
// name. Dropping that one would lose its unread changes. So each removal is approved after a look at the server.
type Holds struct {
	Store    objstore.Store
	Location string // see jobs.Runner.Location
	Now      time.Time

	// Addresses has the addresses of a sync file with their passwords, by the form in which holds store them. It may be nil.
	Addresses map[string]string

	File      string   // the sync file that the user has named, or ""
	FileFlags []string // see ParseOptions

	// IfAbandoned lets Unsubscribe remove only what the store lists as abandoned, and no sync file names. Advice may be followed long
	// after it was printed.
	IfAbandoned bool
}

// Unsubscribe removes what a user has named, and takes it off the list of problems. name is that which the options give it, or "".
// One that the store lists and its server lacks is only forgotten.
func (hs Holds) Unsubscribe(ctx context.Context, topic, name string, o source.Options) (removed []string, _ error) {
	reports, _ := lag.Read(ctx, hs.Store) // a damaged store must not keep a slot
	known := reports.Holds()
	var ended []lag.Hold
	isReached := false
	approve := func(found source.Slot) error {
		isReached = true
		h, isKnown := known[found.ID]
		if isKnown {
			ended = append(ended, h)
		}
		meant := hs.abandoned(ctx, reports, found.Name)
		if len(meant) == 0 {
			return hs.approveUnlisted(found.Name)
		}
		at := slices.IndexFunc(meant, func(m lag.Hold) bool { return m.ID == h.ID })
		if at < 0 {
			return source.Usagef("the replication slot %s that this store has left is on another server than the one at this address", found.Name).
				WithHint("nothing was removed. Give the address of that server, or add --leave if it is gone")
		}
		return hs.approveAbandoned(ctx, reports, meant[at], found, topic)
	}
	if _, looksAtServer := drivers.For(&o).(source.Unsubscriber); !looksAtServer {
		if err := hs.approveSubscription(ctx, reports, topic, name); err != nil {
			return nil, err
		}
	}
	removed, err := drivers.Unsubscribe(ctx, topic, o, source.Env{Store: hs.Store}, approve)
	isGone := errors.Is(err, source.ErrMissing)
	if err != nil && !isGone {
		if !isReached && exit.Of(err).Class == exit.Usage && len(hs.abandoned(ctx, reports, name)) > 0 {
			err = source.Usagef("%w", err).WithHint("nothing was removed. If the database is gone, so are its slots: add --leave to the command")
		}
		return removed, err
	}
	for _, name := range append([]string{name}, removed...) {
		ended = append(ended, slices.DeleteFunc(known.Named(name), func(h lag.Hold) bool { return !isSubscriptionOf(h, topic) })...)
	}
	releaseErr := lag.Release(ctx, hs.Store, ended...)
	switch {
	case isGone && len(ended) > 0:
		return []string{}, releaseErr
	case errors.Is(releaseErr, objstore.ErrDenied): // removing it has never needed to write the store
		return removed, err
	}
	return removed, cmp.Or(err, releaseErr)
}

// approveSubscription has the checks that need no look at the server. Pulsar does not tell who has read a subscription.
func (hs Holds) approveSubscription(ctx context.Context, reports lag.Reports, topic, name string) error {
	meant := slices.DeleteFunc(hs.abandoned(ctx, reports, name), func(h lag.Hold) bool { return !isSubscriptionOf(h, topic) })
	if len(meant) == 0 {
		return hs.approveUnlisted(cmp.Or(name, "the subscription"))
	}
	for _, h := range meant {
		if err := hs.approveAbandoned(ctx, reports, h, source.Slot{}, topic); err != nil {
			return err
		}
	}
	return nil
}

// approveUnlisted decides about a hold that the store does not list as abandoned. A user may have stopped its sync a moment ago.
func (hs Holds) approveUnlisted(name string) error {
	if !hs.IfAbandoned {
		return nil
	}
	return source.Usagef("this store does not list %s as abandoned, so an import may read it again", name).
		WithHint("nothing was removed. If you are sure that nothing reads it, run the command without --if-abandoned")
}

// approveAbandoned refuses to remove a listed hold that something else may need. topic is the one that the user has named.
func (hs Holds) approveAbandoned(ctx context.Context, reports lag.Reports, h lag.Hold, found source.Slot, topic string) error {
	const hint = "nothing was removed. Add --leave to stop listing it. " +
		"If you are sure that nothing reads it, run the command again after that, without --if-abandoned"
	if reason := hs.whyForeign(h, found); reason != "" {
		return source.Usagef("%s is not this store's to remove, because %s", h.Name, reason).WithHint(hint)
	}
	if hs.IfAbandoned {
		if claim := hs.claimOfFiles(ctx, reports, h, func(*spec) bool { return true }); claim != "" {
			return source.Usagef("%s is not abandoned, because %s", h.Name, claim).
				WithHint("nothing was removed. If no sync is meant to read it, take its source out of that file, or run the command without --if-abandoned")
		}
	}
	other, err := hs.readerByHand(ctx, reports, h, topic)
	if other != "" {
		return source.Usagef("%s has the position of the topic %q, which no sync fills, so another import may need it", h.Name, other).WithHint(hint)
	}
	return err
}

// whyForeign returns why something else may need a hold that no sync of this store reads, or "". found is what its server has of it.
func (hs Holds) whyForeign(h lag.Hold, found source.Slot) string {
	switch {
	case h.Store != hs.Location:
		return "it was last read by the store " + h.Store
	case found.HasOtherReader:
		return "something else has read it since this store has"
	}
	return ""
}

// readerByHand returns a topic that has its position in a hold although no sync has brought it there, or "". The reports lack such an
// import if it ran before the first sync, or in another program, so the topics are read, too. The topic that the user has named does not
// count, unless the advice has named it.
func (hs Holds) readerByHand(ctx context.Context, reports lag.Reports, h lag.Hold, named string) (string, error) {
	topics, err := hs.topics(ctx)
	if err != nil {
		return "", err
	}
	for _, topic := range reports.ReadersByHand(h, topics) {
		if topic != named || hs.IfAbandoned {
			return topic, nil
		}
	}
	known := reports.Holds()
	all, err := listMarks(ctx, hs.Store, marksFolder)
	if err != nil {
		return "", err
	}
	synced := make(map[string]uint64) // the last version that a sync has seen, by the escaped name
	for folder, m := range all {
		synced[path.Base(folder)] = max(synced[path.Base(folder)], m.version)
	}
	job := source.NewJob(source.Options{}, source.Env{Store: hs.Store})
	for _, topic := range topics {
		if topic == named {
			continue
		}
		version, wasSynced := synced[manifest.EscapeName(topic)]
		m, err := job.LatestOf(ctx, topic)
		switch {
		case err != nil && wasSynced: // a damaged topic must not keep the slot that its sync has left
		case err != nil:
			return "", fmt.Errorf("find out whether topic %q needs %s: %w", topic, h.Name, err)
		case m == nil || known[lag.HoldIn(m).ID].ID != h.ID:
		case !wasSynced || hs.mayHaveReadSince(ctx, m, manifest.Version(version)):
			return topic, nil
		}
	}
	return "", nil
}

// mayHaveReadSince reports whether a topic has moved on in its source after a version. It does so, too, if that version cannot be read.
func (hs Holds) mayHaveReadSince(ctx context.Context, m *manifest.Manifest, version manifest.Version) bool {
	t, err := source.Env{Store: hs.Store}.OpenTopic(ctx, m.Name, false)
	if err != nil {
		return true
	}
	then, err := t.At(ctx, version)
	if err != nil {
		return true
	}
	if is, was := m.Database(), then.Database(); is != nil && was != nil {
		return is.Position != was.Position
	}
	return m.Last != then.Last
}

// isSubscriptionOf reports whether a hold is a subscription of a topic, or of the topic for one of its partitions.
func isSubscriptionOf(h lag.Hold, topic string) bool {
	partition, hasPrefix := strings.CutPrefix(h.Topic, topic)
	return h.Topic != "" && hasPrefix && (partition == "" || strings.HasPrefix(partition, "-partition-"))
}

// abandoned returns the holds of a name that no sync reads.
func (hs Holds) abandoned(ctx context.Context, reports lag.Reports, name string) []lag.Hold {
	if len(reports.Holds().Named(name)) == 0 {
		return nil
	}
	topics, err := hs.topics(ctx)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(reports.Left(topics, hs.Now), func(h lag.Hold) bool { return h.Name != name })
}

func (hs Holds) topics(ctx context.Context) (topics []string, _ error) {
	for topic, err := range manifest.Names(ctx, hs.Store) {
		if err != nil {
			return nil, err
		}
		topics = append(topics, topic)
	}
	return topics, nil
}

// Forget takes a hold off the list of problems, and leaves it on its server. Of several with the name, it prefers those that no sync
// reads, and then those at the address from.
func (hs Holds) Forget(ctx context.Context, name, from string) error {
	reports, err := lag.Read(ctx, hs.Store)
	if err != nil {
		return err
	}
	meant := hs.abandoned(ctx, reports, name)
	if len(meant) == 0 {
		meant = reports.Holds().Named(name)
	}
	if len(meant) == 0 {
		return source.Missing(fmt.Errorf("no sync of this store has used %q", name))
	}
	if atAddress := slices.DeleteFunc(slices.Clone(meant), func(h lag.Hold) bool { return os.ExpandEnv(h.From) != from }); len(atAddress) > 0 {
		meant = atAddress
	}
	return lag.Release(ctx, hs.Store, meant...)
}

// Claim returns why a sync file still needs a hold after some topics were deleted, or "". A source without a topic has no position to
// lose, and is usually the one that the user is retiring.
func (hs Holds) Claim(ctx context.Context, reports lag.Reports, h lag.Hold) (string, error) {
	topics, err := hs.topics(ctx)
	if err != nil {
		return "", err
	}
	return hs.claimOfFiles(ctx, reports, h, func(s *spec) bool { return s.fillsOneOf(topics) }), nil
}

// Retire removes a hold that no topic needs any more, if it is certainly this store's. Otherwise it returns why the hold stays.
// isRemoved is false if it was gone already.
func (hs Holds) Retire(ctx context.Context, h lag.Hold) (isRemoved bool, stays string, _ error) {
	if stays = hs.whyForeign(h, source.Slot{}); stays != "" { // the server need not be asked
		return false, stays, nil
	}
	o := source.Options{From: cmp.Or(hs.Addresses[h.From], os.ExpandEnv(h.From))}
	if err := drivers.Set(&o, holdOption(h), h.Name); err != nil {
		return false, "", err
	}
	drivers.Complete(&o, "", os.Getenv)
	isAtItsServer := false
	approve := func(found source.Slot) error {
		isAtItsServer = found.ID == h.ID
		stays = "its address leads to another server now"
		if isAtItsServer {
			stays = hs.whyForeign(h, found)
		}
		if stays == "" {
			return nil
		}
		return errors.New(stays)
	}
	_, err := drivers.Unsubscribe(ctx, h.Topic, o, source.Env{Store: hs.Store}, approve)
	isGone := isAtItsServer && errors.Is(err, source.ErrMissing)
	switch {
	case stays != "":
		return false, stays, nil
	case err != nil && !isGone:
		return false, "", err
	}
	return !isGone, "", lag.Release(ctx, hs.Store, h)
}

// ReadByHand keeps the hold of a topic off the list of problems, because an import outside of any sync has just read it.
func (hs Holds) ReadByHand(ctx context.Context, m *manifest.Manifest) error {
	id := lag.HoldIn(m).ID
	if id == "" && m.Database() == nil {
		return nil
	}
	return lag.ReadByHand(ctx, hs.Store, m.Name, id)
}
