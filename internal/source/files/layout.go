package files

import (
	"context"
	"io/fs"
	"iter"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
)

// This file has what the names of files and folders mean to the programs that write them.

// hiveNull is the value in the name of a folder whose rows have a null.
const hiveNull = "__HIVE_DEFAULT_PARTITION__"

// folderColumns returns the columns that folders such as region=eu give to the rows of a file. These are
// the folders below the one that was named, and that one and its parents as long as each is of this form. So
// a file has the same columns however it is named, and a far parent with = in its name gives none.
func (f *File) folderColumns() (columns []format.Constant) {
	folders := strings.Split(f.ID, "/")
	slices.Reverse(folders)
	for i, folder := range folders[1:] {
		name, value, isColumn := strings.Cut(folder, "=")
		if isColumn = isColumn && name != ""; !isColumn && i >= f.Depth {
			break
		}
		name = unescape(name)
		if isColumn && !slices.ContainsFunc(columns, func(c format.Constant) bool { return c.Name == name }) {
			columns = append(columns, format.Constant{Name: name, Value: unescape(value), IsNull: value == hiveNull})
		}
	}
	slices.Reverse(columns)
	return columns
}

// unescape replaces %2F and the like. Some writers escape nothing.
func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil && utf8.ValidString(plain) {
		return plain
	}
	return text
}

// foldersOf yields the beginnings of a path that end with a slash, the shortest first.
func foldersOf(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := range len(name) {
			if name[i] == '/' && !yield(name[:i+1]) {
				return
			}
		}
	}
}

// tableMarks are the files by which the folder of a table is known: they lie in a folder, and have an ending.
var tableMarks = []struct{ kind, folder, ending string }{
	{"Delta Lake", "_delta_log/", ""},
	{"Iceberg", "metadata/", ".metadata.json"},
	{"Hudi", ".hoodie/", ""},
}

// errTable refuses the files of a table. Only its log says which of their rows count.
func errTable(folder, kind string) error {
	return source.Usagef("%s is a table of %s, whose files also have rows that were deleted or replaced", folder, kind).
		WithHint("export its rows to a Parquet file with an engine that reads such tables, and ingest that with {snapshot true}")
}

// refuseMark returns an error if a file marks the folder of a table.
func refuseMark(id string) error {
	for _, m := range tableMarks {
		if !strings.HasSuffix(strings.TrimSuffix(id, ".gz"), m.ending) || !strings.Contains(id, m.folder) {
			continue
		}
		if i := strings.LastIndex(id, "/"+m.folder); i >= 0 {
			return errTable(id[:i], m.kind)
		}
	}
	return nil
}

// refuseTables returns an error if files belong to a table, also if only a part of its folder was named.
func refuseTables(ctx context.Context, files []*File) error {
	seen := make(map[string]bool)
	for i, f := range files {
		if i > 0 && f.folder() == files[i-1].folder() && f.Depth == files[i-1].Depth && differOnlyInDigits(f.Base(), files[i-1].Base()) {
			continue // the result would be the same
		}
		if err := refuseMark(f.ID); err != nil {
			return err
		}
		if f.format() != format.Parquet {
			continue
		}
		for _, folder := range f.possibleTableFolders() {
			if seen[folder] {
				continue
			}
			seen[folder] = true
			for _, m := range tableMarks {
				if f.folderHas(ctx, folder+m.folder, m.ending) {
					return errTable(folder, m.kind)
				}
			}
		}
	}
	return nil
}

// possibleTableFolders returns the folders that may be that of a table with this data file. Of an object these are
// only those that its listing has not covered.
func (f *File) possibleTableFolders() []string {
	folders := slices.Collect(foldersOf(f.ID))
	named := max(0, len(folders)-1-f.Depth)
	top := named
	for top > 0 && (path.Base(folders[top]) == "data" || strings.Contains(path.Base(folders[top]), "=")) {
		top--
	}
	if f.store != nil {
		return folders[top : named+1]
	}
	return folders[top:]
}

// folderHas reports whether a folder of the file's machine or bucket is known to have a file with an ending. A user
// may not be allowed to list it.
func (f *File) folderHas(ctx context.Context, folder, ending string) bool {
	if f.store == nil {
		entries, _ := os.ReadDir(filepath.FromSlash(folder))
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), ending) })
	}
	for e, err := range f.store.List(ctx, strings.TrimPrefix(folder, strings.TrimSuffix(f.ID, f.key)), "") {
		if err == nil && strings.HasSuffix(e.Key, ending) {
			return true
		}
	}
	return false
}
