package files

import (
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// Two paths are the same file if they have the same name in the same folder, with symbolic links resolved. A topic
// keeps knowing a file by the path under which it first came, because a link such as "current" can later lead to a
// copy of the folder. If that path has a link, the topic also stores an alias from the resolved path to it. The alias
// reserves the names of the state and of the cursor, so of two imports that meet a new file by different paths only one adds it.

// resolver finds the other paths of local files. It resolves each folder once.
type resolver struct {
	plainFolder string // the last one whose path has no link

	folders map[string]string // resolved, by their paths

	// The working directory as the shell has reached it, and resolved. Earlier releases stored no aliases, so a file that
	// they have added is found only by trying the path that it probably had.
	shellFolder, workFolder string
}

func newResolver() *resolver {
	r := &resolver{folders: make(map[string]string)}
	if folder, err := os.Getwd(); err == nil {
		r.shellFolder = filepath.ToSlash(folder)
		r.workFolder = r.folder(r.shellFolder)
	}
	return r
}

func (r *resolver) folder(name string) string {
	if _, isKnown := r.folders[name]; !isKnown {
		r.folders[name] = filepath.ToSlash(withoutLinks(filepath.FromSlash(name)))
	}
	return r.folders[name]
}

// complete sets the other paths of a file.
func (r *resolver) complete(f *File) {
	f.resolved, f.fromShell = f.ID, f.ID
	if !f.isLocal {
		return // an object or a stream
	}
	if folder := f.folder(); folder != r.plainFolder {
		f.resolved = path.Join(r.folder(path.Dir(f.ID)), f.Base())
		if f.resolved == f.ID {
			r.plainFolder = folder
		}
	}
	if rest, isBelow := strings.CutPrefix(f.resolved, r.workFolder+"/"); isBelow && r.workFolder != "" {
		f.fromShell = path.Join(r.shellFolder, rest)
	}
}

// spellings are the ways to name a file. The first is as it was found.
var spellings = []func(*File) string{
	func(f *File) string { return f.ID },
	func(f *File) string { return f.resolved },
	func(f *File) string { return f.fromShell },
}

// identity is the path under which a set has a file. A new file keeps its ID.
type identity struct {
	id       string
	state    manifest.Source
	hasState bool
	aliases  []manifest.Source // of a new file; they must be stored before its rows
}

// lookedUp is how many files are looked up together.
const lookedUp = 4096

// identifyAll calls found with the index and the identity of each of some files. It takes them in the order in which a large set stores
// them, so that it reads that list once, whatever the order of the files is.
func identifyAll(set setName, stored storedSources, files []*File, found func(int, identity)) error {
	order := make([]int, len(files))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(files[a].ID, files[b].ID) })
	for some := range slices.Chunk(order, lookedUp) {
		near := prefetched{storedSources: stored, isAsked: make(map[string]bool, len(some))}
		for _, i := range some {
			for _, spell := range spellings {
				near.isAsked[set.state(spell(files[i]))] = true
			}
		}
		var err error
		near.known, err = stored.getAll(slices.Collect(maps.Keys(near.isAsked)))
		if err != nil {
			return err
		}
		for _, i := range some {
			one, err := identify(set, near, files[i])
			if err != nil {
				return err
			}
			found(i, one)
		}
	}
	return nil
}

// prefetched answers for some names without a lookup.
type prefetched struct {
	storedSources
	isAsked map[string]bool
	known   map[string]manifest.Source
}

func (p prefetched) get(name string) (manifest.Source, bool, error) {
	if !p.isAsked[name] {
		return p.storedSources.get(name)
	}
	s, isKnown := p.known[name]
	return s, isKnown, nil
}

// identify tries the spellings of a file until it finds one that the set knows.
func identify(set setName, stored storedSources, f *File) (identity, error) {
	hasOneSpelling := f.resolved == f.ID && f.fromShell == f.ID
	var tried []string
	for _, spell := range spellings {
		id := spell(f)
		if slices.Contains(tried, id) {
			continue
		}
		tried = append(tried, id)
		state, hasState, err := stored.get(set.state(id))
		if err == nil && state.Target() != "" {
			id = state.Target()
			state, hasState, err = stored.get(set.state(id))
			return identity{id: id, state: state, hasState: hasState}, err
		}
		if err != nil || hasState || hasOneSpelling {
			return identity{id: id, state: state, hasState: hasState}, err
		}
		// A file gets its state only after its last line.
		if _, hasCursor, err := stored.get(set.cursor(id)); err != nil || hasCursor {
			return identity{id: id}, err
		}
	}
	found := identity{id: f.ID}
	if f.resolved != f.ID {
		found.aliases = []manifest.Source{manifest.Alias(set.state(f.resolved), f.ID), manifest.Alias(set.cursor(f.resolved), f.ID)}
	}
	return found, nil
}
