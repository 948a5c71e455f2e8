package manifest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// Leftovers yields the segments that no kept version names: those of Unfinished, and those of expired
// versions. Their jobs have begun before a job, and a collection has not shut them out.
func (t *Topic) Leftovers(ctx context.Context, before JobID) iter.Seq2[objstore.Entry, error] {
	return t.unnamed(ctx, before, t.Versions(ctx))
}

// Unfinished yields the segments that jobs have written and no version names. The jobs have begun
// before a job, and a collection has not shut them out. They may be running, or were killed.
// Expired versions from before the last erasure do not count.
func (t *Topic) Unfinished(ctx context.Context, before JobID) iter.Seq2[objstore.Entry, error] {
	return t.unnamed(ctx, before, t.Versions(ctx), t.expiredSinceErasure(ctx))
}

// unnamed yields the segments of jobs before a job that neither the latest version nor one of others names.
func (t *Topic) unnamed(ctx context.Context, before JobID, others ...iter.Seq2[*Manifest, error]) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) {
		found, err := t.unswept(ctx, before)
		dropNamed := func(m *Manifest, loadErr error) (goesOn bool) {
			err = loadErr
			found = slices.DeleteFunc(found, func(entry objstore.Entry) (isNamed bool) {
				if err == nil {
					isNamed, err = m.names(ctx, entry.Key)
				}
				return isNamed
			})
			return err == nil && len(found) > 0
		}
		if err == nil {
			dropNamed(t.Latest(ctx)) // they may have been committed meanwhile
		}
		for _, versions := range others {
			if err == nil && len(found) > 0 {
				versions(dropNamed)
			}
		}
		if err != nil {
			yield(objstore.Entry{}, err)
			return
		}
		for _, entry := range found {
			// A collection may have deleted it meanwhile, and then its version. Other errors do not show that.
			isGone := errors.Is(t.store.ReadAt(ctx, t.key(entry.Key), make([]byte, 1), 0), objstore.ErrNotFound)
			if !isGone && !yield(entry, nil) {
				return
			}
		}
	}
}

// unswept lists the segments of the jobs before a job that no collection has swept.
func (t *Topic) unswept(ctx context.Context, before JobID) (found []objstore.Entry, err error) {
	latest, err := t.Latest(ctx)
	if err != nil {
		return nil, err
	}
	for entry, err := range t.store.List(ctx, t.key("d/"), t.key("d/"+string(latest.Swept))) {
		if err != nil {
			return nil, fmt.Errorf("list topic %q: %w", t.Name(), err)
		}
		entry.Key = strings.TrimPrefix(entry.Key, t.key(""))
		if job, ok := JobOf(entry.Key); ok && job >= before {
			break
		}
		found = append(found, entry)
	}
	return found, nil
}

// expiredSinceErasure yields what is left of the expired versions that know the last erasure: a collection
// is at work or was killed, or their tag was deleted.
func (t *Topic) expiredSinceErasure(ctx context.Context) iter.Seq2[*Manifest, error] {
	return func(yield func(*Manifest, error) bool) {
		latest, err := t.Latest(ctx)
		var links []link
		if err == nil {
			links, err = t.versions().list(ctx, uint64(latest.ErasedIn))
		}
		if err != nil {
			yield(nil, err)
			return
		}
		for _, l := range links {
			if Version(l.n) >= latest.ExpiredBefore {
				return
			}
			m, err := t.loadWhatIsLeft(ctx, Version(l.n), true)
			// A stalled writer may have created it (see Commit).
			isOther := err == nil && (m.ErasedIn != latest.ErasedIn || latest.remembers(m.Version) && !latest.follows(m))
			if isOther || errors.Is(err, ErrVersionNotFound) {
				continue
			}
			if !yield(m, err) || err != nil {
				return
			}
		}
	}
}
