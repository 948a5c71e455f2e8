package files

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// Many folders have several writers, each with its own keys: a region, a shard, or a partition of Kafka. The files of one
// writer are a lane. The order of paths puts one lane behind another, so most new files come before one that the topic has read:
//
//	partition=0/t+0+0000000000.json
//	partition=0/t+0+0000000100.json   is new
//	partition=1/t+1+0000000000.json   was read
//
// A file that comes before a later one of its own lane is late. Between lanes the names cannot tell, so the keys decide: the
// order of two files does not matter if they share no key. That costs reads. Once lanes have shared no key in several imports,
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

// laneOf returns what the paths of one lane have in common: all but their dates and their last number.
func laneOf(f *File) string {
	folder, name := f.home(), f.Base()
	stem, _, _ := strings.Cut(name, ".")
	lane := moment().ReplaceAllString(folder+name, "*")
	if hasDigit(moment().ReplaceAllString(stem, "")) || lane == folder+name {
		lane = lastNumber().ReplaceAllString(lane, "*$1")
	}
	return lane
}

// laneGroupOf returns what lanes that belong together have in common, such as the partitions of a table.
func laneGroupOf(f *File) string {
	name, _ := cutRandomID(f.Base())
	return shapeOf(columnValue().ReplaceAllString(f.home(), "=/") + name)
}

// isDatedBefore reports whether both paths have a date, and that of a is the earlier one.
func isDatedBefore(a, b *File) bool {
	dateOf := func(f *File) (date string) {
		for _, number := range digits().FindAllString(moment().FindString(routeOf(f).rest), -1) {
			date += strings.Repeat("0", len(number)%2) + number
		}
		return date
	}
	x, y := dateOf(a), dateOf(b)
	n := min(len(x), len(y))
	return x[:n] < y[:n]
}

// successor is a file that the topic has read, and that comes after a new one.
type successor struct {
	name   *File // has its place in the order
	listed *File // nil if it is gone
}

// clearParallel takes back the lateness of files whose order does not matter. v may be nil.
func (s *fileSet) clearParallel(ctx context.Context, files []*File, v *inventory) (err error) {
	isLate := func(f *File) bool { return !s.members[f.ID].isRead && s.members[f.ID].precedes != nil }
	if !slices.ContainsFunc(files, isLate) {
		return nil
	}
	if v == nil {
		if v, err = s.takeInventory(ctx, files); err != nil {
			return err
		}
	}
	if s.FileOrder == source.ByTime {
		s.clearLateByTime(files, v)
		return nil
	}
	names, read, late := s.timeline(files, v, isLate)
	var later []successor // the nearest one is the last
	lanes := make(map[string]*File)
	keys := keySets{set: s, byFile: make(map[*File]keySet)}
	isDisjoint := make(map[string]bool) // by group
	first := slices.IndexFunc(names, func(name *File) bool { return late[name] != nil })
	for _, name := range slices.Backward(names[first:]) {
		lane := laneOf(name)
		if f := late[name]; f != nil && len(later) > 0 {
			m := s.members[f.ID]
			_, randomID := cutRandomID(name.Base())
			if own := lanes[lane]; own != nil && randomID == "" && !areOfSameTime(name, own) {
				m.precedes = own
			} else {
				m.precedes, err = s.endangered(ctx, f, name, later, &keys, isDisjoint)
				if err != nil {
					return err
				}
			}
			s.members[f.ID] = m
		}
		if listed, isRead := read[name]; isRead {
			later = append(later, successor{name, listed})
			if lanes[lane] == nil {
				lanes[lane] = name
			}
		}
	}
	s.countParallel(isDisjoint)
	return nil
}

// timeline returns stand-ins for the late files and for those that the topic has rows of, in their order. The maps lead from
// a stand-in to the listed file.
func (s *fileSet) timeline(files []*File, v *inventory, isLate func(*File) bool) (names []*File, read, late map[*File]*File) {
	read, late = make(map[*File]*File), make(map[*File]*File)
	isNamed := make(map[string]bool)
	for _, f := range files {
		k := v.listed[f]
		isRead := k != nil && k.delivery.matters()
		if !isRead && !isLate(f) {
			continue
		}
		name := s.firstName(f)
		if isRead {
			name = new(*k.delivery.first)
			read[name] = f
		}
		if isLate(f) {
			late[name] = f
		}
		name.Size, name.modified = f.Size, f.modified
		names, isNamed[name.ID] = append(names, name), true
	}
	if s.root == "" {
		return names, read, late // the arguments give the order
	}
	gone := s.namesInPlace(v)
	if mark := s.mark(); mark != nil {
		gone = append(gone, mark)
	}
	for _, name := range gone {
		if !isNamed[name.ID] {
			names, isNamed[name.ID], read[name] = append(names, name), true, nil
		}
	}
	return ordered(names), read, late
}

// endangered returns a later file of another lane whose rows a new file may replace, or nil. name stands for f.
// isDisjoint gets what the keys have shown about the group of f.
func (s *fileSet) endangered(ctx context.Context, f, name *File, later []successor, keys *keySets, isDisjoint map[string]bool) (*File, error) {
	group := laneGroupOf(name)
	isParallel := s.summary.Parallel[group] >= parallelAfter
	var newer, others []successor // by the dates in their paths
	for _, next := range later {
		if areOfSameTime(name, next.name) {
			continue
		}
		isNewer := isDatedBefore(name, next.name)
		switch {
		case next.listed == nil && !isNewer && (isParallel || areAbreast(name, next.name)):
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
		areShared, areWhole, err := keys.compare(ctx, f, next.listed)
		if err != nil {
			return nil, err
		}
		if areShared {
			isDisjoint[group] = false
		}
		isTrusted := isParallel && i >= len(newer) || areAbreast(name, next.name)
		if areShared || !areWhole && !isTrusted {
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

// areAbreast reports whether the names alone suggest that a file is no older than a later one of another lane.
func areAbreast(f, later *File) bool {
	if isDatedBefore(f, later) {
		return false
	}
	if laneGroupOf(f) == laneGroupOf(later) && partitionName().MatchString(f.ID[len(routeOf(f).root):]) {
		return true
	}
	x, y := routeOf(f), routeOf(later)
	return x.labels != y.labels && hasDigit(x.rest) && shapeOf(x.rest) == shapeOf(y.rest) && padded(x.rest) >= padded(y.rest)
}

// countParallel notes in the summary which groups of lanes have shared no key in this import.
func (s *fileSet) countParallel(isDisjoint map[string]bool) {
	for group, is := range isDisjoint {
		count, isKnown := s.summary.Parallel[group]
		switch {
		case !is:
			delete(s.summary.Parallel, group)
		case s.summary.Parallel == nil:
			s.summary.Parallel = map[string]int{group: 1}
		case isKnown || len(s.summary.Parallel) < parallelGroups:
			s.summary.Parallel[group] = min(count+1, parallelAfter)
		}
	}
}

// shareKeys reports whether files of different folders may share a key. Many files are not compared.
func (s *fileSet) shareKeys(ctx context.Context, files []*File) (bool, error) {
	if len(files) > 2*comparedFiles {
		return true, nil
	}
	keys := keySets{set: s, byFile: make(map[*File]keySet)}
	for i, f := range files {
		for _, next := range files[i+1:] {
			if f.folder() == next.folder() {
				continue
			}
			if areShared, areWhole, err := keys.compare(ctx, f, next); areShared || !areWhole || err != nil {
				return true, err
			}
		}
	}
	return false, nil
}

// keySet has the sorted hashes of the keys of a file. Two keys with the same hash only cause a doubt.
type keySet struct {
	hashes  []uint64
	isWhole bool // else it has only the first keys
}

// keySets reads the keys of files. It keeps those of the later files, and of the last new one.
type keySets struct {
	set    *fileSet
	byFile map[*File]keySet
	count  int // of the keys in byFile

	file *File
	keys keySet // of file
}

// compare reports whether a new file and a later one share a key, and whether all their keys were compared.
func (k *keySets) compare(ctx context.Context, f, later *File) (areShared, areWhole bool, err error) {
	if k.file != f {
		if k.keys, err = k.set.keysOf(ctx, f, comparedKeys); err != nil {
			return false, false, err
		}
		k.file = f
	}
	other, isKnown := k.byFile[later]
	if !isKnown {
		if other, err = k.set.keysOf(ctx, later, comparedKeys-k.count); err != nil {
			return false, false, err
		}
		k.byFile[later] = other
		k.count += len(other.hashes)
	}
	for a, b := k.keys.hashes, other.hashes; len(a) > 0 && len(b) > 0; {
		switch {
		case a[0] == b[0]:
			return true, true, nil
		case a[0] < b[0]:
			a = a[1:]
		default:
			b = b[1:]
		}
	}
	return false, k.keys.isWhole && other.isWhole, nil
}

// keysOf reads about so many keys of a file at most. Those of bad records do not count.
func (s *fileSet) keysOf(ctx context.Context, f *File, limit int) (keys keySet, _ error) {
	if f.stream != nil || limit <= 0 {
		return keys, nil
	}
	err := s.lookAt(ctx, f, func(records *format.Reader) error {
		var rec format.Record
		for len(keys.hashes) < limit {
			switch err := records.Next(&rec); {
			case err == io.EOF, errors.Is(err, format.ErrCutOff):
				keys.isWhole = true
				return nil
			case errors.Is(err, format.ErrBadRecord):
				continue
			case err != nil || rec.Truncates != nil:
				return err
			}
			for _, m := range rec.Messages {
				if m.Key != nil {
					keys.hashes = append(keys.hashes, xxhash.Sum64(m.Key))
				}
			}
		}
		return nil
	})
	if endsComparison(err) {
		err = nil
	}
	slices.Sort(keys.hashes)
	return keys, err
}
