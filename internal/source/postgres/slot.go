package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// findSlot returns the slot as it is. It refuses one of another kind.
func (f *feed) findSlot(ctx context.Context) (server.Slot, error) {
	slot, err := f.conn.SettledSlot(ctx, f.slot)
	if err == nil && slot.Exists && !slot.IsUsable {
		err = errForeignSlot(f.slot)
	}
	return slot, err
}

func errForeignSlot(name string) error {
	return source.Usagef("the replication slot %s is of another database or another program; name another with {slot}", name)
}

// maxOvertaken is in how many cycles in a row the slot may be found ahead of the store. A restored store finds it so once.
const maxOvertaken = 2

// openWindow makes sure that this store has a slot of its own, and notes what the cycle can read through it.
func (f *feed) openWindow(ctx context.Context, slot server.Slot) (err error) {
	f.window = window{system: f.identity.System, slot: f.slot, started: f.started, end: f.identity.Flushed, flushed: f.identity.Flushed}
	if slot.Exists && !f.ownsSlot() {
		return source.Usagef("the replication slot %s exists, and this store has not created it. Two stores must not share a slot, because each would miss "+
			"the changes that the other has read", f.slot).WithHint("check that the store and the database are the right ones, or name another with {slot}; if nothing reads it any more, drop it with `compact unsubscribe --from ADDRESS --slot %s`", f.slot)
	}
	if !slot.Exists {
		if err := f.checkSlotServer(); err != nil {
			return err
		}
	}
	f.progress.IsOnStandby = f.conn.IsStandby()
	isAhead := func(t *table) bool { return t.loaded.position() > f.window.flushed }
	if slices.ContainsFunc(f.members, isAhead) || f.progress.hasFactAfter(f.window.flushed) { // another cycle has been there since, or the server has gone back in time
		now, err := f.conn.Identify(ctx)
		if err != nil {
			return err
		}
		f.window.flushed = now.Flushed
	}
	f.noteProofNeeds(slot.Confirmed)
	if err := f.saveDivergence(ctx); err != nil {
		return err
	}
	isUseless := slot.IsLost || (f.useless != nil && f.useless.Confirmed == slot.Confirmed)
	if slot.Exists && !isUseless {
		f.window.formerSystem = f.progress.FormerSystem
		err = f.countOvertaking(ctx, slot)
	} else {
		f.window.isNewSlot = true
		slot, err = f.replaceSlot(ctx, slot)
	}
	if err != nil {
		return err
	}
	f.window.confirmed = slot.Confirmed
	if slot.Restart != 0 && slot.Restart < f.window.end {
		f.retained = int64(f.window.end - slot.Restart)
	}
	return nil
}

// checkSlotServer returns a temporary error if the server lacks the slot because another server may have it. A new slot would skip the
// changes that the other one keeps, and one of the two would then hold its log for ever. A primary that lacks the slot of a primary
// has succeeded it, so that slot is lost.
func (f *feed) checkSlotServer() error {
	p := f.progress
	isSameServer, isForced := !p.hasRestarted, f.pass.IsResync && !f.pass.IsAudit
	if p.Through == 0 || isSameServer || isForced || (!f.conn.IsStandby() && !p.wasOnStandby) {
		return nil
	}
	reached, attributes := "a standby", "primary"
	if p.wasOnStandby {
		reached, attributes = "a server", "standby"
	}
	return fmt.Errorf("%w: the address has led to %s without the replication slot %s, which another server may have. Name only that server, or add "+
		"target_session_attrs=%s to the address. To make a new slot on this one, drop the old slot and run %w",
		failure.ErrUnreachable, reached, f.slot, attributes, commandline.Run("compact sync FILE --resync TOPIC", ""))
}

// adoptUpgradedSlot makes the slot this store's own if pg_upgrade has carried it over from the cluster that the topics have read.
//
// The new cluster has another system identifier, and nothing in it names the old one. So everything else must fit: pg_upgrade has made
// it, a topic's table has kept its OID, and the log goes on after the old slot's position. pg_upgrade takes only slots without unread
// changes, so a topic that had come as far as the old slot lacks nothing before the new one.
func (f *feed) adoptUpgradedSlot(ctx context.Context, slot server.Slot) error {
	const firstWithSlots = 17
	i := slices.IndexFunc(f.members, func(t *table) bool {
		return t.hasCursorOfTable() && t.loaded.cursor.Slot == f.slot && t.loaded.cursor.Position <= slot.Confirmed
	})
	if i < 0 || f.conn.Version < firstWithSlots {
		return nil
	}
	if wasUpgraded, err := catalog.WasUpgraded(ctx, f.conn); !wasUpgraded || err != nil {
		return err
	}
	system := f.members[i].loaded.cursor.System
	old, err := loadProgress(ctx, f.pass.Env.Store, system, f.slot, f.reader(server.Slot{}))
	if err != nil || !old.exists() || old.Through > slot.Confirmed {
		return err
	}
	f.progress.continueAt(slot.Confirmed, old.record, system)
	if !f.pass.IsDryRun {
		if err := f.progress.save(ctx); err != nil {
			return err
		}
	}
	return f.loadTopics(ctx)
}

// countOvertaking refuses a slot that something else keeps advancing, such as a copy of this store.
func (f *feed) countOvertaking(ctx context.Context, slot server.Slot) error {
	p := f.progress
	if p.Through == 0 || slot.Confirmed <= p.Through {
		p.Overtaken = 0
		return nil
	}
	p.Overtaken++
	p.Through = slot.Confirmed
	if p.Overtaken <= maxOvertaken {
		return nil
	}
	if !f.pass.IsDryRun {
		if err := p.save(ctx); err != nil { // so this store goes on once the other reader has stopped
			return err
		}
	}
	return source.Usagef("something else keeps advancing the replication slot %s, such as a copy of this store or another sync file", f.slot).
		WithHint("give each of them a {slot} of its own")
}

// replaceSlot creates the slot, in place of a lost one if there is one. The store claims it first, so a kill cannot leave a slot
// without an owner.
func (f *feed) replaceSlot(ctx context.Context, old server.Slot) (server.Slot, error) {
	isWanted := slices.ContainsFunc(f.members, (*table).isReadable)
	if f.pass.IsAudit {
		return old, source.Missing(fmt.Errorf("the replication slot %s is lost, and an audit creates none; run a sync first", f.slot))
	}
	if f.pass.IsDryRun && isWanted {
		f.pass.Env.Log.Warn("the next cycle creates a replication slot, which makes Postgres keep its log until a cycle has read it", "slot", f.slot)
	}
	if f.pass.IsDryRun || !isWanted {
		return server.Slot{Confirmed: f.window.end + 1}, nil // where a new one would begin at the earliest
	}
	f.progress.Through, f.progress.Overtaken, f.progress.FormerSystem = 0, 0, ""
	if err := f.progress.save(ctx); err != nil {
		return old, err
	}
	if old.IsLost {
		warning := "Postgres has invalidated the replication slot, so it is replaced. To prevent that, sync more often, " +
			"or raise max_slot_wal_keep_size and idle_replication_slot_timeout"
		if f.conn.IsStandby() {
			warning += ". A standby also needs hot_standby_feedback and primary_slot_name"
		}
		f.pass.Env.Log.Warn(warning, "slot", f.slot)
	}
	if old.Exists {
		if err := f.conn.DropSlotIfSame(ctx, f.slot, old); err != nil && !errors.Is(err, server.ErrUndefined) {
			return old, err
		}
	}
	err := f.conn.CreateSlot(ctx, f.slot)
	if errors.Is(err, server.ErrBusy) {
		return old, errSlotMoved
	} else if err != nil {
		return old, err
	}
	return f.findSlot(ctx)
}

// errSlotUseless says that Postgres cannot decode the log from the position of the slot, now or later.
var errSlotUseless = errors.New("the replication slot cannot be read")

// explainStream finds out whether an error of the stream needs a new slot. Dropping a slot loses its unread changes for good, so the
// catalog must prove it: Postgres has invalidated the slot, or the publication did not exist at some time since its position.
func (f *feed) explainStream(ctx context.Context, err error) error {
	if ctx.Err() != nil || errors.Is(err, server.ErrBusy) {
		return err
	}
	slot, slotErr := f.conn.Slot(ctx, f.slot)
	switch {
	case slotErr != nil:
		return err
	case !slot.Exists || slot.Confirmed > f.window.confirmed:
		return errSlotMoved
	}
	isUseless := slot.IsLost
	if !isUseless && errors.Is(err, server.ErrUnpublished) {
		isUseless, _ = f.conn.PredatesPublication(ctx, f.slot, f.publication) // without an answer there is no proof
	}
	if !isUseless {
		return err
	}
	f.useless = &slot
	return fmt.Errorf("%w: %w", errSlotUseless, err)
}

// Acknowledge is that of source.Group. It advances the slot as far as all topics have come.
func (f *feed) Acknowledge(ctx context.Context) error {
	f.copiers.close() // the role may have no further connection
	if f.snapshot != nil {
		if err := f.conn.EndReading(ctx); err != nil {
			return err
		}
	}
	through := f.window.end
	if f.hasStrangers {
		through = min(through, f.identity.Flushed)
	}
	if !f.progress.exists() && len(f.members) == 0 {
		return nil
	}
	for _, t := range f.members {
		through = min(through, t.needsFrom())
		if t.reached.Topic != "" {
			f.progress.add(t.reached)
		}
	}
	beginning, err := f.neededByBeginners(ctx)
	if err != nil {
		return err
	}
	through = min(through, beginning)
	if f.pass.HasOtherMembers {
		others, err := f.neededByOthers(ctx)
		if err != nil {
			return err
		}
		through = min(through, others)
	}
	if f.window.isNewSlot && through < f.window.confirmed {
		return nil
	}
	f.progress.advance(max(through, f.window.confirmed))
	if err := f.progress.saveIfChanged(ctx); err != nil || through <= f.window.confirmed {
		return err
	}
	err = f.conn.Advance(ctx, f.slot, f.publication, through)
	if errors.Is(err, server.ErrBusy) || errors.Is(err, server.ErrUndefined) {
		return nil // another cycle has it, or it was dropped
	}
	return err
}

// neededByBeginners returns the position from which the members that have not begun may need the log, because another cycle is just
// copying them. That cycle holds a claim until it has committed, so the claims are read before the topics.
func (f *feed) neededByBeginners(ctx context.Context) (manifest.LSN, error) {
	if !slices.ContainsFunc(f.members, (*table).hasNotBegun) {
		return f.window.end, nil
	}
	needed, err := f.conn.Unclaimed(ctx, f.slot, f.window.end)
	if err != nil {
		return 0, err
	}
	job := source.NewJob(source.Options{}, f.pass.Env)
	for _, t := range f.members {
		if !t.hasNotBegun() || t.Refusal() != nil {
			continue
		}
		m, err := job.LatestOf(ctx, t.Topic)
		if err != nil {
			return 0, err
		}
		if m != nil && m.Postgres != nil {
			needed = min(needed, m.Postgres.Position)
		}
	}
	return needed, nil
}

// neededByOthers returns the position from which topics outside of the pass need the log.
func (f *feed) neededByOthers(ctx context.Context) (manifest.LSN, error) {
	needed := f.window.end
	job := source.NewJob(source.Options{}, f.pass.Env)
	for _, other := range slices.Concat(f.progress.furthest(), f.progress.doubtful) {
		isMember := slices.ContainsFunc(f.members, func(t *table) bool { return t.Topic == other.Name })
		if isMember || other.Through < f.window.confirmed || other.Through >= needed {
			continue
		}
		m, err := job.LatestOf(ctx, other.Name)
		if err != nil {
			return 0, err
		}
		if m != nil && m.Topic == other.Topic {
			needed = other.Through
			f.pass.Env.Log.Info("Postgres keeps its log for another topic of the slot", "slot", f.slot, "topic", other.Name)
		}
	}
	return needed, nil
}

// dropSlot drops a slot, and what the store knows of it. It drops that of another store only if the user has named it.
func dropSlot(ctx context.Context, store objstore.Store, t target, topic string, isNamed bool, approve func(source.Slot) error) error {
	conn, err := t.address.Connect(ctx)
	if err != nil {
		return classify(err)
	}
	defer conn.Close()
	slot, err := conn.Slot(ctx, t.slot)
	if err != nil {
		return err
	}
	identity, err := conn.Identify(ctx)
	if err != nil {
		return err
	}
	setup, err := catalog.ReadSetup(ctx, conn)
	if err != nil {
		return err
	}
	p, err := loadProgress(ctx, store, identity.System, t.slot, reader{t.address.String(), setup.Started, slot, map[string]bool{topic: true}})
	if err != nil {
		return err
	}
	isAsLeft := p.exists() && slot.Confirmed <= p.Through
	if err := approve(source.Slot{ID: source.SlotID(identity.System, t.slot), Name: t.slot, HasOtherReader: slot.Exists && !isAsLeft}); err != nil {
		return err
	}
	switch {
	case !slot.Exists:
		return source.Missing(fmt.Errorf("there is no replication slot %s; the view pg_replication_slots lists those that exist", t.slot))
	case !slot.IsUsable:
		return errForeignSlot(t.slot)
	case !p.exists() && !p.isClaimed && !isNamed:
		return source.Usagef("the replication slot %s does not belong to this store", t.slot).WithHint("check the store; to drop the slot all the same, add {slot %s}", t.slot)
	}
	if err := conn.DropSlot(ctx, t.slot); err != nil {
		return err
	}
	return p.deleteRecords(ctx)
}
