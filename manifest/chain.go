package manifest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// chain is a list of objects whose names are numbers that go up. Each object is
// created once, and the last one counts:
//
//	<topic>/m/                 the versions
//	<topic>/floor/             the floor under the versions, see Commit
//	<topic>/tag/<name>/        the versions that a tag has named
//	<topic>/group/<name>/      the states of a group of workers
//	topics/<name>/             the topics that have had a name
//	defaults/                  the settings of new topics
//	notices/<name>/<topic>/    the notices of a topic, of which several may count
//
// So of several writers that want to be next exactly one succeeds, on any store
// that can create an object only where there is none.
type chain struct {
	store  objstore.Store
	pause  func(context.Context, int) error
	folder string // ends in "/"
}

// link is one object of a chain.
type link struct {
	objstore.Entry
	n uint64
}

// folder is the folder of the chain that l belongs to.
func (l link) folder() string { return l.Key[:strings.LastIndexByte(l.Key, '/')+1] }

func (c chain) key(n uint64) string { return fmt.Sprintf("%s%020d", c.folder, n) }

// list lists the objects from number from on, in order. Where the folder holds
// several chains, it lists one after the other.
//
// A listing that is out of order or repeats itself is ErrCorrupt: an old object
// would be taken for the last one, and the last one for an old one, which may be
// deleted.
func (c chain) list(ctx context.Context, from uint64) ([]link, error) {
	return c.some(ctx, from, math.MaxInt)
}

// some is list, but ends after a number of objects.
func (c chain) some(ctx context.Context, from uint64, most int) ([]link, error) {
	last := ""
	if from > 0 {
		last = c.key(from - 1)
	}
	var links []link
	for entry, err := range c.store.List(ctx, c.folder, last) {
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", c.folder, err)
		}
		l := link{Entry: entry}
		digits := entry.Key[strings.LastIndexByte(entry.Key, '/')+1:]
		if l.n, err = strconv.ParseUint(digits, 10, 64); err != nil || len(digits) != 20 {
			return nil, fmt.Errorf("list %s: %s has no number: %w", c.folder, entry.Key, segments.ErrCorrupt)
		}
		if entry.Key <= last || !strings.HasPrefix(entry.Key, c.folder) {
			return nil, fmt.Errorf("list %s: %s is listed after %q: %w", c.folder, entry.Key, last, segments.ErrCorrupt)
		}
		last = entry.Key
		if links = append(links, l); len(links) == most {
			break
		}
	}
	return links, nil
}

// listedAtOnce is how many objects are listed before last looks for a later one. A request lists
// a thousand.
const listedAtOnce = 4000

// last returns the number of the first object, and the last one, from number from on, or false if there is none.
// Few numbers are missing in a long chain. So a later object is found by a guess, which costs a
// GET, and what lies before it is not listed. Of such an object only the number is known.
func (c chain) last(ctx context.Context, from uint64) (first uint64, last link, ok bool, err error) {
	for {
		links, err := c.some(ctx, from, listedAtOnce)
		if err != nil {
			return 0, link{}, false, err
		}
		if len(links) > 0 {
			if !ok {
				first = links[0].n
			}
			last, ok = links[len(links)-1], true
		}
		if len(links) < listedAtOnce {
			return first, last, ok, nil
		}
		for step := uint64(listedAtOnce); ; step *= 2 {
			later, err := c.has(ctx, last.n+step)
			if err != nil {
				return 0, link{}, false, fmt.Errorf("list %s: %w", c.folder, err)
			}
			if !later {
				break
			}
			last = link{n: last.n + step}
		}
		from = last.n + 1
	}
}

// ends picks the last object of each chain.
func ends(links []link) []link {
	var last []link
	for i, l := range links {
		if i+1 == len(links) || links[i+1].folder() != l.folder() {
			last = append(last, l)
		}
	}
	return last
}

// next is the number after the last object.
func (c chain) next(ctx context.Context) (uint64, error) {
	links, err := c.list(ctx, 0)
	if err != nil || len(links) == 0 {
		return 0, err
	}
	return links[len(links)-1].n + 1, nil
}

// create creates object n, as createOnce does.
func (c chain) create(ctx context.Context, n uint64, body []byte) (there []byte, err error) {
	return createOnce(ctx, c.store, c.key(n), body, c.pause)
}

// read reads an object of a chain that belongs to a name into v.
func (c chain) read(ctx context.Context, l link, v interface{ owner() string }) error {
	body, err := c.store.Get(ctx, l.Key, maxObjectBytes)
	if err != nil {
		return fmt.Errorf("read %s: %w", l.Key, err)
	}
	if err := unseal(body, v); err != nil {
		return fmt.Errorf("%s: %w", l.Key, err)
	}
	if !strings.HasSuffix(l.folder(), "/"+EscapeName(v.owner())+"/") {
		return fmt.Errorf("%s: %w: it belongs to %q", l.Key, segments.ErrCorrupt, v.owner())
	}
	return nil
}

// named is the part that all objects of a chain of a name have.
type named struct {
	Name string `json:"name"`
}

func (n named) owner() string { return n.Name }

// has reports whether there is object n. It costs a GET, and reads a byte.
func (c chain) has(ctx context.Context, n uint64) (bool, error) {
	err := c.store.ReadAt(ctx, c.key(n), make([]byte, 1), 0)
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// ErrBehind says that a listing does not fit what is in the store: it lacks a new
// object, or has one that is gone. A commit with this error was not made.
var ErrBehind = exit.RootCause(exit.Retryable, "the store's listing is behind",
	"no data is lost, and earlier commits are kept. Run the same command again later; `compact doctor` tests whether the store can hold topics")

// listAgain calls f again while something that it listed was gone when it read
// it. Then there is something newer, so a few times are enough.
func listAgain(f func() error) error {
	for n := 1; ; n++ {
		err := f()
		gone := errors.Is(err, objstore.ErrNotFound) || errors.Is(err, ErrVersionNotFound)
		if !gone {
			return err
		}
		if n == 4 {
			return fmt.Errorf("%w: %w", ErrBehind, err)
		}
	}
}

// createOnce puts body at key, where other writers may want to put something
// else, and returns what is there then: body, or what another writer has put.
// Its error is ErrUnknown where that cannot be told, or the store's own where
// nothing can have been written. body must be sealed.
//
// The answer to a conditional write can be lost, or be given to a second try of
// the same write. Then "it exists" is about one's own object. So after anything
// but success the key is read back. While nothing is found there, the write may
// still be on its way, so the same bytes are put at the same key again. A writer
// that went on to the next key instead could succeed twice.
func createOnce(ctx context.Context, s objstore.Store, key string, body []byte, pause func(context.Context, int) error) (there []byte, err error) {
	written := false // a write may have taken effect
	for n := 1; ; n++ {
		err := s.Put(ctx, key, bytes.NewReader(body))
		if err == nil {
			return body, nil
		}
		refused := errors.Is(err, objstore.ErrDenied) || errors.Is(err, objstore.ErrFull) || errors.Is(err, objstore.ErrInvalid)
		if refused && !written {
			return nil, err
		}
		written = written || !refused

		there, readErr := s.Get(ctx, key, maxObjectBytes)
		if readErr == nil {
			// Damaged bytes do not tell whose they are. The next read may.
			readErr = unseal(there, new(struct{}))
		}
		if readErr == nil || errors.Is(readErr, ErrUnsupported) {
			return there, nil
		}
		// Each try of a slow store takes minutes, so there is only one.
		isSlow := errors.Is(err, objstore.ErrSlow) || errors.Is(readErr, objstore.ErrSlow)
		if isSlow || pause(ctx, n) != nil {
			return nil, fmt.Errorf("put %s: %w (%w; read back: %w)", key, ErrUnknown, err, readErr)
		}
	}
}

// createSame is createOnce for an object that all writers would make alike. It
// reports whether it is there now.
func (t *Topic) createSame(ctx context.Context, key string, body []byte) (bool, error) {
	there, err := createOnce(ctx, t.store, key, body, t.env.Pause)
	if err != nil {
		return false, fmt.Errorf("topic %q: %w", t.Name(), err)
	}
	return slices.Equal(there, body), nil
}
