package broker

import (
	"cmp"
	"context"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// subscriptionOf returns the name of the durable subscription for a version, which can be nil. By default each topic has its
// own, because a second one that shared it would acknowledge what the first has not stored.
func subscriptionOf(job *source.Job, m *manifest.Manifest) string {
	if given := job.Value(subscriptionOption); given != "" || m == nil {
		return cmp.Or(given, "ledgerfold")
	}
	if known := cursorIn(m, func(s manifest.Merged) bool { return s.Name == sourceName(job) }); known != nil {
		return known.Subscription
	}
	return "ledgerfold-" + strings.ToLower(string(m.Topic))
}

func (p *partition) hold(ctx context.Context) (err error) {
	if p.holder == nil {
		p.holder, err = p.client.Subscribe(ctx, wire.Subscription{Topic: p.name, Name: p.subscription, IsDurable: true})
	}
	return err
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

// acknowledge lets Pulsar trim what a stored cursor no longer needs.
func (p *partition) acknowledge(ctx context.Context, stored manifest.PulsarPartition) error {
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
		other := &partition{client: each.client, name: each.name, subscription: name, mayBeAbsent: each.mayBeAbsent, cursor: manifest.NewPulsarPartition()}
		err := other.unsubscribe(ctx)
		other.detach()
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *partition) unsubscribe(ctx context.Context) error {
	err := p.retry(ctx, func() error {
		if err := p.hold(ctx); err != nil {
			return err
		}
		return p.holder.Unsubscribe(ctx)
	})
	if p.isAbsent(err) {
		return nil
	}
	return err
}
