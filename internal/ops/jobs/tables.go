package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs/icebergmeta"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

// tablesHealth is what a check of the tables of a topic has found.
type tablesHealth struct {
	damaged   []health.DamagedTable
	unchecked []error // one for each table that could not be checked
	schemas   health.DeltaSchemas
	places    []manifest.Place // that have a table of the topic
	rows      *int64           // of the first of them
	empty     []manifest.Place // that have none
}

// TablePlaces returns where a topic can have tables: its two folders in the store, which have no Address, and
// the places that publishes have recorded.
func TablePlaces(ctx context.Context, t *manifest.Topic) ([]manifest.Place, error) {
	recorded, err := t.Places(ctx)
	recorded = slices.DeleteFunc(recorded, func(p manifest.Place) bool { return p.Kind != manifest.PlaceDelta && p.Kind != manifest.PlaceIceberg })
	return append([]manifest.Place{{Kind: manifest.PlaceDelta}, {Kind: manifest.PlaceIceberg}}, recorded...), err
}

// PlaceAddress returns the address of one of the TablePlaces, in the form of a store's address.
func (j *Runner) PlaceAddress(topic string, p manifest.Place) string {
	return cmp.Or(p.Address, j.addressOf(manifest.TableFolder(p.Kind, topic)))
}

// missingTables returns the tables that syncs keep, and of which the check has found nothing.
func (j *Runner) missingTables(topic string, h tablesHealth, st lag.Status) (missing []health.DamagedTable) {
	for _, p := range h.empty {
		if commandline.ProgramFor(p.Kind) == st.Schedule.Program && st.KeepsTable(cmp.Or(p.Address, source.InStore)) {
			missing = append(missing, health.DamagedTable{
				Table: j.PlaceAddress(topic, p), Place: p, Command: commandline.Publish(topic, p, "--rebuild"),
				Damaged: []publish.Damage{{Object: ".", Cause: "the folder is missing or empty"}}, IsMissing: true,
			})
		}
	}
	return missing
}

// checkTables checks the tables of a topic that are in folders: those in its store, and those that it has
// recorded. A table outside the store gets the time patience, or any time with 0.
func (j *Runner) checkTables(ctx context.Context, t *manifest.Topic, depth publish.Depth, patience time.Duration) (h tablesHealth, err error) {
	places, err := TablePlaces(ctx, t)
	if err != nil {
		return h, err
	}
	h.schemas = make(health.DeltaSchemas)
	for _, p := range places {
		if p.Catalog != "" {
			continue
		}
		address := j.PlaceAddress(t.Name(), p)
		found, err := j.checkTable(ctx, t, p, address, depth, patience, h.schemas)
		if found.Rows.Valid {
			h.places = append(h.places, p)
			h.rows = cmp.Or(h.rows, &found.Rows.V)
		}
		switch {
		case ctx.Err() != nil:
			return h, ctx.Err()
		case err != nil:
			h.unchecked = append(h.unchecked, fmt.Errorf("check the table %s: %w", address, err))
		case len(found.Damage) > 0 || found.IsOtherHistory:
			h.damaged = append(h.damaged, health.DamagedTable{
				Table: address, Place: p, Damaged: found.Damage, IsOtherHistory: found.IsOtherHistory, Command: commandline.Publish(t.Name(), p, "--rebuild"),
				IsOfOriginal: found.IsAhead && len(found.Damage) == 0 && p.Address != "" && p.Store != j.Location(),
			})
		case !found.Rows.Valid:
			h.empty = append(h.empty, p)
		}
	}
	return h, nil
}

func (j *Runner) checkTable(ctx context.Context, t *manifest.Topic, p manifest.Place, address string, depth publish.Depth, patience time.Duration, schemas health.DeltaSchemas) (h publish.Health, err error) {
	if p.Address != "" && patience > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	}
	folder, err := j.openTableFolder(ctx, t.Objects(), p.Kind, t.Name(), p.Address)
	if err != nil {
		return h, err
	}
	for _, err := range folder.List(ctx, "", "") { // most topics have no table in most places
		if err != nil {
			return h, err
		}
		if p.Kind != manifest.PlaceIceberg {
			log := &recordingLog{Salvager: publish.NewDeltaLog(folder).(publish.Salvager)}
			h, err = publish.Check(ctx, t, folder, log, depth)
			if err == nil && log.schema != "" {
				schemas[p.Address] = log.schema
			}
			return h, err
		}
		log := &icebergmeta.Reader{Objects: folder}
		h, err = publish.Check(ctx, t, folder, log, depth)
		if err == nil && len(h.Damage) == 0 && !h.IsOtherHistory && j.Address != "" {
			err = log.CheckAddress(address)
		}
		return h, err
	}
	return h, nil
}

// recordingLog is a Delta log that keeps the schema of the last complete state that was read.
type recordingLog struct {
	publish.Salvager
	schema string
}

func (l *recordingLog) Salvage(ctx context.Context, isThorough bool) (*publish.Snapshot, error) {
	s, err := l.Salvager.Salvage(ctx, isThorough)
	if err == nil && !s.IsPartial {
		l.schema = s.Own.(*delta.State).SchemaJSON()
	}
	return s, err
}

// openTableFolder returns the folder of a table: the one at an address, or without an address the topic's own in its store.
func (j *Runner) openTableFolder(ctx context.Context, store objstore.Store, kind manifest.PlaceKind, topic, address string) (objstore.Store, error) {
	if address == "" {
		return objstore.Below(store, manifest.TableFolder(kind, topic)), nil
	}
	return j.openStore(ctx, address)
}

// isBusy reports whether a table could not be checked because others changed it all the time.
func isBusy(err error) bool {
	return errors.Is(err, publish.ErrConflict) || errors.Is(err, delta.ErrOvertaken)
}

// IsTableAt reports whether the log in the folder of a table ends with a publish.Result.LogVersion. to is as in
// PublishOptions. It costs a LIST.
func (j *Runner) IsTableAt(ctx context.Context, store objstore.Store, topic, to string, version int64) (bool, error) {
	folder, err := j.openTableFolder(ctx, store, j.Tables.Kind, topic, to)
	if err != nil {
		return false, err
	}
	if j.Tables.Kind != manifest.PlaceIceberg {
		return (&delta.Table{Objects: folder}).EndsWith(ctx, version)
	}
	versions, err := icebergmeta.Versions(ctx, folder)
	return len(versions) > 0 && int64(versions[len(versions)-1]) == version, err
}

// HeldAfterPublishes returns the places that have erased keys, if a publish that an erasure has overtaken is
// running or was killed. Otherwise it looks no further.
func (j *Runner) HeldAfterPublishes(ctx context.Context, t *manifest.Topic) ([]erase.Held, error) {
	m, err := t.Latest(ctx)
	if err != nil || m.ErasedIn == 0 {
		return nil, err
	}
	begun, err := t.Publishings(ctx)
	if err != nil || !slices.ContainsFunc(begun, func(p manifest.Publishing) bool { return p.Version < m.ErasedIn }) {
		return nil, err
	}
	proof, err := j.checkErased(ctx, t, m, nil)
	if errors.Is(err, erase.ErrHeld) {
		return proof.Held, nil
	}
	return nil, err
}

// PurgeHeld purges the table that the options choose, if it is among the places that have erased keys. The result
// is nil unless it has purged the table. The error is erase.ErrHeld if any of the places is left.
func (j *Runner) PurgeHeld(ctx context.Context, t *manifest.Topic, o PublishOptions, held []erase.Held) (*Published, error) {
	o.Purge = true
	at, options, err := j.OpenTable(ctx, t, o)
	if errors.Is(err, publish.ErrInconsistent) {
		return nil, erase.ErrHeld
	}
	if err != nil {
		return nil, err
	}
	p := options.Place
	others := slices.DeleteFunc(slices.Clone(held), func(h erase.Held) bool {
		return h.By == string(p.Kind) && h.Place == cmp.Or(p.Address, manifest.TableFolder(p.Kind, t.Name()))
	})
	if len(others) == len(held) {
		return nil, erase.ErrHeld
	}
	table, err := j.publishTo(ctx, t, at, options)
	switch {
	case errors.Is(err, publish.ErrKept), errors.Is(err, publish.ErrInconsistent), err == nil && table.IsPurgePending:
		return nil, erase.ErrHeld
	case err != nil:
		return nil, err
	case len(others) > 0:
		return &table, erase.ErrHeld
	}
	return &table, nil
}
