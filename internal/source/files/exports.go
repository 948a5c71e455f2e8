package files

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// An export is the files that are together the whole state. Usually these are all files that were found. With the option
// newest, each file or subfolder is one, and the last complete one counts.
//
// The parts of an export appear one by one, and those that are there look like a whole table. So Spark, Hadoop and others
// write an empty file _SUCCESS last. Once an export of a source has had one, later exports wait for theirs.

const successName = "_SUCCESS"

// export is the files of one state.
type export struct {
	name  string // its path below the folder that was named; "" unless it is one of several
	files []*File

	unfinished string // a file that shows that it is still written, or ""
}

// choice is what an import does with the exports that it has found.
type choice struct {
	*export          // that is applied; nil if none is complete
	details []string // for the record of the export

	usesSuccess bool    // the export or an earlier one has a _SUCCESS, and the topic does not know that yet
	waiting     []*File // of later exports
	waitsFor    string  // what the last of these lacks

	hasReturned bool // the topic has had a later export, which is gone

	doubt, warning string // for the import that applies the export
}

// detailWritten is the detail of an export that says when the last of its files and markers was written, in nanoseconds.
const detailWritten = "written"

// detailOf returns the value of a detail, or "".
func detailOf(record manifest.ExportRecord, name string) string {
	for _, detail := range record.Details {
		if value, ok := strings.CutPrefix(detail, name); ok {
			return value
		}
	}
	return ""
}

func (j *job) successSource() string { return "\x00success:" + j.Source }

// chooseExport returns the last complete export. m is nil if there is no topic yet.
func (j *job) chooseExport(ctx context.Context, m *manifest.Manifest, in Found) (c choice, err error) {
	var record manifest.ExportRecord
	var knowsSuccess bool
	if m != nil && j.Source != "" && in.isSet {
		if record, err = m.ExportRecord(ctx, j.snapshotSource()); err != nil {
			return c, err
		}
		if _, knowsSuccess, err = m.Source(ctx, j.successSource()); err != nil {
			return c, err
		}
	}
	var applied time.Time
	if n, err := strconv.ParseInt(detailOf(record, detailWritten), 10, 64); err == nil {
		applied = time.Unix(0, n)
	}

	exports, needsSuccess := j.exportsOf(in), knowsSuccess
	var written time.Time
	for _, e := range exports {
		at, lacks := e.success(in.markers, applied)
		isKnown := needsSuccess && lacks != "" && e.name == record.Name && j.exportAs(record, e.files, m).Files == record.Files
		switch {
		case j.Format.AllowIncomplete, isKnown:
		case j.Newest && e.unfinished != "":
			c.waiting, c.waitsFor = append(c.waiting, e.files...), e.unfinished+" to be gone"
			continue
		case needsSuccess && lacks != "":
			c.waiting, c.waitsFor = append(c.waiting, e.files...), lacks
			continue
		}
		c.export, c.waiting, written = e, nil, at
		needsSuccess = needsSuccess || lacks == ""
	}
	c.usesSuccess = needsSuccess && !knowsSuccess && j.Source != ""
	if c.export == nil {
		return c, nil
	}
	if !written.IsZero() {
		c.details = append(c.details, fmt.Sprint(detailWritten, written.UnixNano()))
	}
	if j.Newest {
		c.checkNewest(exports, record.Name)
	}
	return c, nil
}

// checkNewest looks for signs that the chosen export is not the newest one. applied is the name of the one that the topic has.
func (c *choice) checkNewest(exports []*export, applied string) {
	pair := []*File{exportPath(applied), exportPath(c.name)}
	if applied != "" && applied != c.name && shapeOf(applied) == shapeOf(c.name) && ordered(pair)[0].ID == "/"+c.name {
		if len(c.waiting) > 0 {
			c.export = nil // the later one is being written again
			return
		}
		c.hasReturned = true
		c.warning = fmt.Sprintf("the export %s is gone, so the topic goes back to %s", applied, c.name)
	}
	var rival *export // the one that was written last, so that each new one raises the doubt again
	for _, e := range exports[:slices.Index(exports, c.export)] {
		if doubt := c.doubtAbout(e); doubt != "" && (rival == nil || !e.modified().Before(rival.modified())) {
			rival, c.doubt = e, doubt
		}
	}
	if rival != nil {
		c.details = append(c.details, "later"+hex.EncodeToString([]byte(rival.name)))
	}
}

// exportPath returns a stand-in for the name of an export.
func exportPath(name string) *File { return &File{ID: "/" + name, Depth: strings.Count(name, "/")} }

var (
	partWord     = lazy.Regexp(`(?i)(?:^|[^a-z])(?:part|chunk|shard|slice)[-_]?[0-9]+`)
	revisionWord = lazy.Regexp(`(?i)(^|[^a-z])((v|rev|run|version)[-_]?[0-9]|corr|fix|final)|\([0-9]+\)`)
)

// partsTime is how close together two files of one date are written if they may be parts of one export.
const partsTime = 5 * time.Minute

// doubtAbout says why an export may not replace one that sorts before it, or returns "".
func (e *export) doubtAbout(other *export) string {
	path, otherPath := exportPath(e.name), exportPath(other.name)
	name, otherName := routeOf(path).rest, routeOf(otherPath).rest
	lead := e.modified().Sub(other.modified())
	areDated := moment().MatchString(name) && moment().MatchString(otherName)
	areFiles := !strings.HasSuffix(e.name, "/") && !strings.HasSuffix(other.name, "/")
	var mayBeNewer, mayBePart bool
	switch {
	case routeOf(otherPath).isArchived && !routeOf(path).isArchived: // a move may have renewed its time
	case areFiles && name != otherName && partWord().ReplaceAllString(name, "") == partWord().ReplaceAllString(otherName, ""):
		mayBePart = true
	case haveAmbiguousTimes(otherName, name):
		mayBeNewer = lead <= 0
	case shapeOf(name) == shapeOf(otherName) && yearFirst([]string{otherName, name}) != nil:
	case areDated && isDatedBefore(otherPath, path):
	case areDated && isDatedBefore(path, otherPath):
		mayBeNewer = true
	case areDated:
		mayBeNewer, mayBePart = lead < 0, lead < partsTime && !revisionWord().MatchString(name)
	case shapeOf(e.name) != shapeOf(other.name):
		mayBeNewer = lead <= 0
	default:
		mayBeNewer = lead < -copyTime
	}
	switch {
	case mayBeNewer:
		return fmt.Sprintf("%s is the last export by its name, but %s may be newer; remove the older one, and give exports names that sort by time", e.name, other.name)
	case mayBePart:
		return fmt.Sprintf("%s was taken for a whole export, but %s may be another part of it; put the parts of each export into a folder of their own", e.name, other.name)
	}
	return ""
}

func (e *export) modified() time.Time {
	return slices.MaxFunc(e.files, func(a, b *File) int { return a.modified.Compare(b.modified) }).modified
}

// success returns when an export and its markers were last written. If a file has no marker in or above its folder, it says
// which is lacking instead. A marker is left over if it was there when an earlier export was applied, and its files were not.
func (e *export) success(markers map[string]time.Time, applied time.Time) (written time.Time, lacks string) {
	for _, f := range e.files {
		var marked time.Time
		found := ""
		top := routeOf(f).root + strings.TrimSuffix(e.name, f.Base())
		for folder := range foldersOf(f.ID) {
			if at, ok := markers[folder]; ok && len(folder) >= len(top) && (found == "" || at.After(marked)) {
				marked, found = at, folder
			}
		}
		switch {
		case found == "":
			return time.Time{}, top + successName
		case !applied.IsZero() && !marked.After(applied) && f.modified.After(applied):
			return time.Time{}, "a new " + found + successName
		}
		written = slices.MaxFunc([]time.Time{written, marked, f.modified}, time.Time.Compare)
	}
	return written, ""
}

// exportFolder matches the folder of an export. That of a date can have several levels, as in 2026/12/01/.
var exportFolder = lazy.Regexp(`^(?:(?:year=)?20[0-9]{2}/(?:(?:month=)?[0-9]{1,2}/)?)?[^/]+/`)

// exportsOf returns the exports among some files, in their order.
func (j *job) exportsOf(in Found) (exports []*export) {
	if !j.Newest {
		return []*export{{files: in.Files, unfinished: in.lastUnfinished()}}
	}
	byPath := make(map[string]*export)
	for _, f := range in.Files {
		root := routeOf(f).root
		name := f.ID[len(root):]
		// An archive holds exports, and is none itself.
		archive, below, isBelow := strings.Cut(name, "/")
		if !isBelow || !isArchive(archive) {
			below = name
		}
		if folder := exportFolder().FindString(below); folder != "" {
			name = name[:len(name)-len(below)] + folder
		}
		if len(j.Files) > 1 && f.isOfSet { // each argument is one, as when a shell has expanded a pattern
			name = ""
		}
		e := byPath[root+name]
		if e == nil {
			e = &export{name: name}
			if i := slices.IndexFunc(in.unfinished, func(u *File) bool { return strings.HasPrefix(u.ID, root+name) }); i >= 0 && root+name != f.ID {
				e.unfinished = in.unfinished[i].Name
			}
			byPath[root+name], exports = e, append(exports, e)
		}
		e.files = append(e.files, f)
	}
	return exports
}

// checkRepeated is ingest.SnapshotSettings.CheckRepeated for the files of one folder or pattern. The parts of one export share
// no keys. If many keys are in several files, these are several exports, and together they would never delete a row.
func (t *target) checkRepeated(keys, all int64) error {
	switch {
	case keys*100 < all:
		t.Doubts.Raise(manifest.DoubtInput, "%d keys are in several files of the snapshot, and the last file has won", keys)
		return nil
	case t.Newest:
		return option.Errorf("%w: %d keys are in several files of the newest export; with {newest}, each file or subfolder of the source must be one whole export",
			ingest.ErrDeletes, keys)
	}
	return option.Errorf("%w: %d keys are in several files, which together are taken for one export; if each file or subfolder is a whole export, add {newest true}",
		ingest.ErrDeletes, keys)
}

// exportGaps keeps a resync from taking an export that the topic waits for. A first import would not know that it is incomplete.
func (j *job) exportGaps(ctx context.Context, m *manifest.Manifest, in Found) (source.Gaps, error) {
	if len(in.Files) == 0 {
		return source.Gaps{Lost: "an export"}, nil
	}
	c, err := j.chooseExport(ctx, m, in)
	if err != nil || c.export != nil {
		return source.Gaps{}, err
	}
	return source.Gaps{Lost: "a complete export (it waits for " + c.waitsFor + ")", HasHoles: true}, nil
}

// markersOf returns the pattern of the markers that belong to the files of a pattern, or "". Files with names of their own,
// as in customers-*.csv, may share their folder with other exports.
func markersOf(pattern string) string {
	folder, name := path.Split(pattern)
	if strings.HasPrefix(name, "*") || strings.HasPrefix(name, "part") || !strings.ContainsAny(name, wildcards) {
		return folder + successName
	}
	return ""
}

// addLocalMarker notes a marker of this machine, unless it has just been removed.
func (in *Found) addLocalMarker(name string) error {
	info, err := os.Stat(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	in.addMarker(localFile(filepath.Clean(name), info))
	return nil
}

func (in *Found) addMarker(f *File) {
	if in.markers == nil {
		in.markers = make(map[string]time.Time)
	}
	in.markers[f.folder()] = f.modified
}
