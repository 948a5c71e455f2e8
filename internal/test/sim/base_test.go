package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// checkBase checks the base of replays in a new version. It stands for all that is trimmed, and its files have no erased message.
func (t *topic) checkBase(w *world, v, parent *version) {
	if v.baseInfo == nil {
		staysInFormat1 := v.Settings.Layout != segments.LayoutColumns && len(v.Features()) == 0
		if v.Kind == "trim" && !v.IsEventTable() && !staysInFormat1 {
			w.fail("version %d is a trim, and has no base", v.Version)
		}
		return
	}
	if v.baseInfo.Through.Before(v.RetainedAfter) || (parent.baseInfo != nil && v.baseInfo.Since < parent.baseInfo.Since) {
		w.fail("version %d is trimmed through %s, and has the base %+v after %+v", v.Version, v.RetainedAfter, v.baseInfo, parent.baseInfo)
	}
	isErased := make(map[segments.Position]bool)
	for i := range t.erased {
		isErased[t.rows[i].Position] = true
	}
	for _, s := range v.base {
		if s.Object == "" || len(isErased) == 0 || (parent.names[s.Object] && v.Kind != "erase") {
			continue
		}
		if slices.ContainsFunc(w.rowsOf(t, s), func(m segments.Message) bool { return isErased[m.Position] }) {
			w.fail("%s, in the base of version %d, has an erased message", s.Object, v.Version)
		}
	}
}

// replaysFromBase compares the compacted views of some deleted versions that the base serves with the truth.
func (w *world) replaysFromBase(topic *manifest.Topic, t *topic) error {
	ctx, latest := context.Background(), t.latest()
	if latest.baseInfo == nil {
		return nil
	}
	served := t.chain[max(latest.baseInfo.Since, latest.ErasedIn):]
	for i := 0; i < len(served); i += 1 + len(served)/4 {
		v := served[i]
		r, err := readerlib.Open(ctx, topic, readerlib.Options{View: readerlib.Compacted, Version: readerlib.Recalled(v.Version)})
		if errors.Is(err, readerlib.ErrUnknownState) {
			continue // the histories of the model say when that is right
		}
		if err != nil {
			return err
		}
		var got []segments.Message
		for m, err := range r.Messages(ctx) {
			if err != nil {
				return err
			}
			got = append(got, m)
		}
		if err := compare(t.list(v, true), segments.None, got, true); err != nil {
			return fmt.Errorf("the replay of version %d: %w", v.Version, err)
		}
		w.count("replays from a base")
	}
	return nil
}
