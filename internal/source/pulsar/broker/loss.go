package broker

import (
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A reader whose start has been trimmed gets no error: it begins at the first entry that is left. Ids have gaps anyway, so
// they do not show a loss. Pulsar trims whole ledgers from the front, and only behind all durable subscriptions. Expiry and
// backlog quotas move a subscription forward. So nothing is lost if one of these holds:
//
//   - The reader gets an entry of the cursor's ledger, or of an earlier one.
//   - That ledger still exists, although the reader gets nothing of it.
//   - The durable subscription is at the entry where the last import has left it. A new one proves nothing; see subscription.go.
//     Nor does one at the beginning of a ledger, because it may be new: an import can die between its commit and its subscription.
//   - No entry was written after the cursor.
//
// Otherwise a subscription at a later entry shows that Pulsar has expired unread messages. One at the beginning of a later
// ledger shows nothing, because Pulsar also moves it there when a ledger is closed. That is a doubt.

// checkEnd compares the end with the cursor, if there is no entry to read.
func (p *partition) checkEnd(ctx context.Context) error {
	switch {
	case p.end.IsNone():
		return p.judgeGap(ctx, segments.None)
	case p.cursor.Checksum != 0 && p.end.Before(p.cursor.Last.EntryPosition()):
		return errReplaced(p.name, fmt.Sprintf("it ends at %s, and was read through %s", p.end, p.cursor.Last))
	}
	return nil
}

// checkContinuity looks at each original that the reader gets. If it reports false, the reader was closed to start again.
func (p *partition) checkContinuity(ctx context.Context, e entry) (isNext bool, _ error) {
	c := &p.cursor
	isOther := e.At == c.Last.EntryPosition() && c.Checksum != 0 && e.Checksum != c.Checksum
	switch {
	case isOther:
		return false, errReplaced(p.name, fmt.Sprintf("its entry %s is not the one that the topic has", e.At))
	case e.At.Ledger <= c.Next.Ledger:
	case !p.isContinuous:
		if err := p.judgeGap(ctx, e.At); err != nil {
			return false, err
		}
	case e.At.Ledger != p.checkedLedger:
		// A trim also moves a reader that is under way, if the durable subscription is ahead of it or does not exist yet.
		if _, err := p.look(ctx); err != nil {
			return false, err
		}
		p.checkedLedger = e.At.Ledger
		if !p.retains(before(c.Next)) {
			p.closeReader()
			return false, nil
		}
	}
	p.isContinuous = true
	return true, nil
}

// judgeGap is called if Pulsar has no message in the cursor's ledger. first is the one that it has next, or None.
func (p *partition) judgeGap(ctx context.Context, first segments.Position) error {
	if _, err := p.look(ctx); err != nil {
		return err
	}
	held, passed := p.acknowledged, before(p.cursor.Next)
	isAtCursor := !held.Before(needless(p.cursor)) && !held.After(passed)
	mayBeNew := p.isUnproven || (p.isSubscribed() && held.Entry < 0)
	if isAtCursor && !mayBeNew {
		return nil
	}
	_, written, err := p.ask(ctx, wire.Subscription{IsAtEnd: true})
	if err != nil {
		return err
	}
	next := first
	if first.IsNone() {
		next = later(held, passed).NextEntry()
		// An unload replaces the empty ledger of a partition that has never had a message, whatever the retention is.
		isStillEmpty := p.cursor.First.IsNone() && written.Entry < 0
		if !written.After(passed) || isStillEmpty {
			p.cursor.Next = next
			return nil
		}
	}
	if isKept, err := p.keepsLedger(ctx, passed.Ledger, written); isKept || err != nil {
		return err
	}
	if first.IsNone() && p.isSubscribed() && written.Ledger == passed.Ledger {
		next = later(next, written.NextEntry()) // so that the next import does not report the same entries
	}
	reason := fmt.Sprintf("Pulsar has trimmed %s beyond entry %s, and does not tell whether unread messages have expired there or the topic "+
		"was created again; a retention policy keeps the proof", p.name, passed)
	switch {
	case p.isDryRun:
		reason = fmt.Sprintf("Pulsar has trimmed %s beyond entry %s; the import stops or is suspect unless its subscription shows that nothing has expired", p.name, passed)
	case isAhead(held, passed):
		reason = fmt.Sprintf("Pulsar has expired unread entries of %s after %s, through %s, and has trimmed the ledger that was read last", p.name, passed, held)
		if !p.allowsLoss {
			return option.Errorf("%w: %s. Let the source send all rows again, then run %w; or go on without the entries by "+
				"{allow-incomplete}. Import more often, or raise the message TTL, the backlog quota or the retention", failure.ErrLost, reason, commandline.Resync(""))
		}
	}
	p.doubt(manifest.Doubt{Kind: manifest.DoubtMissedRecords, Reason: reason})
	p.hasGap = true
	p.cursor.First, p.cursor.Next, p.cursor.Unfinished = lostBeginning, next, segments.None
	return nil
}

// keepsLedger reports whether Pulsar certainly has not trimmed a ledger. written is the last entry as of an earlier request.
//
// A topic that is trimmed to nothing still names the ledger of its last entry as its beginning. So for that ledger, the proof is
// a backlog of the durable subscription, as long as nothing was written to a later ledger.
func (p *partition) keepsLedger(ctx context.Context, ledger int64, written segments.Position) (bool, error) {
	if written.Ledger == ledger && p.isSubscribed() {
		if err := p.hold(ctx); err != nil {
			return false, err
		}
		backlog, err := p.holder.Backlog(ctx)
		if backlog == 0 || err != nil {
			return false, err
		}
		_, written, err = p.ask(ctx, wire.Subscription{IsAtEnd: true})
		if written.Ledger == ledger || err != nil {
			return err == nil, err
		}
	}
	if written.Ledger <= ledger {
		return false, nil
	}
	_, beginning, err := p.ask(ctx, wire.Subscription{From: segments.None})
	return err == nil && !beginning.IsNone() && beginning.Ledger <= ledger, err
}

// errReplaced is the error for a topic of Pulsar that does not continue the cursor.
func errReplaced(name, why string) error {
	return option.Errorf("%w: %s is not the topic that was read before: %s. %w makes the topic equal to "+
		"what Pulsar has now; to add all of that behind what the topic has instead, use a new {source NAME}", failure.ErrLost, name, why, commandline.Resync(""))
}
