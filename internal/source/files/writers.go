package files

import (
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// Many folders have several writers, each with its own keys: a region, a shard, or a partition of Kafka. The order of paths
// puts the files of one writer behind those of another, so most new files come before one that the topic has read:
//
//	partition=0/t+0+0000000000.json
//	partition=0/t+0+0000000100.json   is new
//	partition=1/t+1+0000000000.json   was read
//
// A file that comes before a later one of its own writer is late. Between writers the names cannot tell, so the keys decide: the
// order of two files does not matter if they share no key. That costs reads. Once writers have shared no key in several imports,
// they count as parallel. Their files are still compared, but one that is gone or too large for that causes no doubt.

const (
	comparedFiles  = 32      // later files that a new one is compared with
	comparedKeys   = 1 << 20 // of one new file, and of all later files together
	parallelAfter  = 3       // imports without a shared key
	parallelGroups = 100     // that a summary keeps
)

var (
	// moment matches a date that begins with its year, and the time after it.
	moment = lazy.Regexp(`(?:^|[^0-9])20[0-9]{2}` +
		`(?:[-_/.]?(?:0[1-9]|1[0-2])[-_/.]?[0-3][0-9]|/month=[0-9]{1,2}(?:/day=[0-9]{1,2})?)` +
		`(?:(?:[-_/.:T ]|/hour=|/minute=)?[0-9]{2}){0,3}[0-9]*`)

	lastNumber  = lazy.Regexp(`[0-9]+([^0-9]*)$`)
	columnValue = lazy.Regexp(`=[^/]*/`)
)

// writerOf returns what the paths of one writer have in common: all but their dates and their last number.
func writerOf(f *File) string {
	folder, name := f.home(), f.Base()
	stem, _, _ := strings.Cut(name, ".")
	writer := moment().ReplaceAllString(folder+name, "*")
	if hasDigit(moment().ReplaceAllString(stem, "")) || writer == folder+name {
		writer = lastNumber().ReplaceAllString(writer, "*$1")
	}
	return writer
}

// writerGroupOf returns what writers that belong together have in common, such as the partitions of a table.
func writerGroupOf(f *File) string {
	name, _ := cutRandomID(f.Base())
	return shapeOf(columnValue().ReplaceAllString(f.home(), "=/") + name)
}

// dateOf returns the digits of the first date in a path and of the time after it, or "".
func dateOf(f *File) string { return joinNumbers(moment().FindString(routeOf(f).rest)) }

// joinNumbers returns the numbers of a text, each with an even number of digits.
func joinNumbers(text string) (joined string) {
	for _, number := range digits().FindAllString(text, -1) {
		joined += strings.Repeat("0", len(number)%2) + number
	}
	return joined
}

// isDatedBefore reports whether both paths have a date, and that of a is the earlier one.
func isDatedBefore(a, b *File) bool {
	x, y := dateOf(a), dateOf(b)
	n := min(len(x), len(y))
	return x[:n] < y[:n]
}

// successor is a file that the topic has read, and that comes after a new one.
type successor struct {
	name   *File // has its place in the order
	listed *File // nil if it is gone
}

// excuseOtherWriters takes back the lateness of files whose order does not matter.
func (c *orderChecker) excuseOtherWriters(steps []step, full *fullInventory) error {
	if c.fileOrder == source.ByTime {
		// While no file is gone, findMisordered can tell from the keys whether a late file matters.
		if !slices.ContainsFunc(full.deliveries, func(d *delivery) bool { return d.matters() && !d.isListed() }) {
			for i := range steps {
				steps[i].precedes = nil
			}
		}
		return nil
	}
	names, read, late := c.timeline(steps, full)
	var later []successor                  // the nearest one is the last
	lastOfWriter := make(map[string]*File) // that the topic has read
	keys := newKeyCache(c.probe)
	isDisjoint := make(map[string]bool) // by group
	first := slices.IndexFunc(names, func(name *File) bool { return late[name] != nil })
	for _, name := range slices.Backward(names[first:]) {
		writer := writerOf(name)
		if s := late[name]; s != nil && len(later) > 0 {
			_, randomID := cutRandomID(name.Base())
			s.precedes = lastOfWriter[writer]
			isLateForItsWriter := s.precedes != nil && randomID == "" && !areOfSameTime(name, s.precedes)
			if !isLateForItsWriter {
				conflicting, err := c.findConflict(s.file, name, later, keys, isDisjoint)
				if err != nil {
					return err
				}
				s.precedes = conflicting
			}
		}
		if listed, isRead := read[name]; isRead {
			later = append(later, successor{name, listed})
			if lastOfWriter[writer] == nil {
				lastOfWriter[writer] = name
			}
		}
	}
	c.summary.countParallel(isDisjoint)
	return nil
}

// timeline returns stand-ins for the late files and for those that the topic has rows of, in their order. The maps lead from
// a stand-in to the listed file, or to its step.
func (c *orderChecker) timeline(steps []step, full *fullInventory) (names []*File, read map[*File]*File, late map[*File]*step) {
	read, late = make(map[*File]*File), make(map[*File]*step)
	isNamed := make(map[string]bool)
	for i := range steps {
		s := &steps[i]
		k := full.listed[s.file]
		isRead := k != nil && k.delivery.matters()
		if !isRead && !s.isLate() {
			continue
		}
		name := c.folder.firstName(s.file, s.note)
		if isRead {
			name = new(*k.delivery.first)
			read[name] = s.file
		}
		if s.isLate() {
			late[name] = s
		}
		name.Size, name.modified = s.file.Size, s.file.modified
		names, isNamed[name.ID] = append(names, name), true
	}
	if !c.folder.givesOrder() {
		return names, read, late
	}
	gone := full.namesIn(c.folder)
	if mark := c.summary.mark(c.folder); mark != nil {
		gone = append(gone, mark)
	}
	for _, name := range gone {
		if !isNamed[name.ID] {
			names, isNamed[name.ID], read[name] = append(names, name), true, nil
		}
	}
	return ordered(names), read, late
}

// findConflict returns a later file of another writer whose rows a new file may replace, or nil. name stands for f.
// isDisjoint gets what the keys have shown about the group of f.
func (c *orderChecker) findConflict(f, name *File, later []successor, keys *keyCache, isDisjoint map[string]bool) (*File, error) {
	group := writerGroupOf(name)
	isParallel := c.summary.areParallel(group)
	var newer, others []successor // by the dates in their paths
	for _, next := range later {
		if areOfSameTime(name, next.name) {
			continue
		}
		isNewer := isDatedBefore(name, next.name)
		switch {
		case next.listed == nil && !isNewer && (isParallel || seemConcurrent(name, next.name)):
		case next.listed == nil, isNewer && len(newer) == comparedFiles:
			return next.name, nil
		case isNewer:
			newer = append(newer, next)
		default:
			others = append(others, next)
		}
	}
	slices.SortStableFunc(others, func(a, b successor) int { return compareTimes(b.listed, a.listed) })
	compared := slices.Concat(newer, others[:min(len(others), comparedFiles-len(newer))])
	for i, next := range compared {
		areShared, areWhole, err := keys.compare(f, next.listed)
		if err != nil {
			return nil, err
		}
		if areShared {
			isDisjoint[group] = false
		}
		isTrusted := (isParallel && i >= len(newer)) || seemConcurrent(name, next.name)
		if areShared || (!areWhole && !isTrusted) {
			return next.listed, nil
		}
	}
	if _, isKnown := isDisjoint[group]; !isKnown && len(compared) > 0 {
		isDisjoint[group] = true
	}
	return nil, nil
}

// partitionName matches the paths that Kafka Connect, and programs that follow Hive, give to partitions.
var partitionName = lazy.Regexp(`\+[0-9]+\+[0-9]+\.|=[^/0-9][^/]*/|partition=[0-9]+/`)

// seemConcurrent reports whether the names alone suggest that a file is no older than a later one of another writer.
func seemConcurrent(f, later *File) bool {
	if isDatedBefore(f, later) {
		return false
	}
	if writerGroupOf(f) == writerGroupOf(later) && partitionName().MatchString(f.ID[len(routeOf(f).root):]) {
		return true
	}
	x, y := routeOf(f), routeOf(later)
	return x.labels != y.labels && hasDigit(x.rest) && shapeOf(x.rest) == shapeOf(y.rest) && padded(x.rest) >= padded(y.rest)
}

// areParallel reports whether the writers of a group have shared no key in several imports.
func (s *summary) areParallel(group string) bool { return s.Parallel[group] >= parallelAfter }

// countParallel notes which groups of writers have shared no key in this import.
func (s *summary) countParallel(isDisjoint map[string]bool) {
	counts := make(map[string]int) // copies of the summary share its map
	maps.Copy(counts, s.Parallel)
	for _, group := range slices.Sorted(maps.Keys(isDisjoint)) {
		count, isKnown := counts[group]
		switch {
		case !isDisjoint[group]:
			delete(counts, group)
		case isKnown || len(counts) < parallelGroups:
			counts[group] = min(count+1, parallelAfter)
		}
	}
	s.Parallel = counts
}

// shareKeys reports whether files of different folders may share a key. Many files are not compared.
func shareKeys(probe probe, files []*File) (bool, error) {
	if len(files) > 2*comparedFiles {
		return true, nil
	}
	keys := newKeyCache(probe)
	for i, f := range files {
		for _, next := range files[i+1:] {
			if f.folder() == next.folder() {
				continue
			}
			if areShared, areWhole, err := keys.compare(f, next); areShared || !areWhole || err != nil {
				return true, err
			}
		}
	}
	return false, nil
}

// keyCache keeps the keys of the later files, and those of the last new file that was compared with them.
type keyCache struct {
	probe probe
	later map[*File]keySet
	count int // of the keys in later

	file *File
	keys keySet // of file
}

func newKeyCache(probe probe) *keyCache {
	return &keyCache{probe: probe, later: make(map[*File]keySet)}
}

// compare reports whether a new file and a later one share a key, and whether all their keys were compared.
func (k *keyCache) compare(f, later *File) (areShared, areWhole bool, _ error) {
	if k.file != f {
		keys, err := k.probe.keys(f, comparedKeys)
		if err != nil {
			return false, false, err
		}
		k.file, k.keys = f, keys
	}
	other, isKnown := k.later[later]
	if !isKnown {
		var err error
		if other, err = k.probe.keys(later, comparedKeys-k.count); err != nil {
			return false, false, err
		}
		k.later[later] = other
		k.count += len(other.hashes)
	}
	if k.keys.countShared(other) > 0 {
		return true, true, nil
	}
	return false, k.keys.isWhole && other.isWhole, nil
}
