package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// All that a durable subscription has not acknowledged is backlog, and a backlog quota can block the topic's producers. A new
// subscription at the earliest entry would make a backlog of all that Pulsar retains. And it could not safely be taken back after a
// failure: a broker does not tell whether a request has created the subscription, and another import may rely on it by then.
//
// So the first import reads without the subscription, and creates it after its first commit. An import that stores nothing
// leaves nothing, even if it is killed. The subscription begins at the earliest entry and is acknowledged to the cursor, so what
// is still unread becomes a backlog: that can be worked off, and trimmed messages cannot.
//
// Until then Pulsar may trim the cursor's ledger, and the new subscription does not show it. On a topic that is trimmed to
// nothing, it begins in the ledger of the last entry although that is gone, and the broker accepts acknowledgements there:
//
//	read a b    c is written    ledger 7 is trimmed    commit 7:1    subscribe at 7:-1    acknowledge 7:1
//
// Later imports take a subscription at the cursor for proof that nothing is lost; see loss.go. So a new subscription is
// acknowledged only once it is proven to keep all that follows the cursor, or once the topic has stored the doubt.

// subscriptionOf returns the name of the durable subscription for a version, which can be nil. By default each topic has its
// own, because a second one that shared it would acknowledge what the first has not stored.
func subscriptionOf(job *source.Job, m *manifest.Manifest) string {
	if given := job.Value(subscriptionOption); given != "" || m == nil {
		return cmp.Or(given, "ledgerfold")
	}
	if known := cursorIn(m, func(s manifest.Merged) bool { return s.Name == sourceName(job) }); known != nil {
		return known.Subscription
	}
	return defaultSubscription(m)
}

func defaultSubscription(m *manifest.Manifest) string {
	return "ledgerfold-" + strings.ToLower(string(m.Topic))
}

// isSubscribed reports whether the import uses the durable subscription.
func (p *partition) isSubscribed() bool { return !p.isDryRun && !p.awaitsCommit }

// retains reports whether the subscription, when it was last seen, kept Pulsar from trimming the entries after a position.
func (p *partition) retains(after segments.Position) bool {
	return p.isSubscribed() && !p.isUnproven && !p.acknowledged.After(after)
}

// hold attaches to the durable subscription, and creates it if it is missing.
func (p *partition) hold(ctx context.Context) (err error) {
	if p.holder == nil {
		p.holder, err = p.client.Subscribe(ctx, wire.Subscription{Topic: p.name, Name: p.subscription, IsDurable: true})
	}
	return p.explainRefusal(err)
}

// checkSubscription returns the error that hold would, as far as that can be known without creating the subscription.
func (p *partition) checkSubscription(ctx context.Context) error {
	err := p.retry(ctx, func() error { return p.client.CheckDurable(ctx, p.name, p.subscription) })
	if p.isAbsent(err) {
		return nil
	}
	return p.explainRefusal(err)
}

// explainRefusal says what to do if a broker refuses the durable subscription.
func (p *partition) explainRefusal(err error) error {
	switch {
	case errors.Is(err, wire.ErrNoSubscription):
		return source.Usagef("%w", err).WithHint("have an administrator run `pulsar-admin topics create-subscription %s -s %s`, and set {pulsar-subscription %s}",
			shell.Quote(partitionSuffix().ReplaceAllString(p.name, "")), shell.Quote(p.subscription), shell.Quote(p.subscription))
	case errors.Is(err, wire.ErrBusy): // imports never exclude each other
		return source.Usagef("%v", err).WithHint("another application consumes from it; give Ledgerfold its own with {pulsar-subscription NAME}")
	}
	return err
}

// subscribeAfterCommit ends the time in which the first import reads without the durable subscription.
func (p *partition) subscribeAfterCommit(ctx context.Context) error {
	return p.retry(ctx, func() error {
		if err := p.hold(ctx); err != nil {
			return err
		}
		_, acknowledged, err := p.holder.Last(ctx)
		if err == nil {
			p.acknowledged, p.awaitsCommit, p.isUnproven = acknowledged, false, true
		}
		return err
	})
}

// hasAllAfter reports whether Pulsar certainly has all the messages that were written after an entry.
func (p *partition) hasAllAfter(ctx context.Context, passed segments.Position) (hasAll bool, _ error) {
	err := p.retry(ctx, func() error {
		_, written, err := p.ask(ctx, wire.Subscription{IsAtEnd: true})
		if err != nil {
			return err
		}
		isCaughtUp := written == p.writtenAtStart && !p.end.After(passed) // only hidden entries can follow
		if !written.After(passed) || isCaughtUp {
			hasAll = true
			return nil
		}
		if hasAll, err = p.keepsLedger(ctx, passed.Ledger, written); hasAll || err != nil {
			return err
		}
		first, err := p.probe(ctx, wire.Subscription{From: segments.None})
		hasAll = !first.At.IsNone() && first.At.Ledger <= passed.Ledger
		return err
	})
	return hasAll && err == nil, err
}

// needless returns the entry through which Pulsar need not keep anything for a cursor, or None.
func needless(c manifest.PulsarPartition) segments.Position {
	switch {
	case c.IsCompacted || c.Next.IsNone():
		return segments.None
	case !c.Unfinished.IsNone():
		return before(c.Unfinished)
	}
	return before(c.Next)
}

// acknowledge lets Pulsar trim what a stored cursor no longer needs. hasStoredDoubts says that all doubts so far are committed.
func (p *partition) acknowledge(ctx context.Context, stored manifest.PulsarPartition, hasStoredDoubts bool) error {
	if p.awaitsCommit && !p.cursor.Next.IsNone() {
		if err := p.subscribeAfterCommit(ctx); err != nil {
			return err
		}
	}
	switch {
	case stored.Next.IsNone():
		return nil
	case p.hasGap && !hasStoredDoubts:
		return nil // if this import dies, the next one must find the gap again
	case p.isUnproven && !p.hasGap:
		if hasAll, err := p.hasAllAfter(ctx, before(stored.Next)); !hasAll {
			return err
		}
	}
	p.isUnproven, p.hasGap = false, false
	through := needless(stored)
	if !through.After(p.acknowledged) {
		return nil
	}
	return p.retry(ctx, func() error {
		err := p.hold(ctx)
		if err == nil {
			err = p.holder.Acknowledge(ctx, through)
		}
		if err == nil {
			p.acknowledged = through
		}
		return err
	})
}

// Unsubscribe implements source.Subscriber. Pulsar does not tell whether a subscription has existed, so the name must be
// the one that the topic has stored, if it has any.
func (t *topic) Unsubscribe(ctx context.Context, job *source.Job, m *manifest.Manifest) (name string, _ error) {
	name = job.Value(subscriptionOption)
	switch {
	case m == nil && name == "":
		return "", source.Usagef("the topic does not exist, so {pulsar-subscription} must name its subscription").
			WithHint("`pulsar-admin topics subscriptions %s` lists them", t.name)
	case m == nil || !m.ReadsPulsar(): // the first import may have been killed
		name = subscriptionOf(job, m)
	default:
		known := cursorIn(m, func(s manifest.Merged) bool {
			return s.Topic == t.name && cmp.Or(name, s.Pulsar.Subscription) == s.Pulsar.Subscription
		})
		if known == nil {
			return "", source.Usagef("topic %q has no such subscription at %s, but %s", m.Name, t.name, strings.Join(m.Subscriptions(), ", "))
		}
		name = known.Subscription
	}
	p, err := t.load(ctx, job, nil)
	if err != nil {
		return "", explain(err)
	}
	return name, explain(p.unsubscribe(ctx, name))
}

// unsubscribe removes a subscription from all partitions.
func (p *progress) unsubscribe(ctx context.Context, name string) error {
	for _, each := range p.partitions {
		if err := each.visit(ctx, wire.Subscription{Name: name, IsAtEnd: true}, func(c *wire.Consumer) error { return c.Unsubscribe(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

// visit calls use with a consumer of a durable subscription, unless that neither exists nor can be created.
func (p *partition) visit(ctx context.Context, s wire.Subscription, use func(*wire.Consumer) error) error {
	s.Topic, s.IsDurable = p.name, true
	err := p.client.Retry(ctx, func() error {
		c, err := p.client.Subscribe(ctx, s)
		if err != nil {
			return err
		}
		defer c.Close()
		return use(c)
	})
	if p.isAbsent(err) || errors.Is(err, wire.ErrNoSubscription) {
		return nil
	}
	return err
}

// retire deals with the subscription that the topic has used before the options named another one. Left alone it would keep
// all messages for ever, but a removal cannot be undone. So it is removed only if it has the name that Ledgerfold gives to this
// topic alone, and nothing needs it. Otherwise the user is told how to remove it.
func (m *merger) retire(ctx context.Context, earlier string) error {
	version := m.run.Version()
	isShared := cursorIn(version, func(s manifest.Merged) bool {
		return s.Name != m.stored.Name && s.Topic == m.name && s.Pulsar.Subscription == earlier
	}) != nil
	if isShared {
		return nil
	}
	leave := func(why string) error {
		m.to.Warn(fmt.Sprintf("the earlier subscription is left in Pulsar, because %s. Its backlog can block producers; unless something else uses it, run "+
			"`pulsar-admin topics unsubscribe %s -s %s`", why, shell.Quote(m.name), shell.Quote(earlier)))
		return nil
	}
	if earlier != defaultSubscription(version) {
		return leave("Ledgerfold may not have created it")
	}
	for _, p := range m.partitions {
		if p.cursor.Next.IsNone() {
			continue
		}
		read := before(p.cursor.Next)
		if !p.retains(read) && p.end.After(read) {
			m.state.Subscription = earlier // only that one keeps the unread entries, so the next import decides
			return nil
		}
		acknowledged := segments.None
		err := p.visit(ctx, wire.Subscription{Name: earlier}, func(c *wire.Consumer) (err error) {
			_, acknowledged, err = c.Last(ctx)
			return err
		})
		if err != nil {
			return err
		}
		if isAhead(acknowledged, read) {
			return leave("it is ahead of the topic, as if a copy of the store used it")
		}
	}
	return m.unsubscribe(ctx, earlier)
}

// isAhead reports whether a subscription has acknowledged an entry after a position. The beginning of a ledger proves nothing,
// because Pulsar also moves a subscription there when it closes the ledger before.
func isAhead(acknowledged, of segments.Position) bool {
	return acknowledged.Entry >= 0 && acknowledged.After(of)
}
