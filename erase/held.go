package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Held is something that still has one of the keys, or may have it.
type Held struct {
	By      string           `json:"by"`                       // reader, tag, job, version, segment, other_key, or a manifest.PlaceKind
	Version manifest.Version `json:"version,string,omitempty"` // that a reader or a tag holds
	Tag     string           `json:"tag,omitempty"`
	Job     manifest.JobID   `json:"job,omitempty"`  // one that has not committed, and may be running
	Since   time.Time        `json:"since,omitzero"` // by the store's clock
	Until   time.Time        `json:"until,omitzero"` // when a collection deletes it at the latest; zero: never

	Place   string `json:"place,omitempty"`   // a table, a file, or another topic
	Reason  string `json:"reason,omitempty"`  // for people
	Command string `json:"command,omitempty"` // that finishes the erasure there

	isUnsearchable bool
}

// bySegment is a segment of the newest version, which is corrupt then.
const bySegment = "segment"

func (h Held) because(text string, args ...any) Held {
	h.Reason = fmt.Sprintf(text, args...)
	return h
}

// withCommands gives a command to what only needs another try. Finish knows only keys that were recorded.
func (f *finder) withCommands(held []Held) []Held {
	flags := "--finish"
	if f.isNew || slices.ContainsFunc(f.erasures, func(e manifest.Erasure) bool { return e.Job == "" }) {
		flags = "--key KEY"
	}
	for i := range held {
		held[i].Command = cmp.Or(held[i].Command, command("compact erase", f.topic, flags))
	}
	return held
}

// stays reports whether an erasure cannot clear what a look has found.
func (h Held) stays() bool { return h.Command != "" || h.isUnsearchable }

const unsearchable = "it cannot be searched"

// inHeld notes the keys that only an expired version has, which a tag or a reader holds. The erasure must record them,
// or Finish and Check would not know what to look for.
func (f *finder) inHeld(ctx context.Context, newest *manifest.Manifest) error {
	if f.hasAll() || newest.ExpiredBefore == 0 {
		return nil
	}
	versions, err := f.topic.Held(ctx)
	if err != nil {
		return err
	}
	for _, v := range versions {
		if v >= newest.ExpiredBefore {
			break // inOlder has looked there
		}
		m, err := f.topic.At(ctx, v)
		if errors.Is(err, manifest.ErrVersionNotFound) {
			continue // its holder came too late, or has ended
		}
		if err != nil {
			return err
		}
		for s, err := range m.Dropped(ctx, newest) {
			var rows [][]uint32
			if err == nil {
				rows, err = f.rowsOf(ctx, s)
			}
			if err != nil {
				return err
			}
			for i := range rows {
				if last := f.erasures[i]; len(rows[i]) > 0 {
					f.counts(i, last.Job != "" && v < cmp.Or(last.In, newest.ErasedIn))
				}
			}
		}
	}
	return nil
}

// held returns the tags and the readers whose versions have one of the keys.
func (f *finder) held(ctx context.Context, newest *manifest.Manifest, holds []manifest.Hold) (held []Held, err error) {
	has := false
	for i, h := range holds {
		if i == 0 || h.Version != holds[i-1].Version {
			if has, err = f.isIn(ctx, h.Version, newest); err != nil {
				return nil, err
			}
		}
		switch {
		case !has:
		case h.Tag != "":
			held = append(held, Held{
				By: "tag", Version: h.Version, Tag: h.Tag, Reason: "a tag keeps a version that has the keys",
				Command: command("compact tag", f.topic, shell.Quote(h.Tag)+" --delete"),
			})
		default:
			held = append(held, Held{
				By: "reader", Version: h.Version, Since: h.Since, Reason: "a reader holds a version that has the keys",
				Command: command("compact erase", f.topic, "--finish --hold-age 0s"),
			})
		}
	}
	return held, nil
}

// look finds out what is left after an erasure.
func (e *eraser) look(ctx context.Context, r *Result) (err error) {
	if e.m, err = e.topic.Latest(ctx); err != nil {
		return err
	}
	if err := e.finder.load(ctx, e.m); err != nil {
		return err
	}
	r.Version = e.m.Version
	switch r.Held, err = e.left(ctx); {
	case len(r.Held) > 0:
		r.State = Waiting
	case e.finder.lastJob() != "":
		r.State = Erased
	default:
		r.State = NothingToDo
	}
	return err
}

// left returns what has one of the keys in the folder of the topic after they are erased: versions that are
// held or not deleted yet, and what jobs have written that began before. A job can have copied messages, so
// what it has left counts whatever it is. Readers and jobs that the settings give up do not count.
func (e *eraser) left(ctx context.Context) ([]Held, error) {
	f := e.finder
	holds, err := e.topic.Holds(ctx)
	if err != nil {
		return nil, err
	}
	isOld := func(h manifest.Hold) bool { return h.Tag == "" && h.Since.Before(e.settings.PinsSince) }
	held, err := f.held(ctx, e.m, slices.DeleteFunc(slices.Clone(holds), isOld))
	last := f.lastJob()
	if f.isNew {
		last = anyJob
	}
	if err != nil || last == "" {
		return held, err
	}
	if f.isCheck() {
		for _, h := range e.found {
			held = append(held, Held{By: bySegment, Place: h.object, Reason: "it has erased messages", Command: command("compact erase", e.topic, "--key KEY")})
		}
	}
	if !f.isNew {
		if versions, err := e.undeleted(ctx, holds); versions != nil || err != nil {
			return append(held, versions...), err // their objects would be taken for those of jobs
		}
	}
	add := func(key string, since time.Time) {
		job, ok := manifest.JobOf(key)
		if ok && job >= e.settings.MinJob && job < last && !slices.ContainsFunc(held, func(h Held) bool { return h.Job == job }) {
			held = append(held, Held{
				By: "job", Job: job, Since: since, Reason: "a job that has not finished may have the keys",
				Command: command("compact erase", e.topic, "--finish --keep-age 0s"),
			})
		}
	}
	for entry, err := range e.topic.Unfinished(ctx, last) {
		if err != nil {
			return nil, err
		}
		add(entry.Key, entry.Modified)
	}
	for _, u := range e.uploads(ctx) {
		add(strings.TrimPrefix(u.Key, string(e.topic.ID())+"/"), time.Time{})
	}
	publishes, err := e.publishes(ctx)
	return append(held, publishes...), err
}

// publishes returns the publishes that have read the keys, and may still write them to a table. A check reports only
// what they have written.
func (e *eraser) publishes(ctx context.Context) (held []Held, err error) {
	if e.finder.onlyErased && e.settings.DryRun {
		return nil, nil
	}
	begun, err := e.topic.Publishings(ctx)
	for _, p := range begun {
		if p.Job >= e.settings.MinJob && (e.finder.isNew || p.Version < e.m.ErasedIn) {
			held = append(held, Held{
				By: "job", Job: p.Job, Since: p.Since, Reason: "a publish that has not finished may still write the keys to a table",
				Command: command("compact erase", e.topic, "--finish --keep-age 0s"),
			})
		}
	}
	return held, err
}

// undeleted returns the first version before the last erasure that is still there, though nothing holds it.
// A collection deletes a version after its segments.
func (e *eraser) undeleted(ctx context.Context, holds []manifest.Hold) ([]Held, error) {
	for entry, err := range e.topic.Objects().List(ctx, string(e.topic.ID())+"/m/", "") {
		n, nameErr := strconv.ParseUint(path.Base(entry.Key), 10, 64)
		v := manifest.Version(n)
		if err != nil || v >= e.m.ErasedIn {
			return nil, err
		}
		if nameErr == nil && !slices.ContainsFunc(holds, func(h manifest.Hold) bool { return h.Version == v }) {
			return []Held{{By: "version", Version: v, Reason: "a version from before the erasure is not deleted yet"}}, nil
		}
	}
	return nil, nil
}

// uploads returns the unfinished uploads of the topic. Many stores and roles cannot list them; then a
// lifecycle rule has to delete them.
func (e *eraser) uploads(ctx context.Context) (all []objstore.Upload) {
	if e.settings.Uploads != nil {
		for u, err := range e.settings.Uploads.Uploads(ctx, string(e.topic.ID())+"/") {
			if err == nil {
				all = append(all, u)
			}
		}
	}
	return all
}
