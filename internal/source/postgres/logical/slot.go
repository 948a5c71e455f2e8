package logical

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// findSlot returns the slot as it is. It refuses one of another kind.
func (f *feed) findSlot(ctx context.Context) (server.Slot, error) {
	slot, err := f.Conn.SettledSlot(ctx, f.Slot)
	if err == nil && slot.Exists && !slot.IsUsable {
		err = errForeignSlot(f.Slot)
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
	f.Window = tables.Window{System: f.Identity.System, Slot: f.Slot, Started: f.Started, End: f.Identity.Flushed, Flushed: f.Identity.Flushed}
	if slot.Exists && !f.OwnsSlot() {
		return source.Usagef("the replication slot %s exists, and this store has not created it. Two stores must not share a slot, because each would miss "+
			"the changes that the other has read", f.Slot).WithHint("check that the store and the database are the right ones, or name another with {slot}; if nothing reads it any more, drop it with `compact unsubscribe --from ADDRESS --slot %s`", f.Slot)
	}
	if !slot.Exists {
		if err := f.checkSlotServer(); err != nil {
			return err
		}
	}
	f.Progress.IsOnStandby = f.Conn.IsStandby()
	isAhead := func(t *table) bool { return t.Loaded.Position() > f.Window.Flushed }
	if slices.ContainsFunc(f.members, isAhead) || f.Progress.HasFactAfter(f.Window.Flushed) { // another cycle has been there since, or the server has gone back in time
		now, err := f.Conn.Identify(ctx)
		if err != nil {
			return err
		}
		f.Window.Flushed = now.Flushed
	}
	f.noteProofNeeds(slot.Confirmed)
	if err := f.saveDivergence(ctx); err != nil {
		return err
	}
	isUseless := slot.IsLost || (f.useless != nil && f.useless.Confirmed == slot.Confirmed)
	if slot.Exists && !isUseless {
		f.Window.FormerSystem = f.Progress.FormerSystem
		err = f.countOvertaking(ctx, slot)
	} else {
		f.Window.IsNewSlot = true
		slot, err = f.replaceSlot(ctx, slot)
	}
	if err != nil {
		return err
	}
	f.Window.Confirmed = slot.Confirmed
	if slot.Restart != 0 && slot.Restart < f.Window.End {
		f.Retained = int64(f.Window.End - slot.Restart)
	}
	return nil
}

// checkSlotServer returns a temporary error if the server lacks the slot because another server may have it. A new slot would skip the
// changes that the other one keeps, and one of the two would then hold its log for ever. A primary that lacks the slot of a primary
// has succeeded it, so that slot is lost.
func (f *feed) checkSlotServer() error {
	p := f.Progress
	isSameServer, isForced := !p.HasRestarted, f.Pass.IsResync && !f.Pass.IsAudit
	if p.Through == 0 || isSameServer || isForced || (!f.Conn.IsStandby() && !p.WasOnStandby) {
		return nil
	}
	reached, attributes := "a standby", "primary"
	if p.WasOnStandby {
		reached, attributes = "a server", "standby"
	}
	return fmt.Errorf("%w: the address has led to %s without the replication slot %s, which another server may have. Name only that server, or add "+
		"target_session_attrs=%s to the address. To make a new slot on this one, drop the old slot and run %w",
		failure.ErrUnreachable, reached, f.Slot, attributes, commandline.Run("compact sync FILE --resync TOPIC", ""))
}

// adoptUpgradedSlot makes the slot this store's own if pg_upgrade has carried it over from the cluster that the topics have read.
//
// The new cluster has another system identifier, and nothing in it names the old one. So everything else must fit: pg_upgrade has made
// it, a topic's table has kept its OID, and the log goes on after the old slot's position. pg_upgrade takes only slots without unread
// changes, so a topic that had come as far as the old slot lacks nothing before the new one.
func (f *feed) adoptUpgradedSlot(ctx context.Context, slot server.Slot) error {
	const firstWithSlots = 17
	i := slices.IndexFunc(f.members, func(t *table) bool {
		return t.HasCursorOfTable() && t.Loaded.Cursor.Slot == f.Slot && t.Loaded.Cursor.Position <= slot.Confirmed
	})
	if i < 0 || f.Conn.Version < firstWithSlots {
		return nil
	}
	if wasUpgraded, err := catalog.WasUpgraded(ctx, f.Conn); !wasUpgraded || err != nil {
		return err
	}
	system := f.members[i].Loaded.Cursor.System
	old, err := tables.LoadProgress(ctx, f.Pass.Env.Store, system, f.Slot, f.reader(server.Slot{}))
	if err != nil || !old.Exists() || old.Through > slot.Confirmed {
		return err
	}
	f.Progress.ContinueAt(slot.Confirmed, old.Record, system)
	if !f.Pass.IsDryRun {
		if err := f.Progress.Save(ctx); err != nil {
			return err
		}
	}
	return f.LoadTopics(ctx)
}

// countOvertaking refuses a slot that something else keeps advancing, such as a copy of this store.
func (f *feed) countOvertaking(ctx context.Context, slot server.Slot) error {
	p := f.Progress
	if p.Through == 0 || slot.Confirmed <= p.Through {
		p.Overtaken = 0
		return nil
	}
	p.Overtaken++
	p.Through = slot.Confirmed
	if p.Overtaken <= maxOvertaken {
		return nil
	}
	if !f.Pass.IsDryRun {
		if err := p.Save(ctx); err != nil { // so this store goes on once the other reader has stopped
			return err
		}
	}
	return source.Usagef("something else keeps advancing the replication slot %s, such as a copy of this store or another sync file", f.Slot).
		WithHint("give each of them a {slot} of its own")
}

// replaceSlot creates the slot, in place of a lost one if there is one. The store claims it first, so a kill cannot leave a slot
// without an owner.
func (f *feed) replaceSlot(ctx context.Context, old server.Slot) (server.Slot, error) {
	isWanted := slices.ContainsFunc(f.members, (*table).isReadable)
	if f.Pass.IsAudit {
		return old, source.Missing(fmt.Errorf("the replication slot %s is lost, and an audit creates none; run a sync first", f.Slot))
	}
	if f.Pass.IsDryRun && isWanted {
		f.Pass.Env.Log.Warn("the next cycle creates a replication slot, which makes Postgres keep its log until a cycle has read it", "slot", f.Slot)
	}
	if f.Pass.IsDryRun || !isWanted {
		return server.Slot{Confirmed: f.Window.End + 1}, nil // where a new one would begin at the earliest
	}
	f.Progress.Through, f.Progress.Overtaken, f.Progress.FormerSystem = 0, 0, ""
	if err := f.Progress.Save(ctx); err != nil {
		return old, err
	}
	if old.IsLost {
		warning := "Postgres has invalidated the replication slot, so it is replaced. To prevent that, sync more often, " +
			"or raise max_slot_wal_keep_size and idle_replication_slot_timeout"
		if f.Conn.IsStandby() {
			warning += ". A standby also needs hot_standby_feedback and primary_slot_name"
		}
		f.Pass.Env.Log.Warn(warning, "slot", f.Slot)
	}
	if old.Exists {
		if err := f.Conn.DropSlotIfSame(ctx, f.Slot, old); err != nil && !errors.Is(err, server.ErrUndefined) {
			return old, err
		}
	}
	err := f.Conn.CreateSlot(ctx, f.Slot)
	if errors.Is(err, server.ErrBusy) {
		return old, tables.ErrSlotMoved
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
	slot, slotErr := f.Conn.Slot(ctx, f.Slot)
	switch {
	case slotErr != nil:
		return err
	case !slot.Exists || slot.Confirmed > f.Window.Confirmed:
		return tables.ErrSlotMoved
	}
	isUseless := slot.IsLost
	if !isUseless && errors.Is(err, server.ErrUnpublished) {
		isUseless, _ = f.Conn.PredatesPublication(ctx, f.Slot, f.Publication) // without an answer there is no proof
	}
	if !isUseless {
		return err
	}
	f.useless = &slot
	return fmt.Errorf("%w: %w", errSlotUseless, err)
}

// Acknowledge is that of source.Group. It advances the slot as far as all topics have come.
func (f *feed) Acknowledge(ctx context.Context) error {
	f.Connections.Close() // the role may have no further connection
	if f.Snapshot != nil {
		if err := f.Conn.EndReading(ctx); err != nil {
			return err
		}
	}
	through := f.Window.End
	if f.hasStrangers {
		through = min(through, f.Identity.Flushed)
	}
	if !f.Progress.Exists() && len(f.members) == 0 {
		return nil
	}
	for _, t := range f.members {
		through = min(through, t.needsFrom())
		if t.reached.Topic != "" {
			f.Progress.Add(t.reached)
		}
	}
	beginning, err := f.neededByBeginners(ctx)
	if err != nil {
		return err
	}
	through = min(through, beginning)
	if f.Pass.HasOtherMembers {
		others, err := f.neededByOthers(ctx)
		if err != nil {
			return err
		}
		through = min(through, others)
	}
	if f.Window.IsNewSlot && through < f.Window.Confirmed {
		return nil
	}
	f.Progress.Advance(max(through, f.Window.Confirmed))
	if err := f.Progress.SaveIfChanged(ctx); err != nil || through <= f.Window.Confirmed {
		return err
	}
	err = f.Conn.Advance(ctx, f.Slot, f.Publication, through)
	if errors.Is(err, server.ErrBusy) || errors.Is(err, server.ErrUndefined) {
		return nil // another cycle has it, or it was dropped
	}
	return err
}

// neededByBeginners returns the position from which the members that have not begun may need the log, because another cycle is just
// copying them. That cycle holds a claim until it has committed, so the claims are read before the topics.
func (f *feed) neededByBeginners(ctx context.Context) (manifest.LSN, error) {
	if !slices.ContainsFunc(f.members, (*table).hasNotBegun) {
		return f.Window.End, nil
	}
	needed, err := f.Conn.Unclaimed(ctx, f.Slot, f.Window.End)
	if err != nil {
		return 0, err
	}
	job := source.NewJob(source.Options{}, f.Pass.Env)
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
	needed := f.Window.End
	job := source.NewJob(source.Options{}, f.Pass.Env)
	for _, other := range slices.Concat(f.Progress.Furthest(), f.Progress.Doubtful) {
		isMember := slices.ContainsFunc(f.members, func(t *table) bool { return t.Topic == other.Name })
		if isMember || other.Through < f.Window.Confirmed || other.Through >= needed {
			continue
		}
		m, err := job.LatestOf(ctx, other.Name)
		if err != nil {
			return 0, err
		}
		if m != nil && m.Topic == other.Topic {
			needed = other.Through
			f.Pass.Env.Log.Info("Postgres keeps its log for another topic of the slot", "slot", f.Slot, "topic", other.Name)
		}
	}
	return needed, nil
}

// DropSlot drops a slot, and what the store knows of it. It drops that of another store only if the user has named it.
func DropSlot(ctx context.Context, store objstore.Store, t tables.Target, topic string, isNamed bool, approve func(source.Slot) error) error {
	conn, err := t.Address.Connect(ctx)
	if err != nil {
		return tables.Classify(err)
	}
	defer conn.Close()
	slot, err := conn.Slot(ctx, t.Slot)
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
	reader := tables.SlotReader{Address: t.Address.String(), Started: setup.Started, Slot: slot, Topics: map[string]bool{topic: true}}
	p, err := tables.LoadProgress(ctx, store, identity.System, t.Slot, reader)
	if err != nil {
		return err
	}
	isAsLeft := p.Exists() && slot.Confirmed <= p.Through
	if err := approve(source.Slot{ID: source.SlotID(identity.System, t.Slot), Name: t.Slot, HasOtherReader: slot.Exists && !isAsLeft}); err != nil {
		return err
	}
	switch {
	case !slot.Exists:
		return source.Missing(fmt.Errorf("there is no replication slot %s; the view pg_replication_slots lists those that exist", t.Slot))
	case !slot.IsUsable:
		return errForeignSlot(t.Slot)
	case !p.Exists() && !p.IsClaimed && !isNamed:
		return source.Usagef("the replication slot %s does not belong to this store", t.Slot).WithHint("check the store; to drop the slot all the same, add {slot %s}", t.Slot)
	}
	if err := conn.DropSlot(ctx, t.Slot); err != nil {
		return err
	}
	return p.DeleteRecords(ctx)
}
