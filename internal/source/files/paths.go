package files

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/store/storeaddr"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// contains reports whether from names a folder, a prefix or a pattern whose files include those at an address.
func contains(from, other string, isFile bool) bool {
	if other == "" {
		return false
	}
	from, place := asFolder(from), asFolder(other)
	if isMatch, _ := path.Match(from, place); isMatch && isFile && path.Base(other)[0] != '.' {
		return true
	}
	rest, isBelow := strings.CutPrefix(place, from)
	return isBelow && !slices.ContainsFunc(strings.Split(rest, "/"), isNoData)
}

// asFolder returns a form of a path or an address that all below it begin with.
func asFolder(name string) string {
	if objects, ok := storeaddr.SplitObjects(name); ok {
		return objects.Query + " " + strings.TrimSuffix(objects.Name(), "/") + "/"
	}
	name, _ = filepath.Abs(strings.TrimPrefix(name, "file://")) // without a current folder, no file is found
	return strings.TrimSuffix(filepath.ToSlash(withoutLinks(name)), "/") + "/"
}

// withoutLinks resolves the symbolic links in the part of an absolute path that exists.
func withoutLinks(name string) string {
	if resolved, err := filepath.EvalSymlinks(name); err == nil {
		return resolved
	}
	name = filepath.Clean(name) // Dir and Base would both keep the last element before a final slash
	if filepath.Dir(name) == name {
		return name
	}
	return filepath.Join(withoutLinks(filepath.Dir(name)), filepath.Base(name))
}

// lastName returns the name of a folder, or that of a file without its endings. A pattern has that of its folder.
func lastName(name string) string {
	if objects, ok := storeaddr.SplitObjects(name); ok {
		name = objects.Name()
	}
	if i := strings.IndexAny(name, wildcards); i >= 0 {
		name = path.Dir(name[:i+1])
	}
	return strings.Trim(dataEndings().ReplaceAllString(path.Base(filepath.ToSlash(name)), ""), "./")
}

var dataEndings = lazy.Regexp(`(?i)(\.(csv|tsv|txt|parquet|arrow|feather|json|jsonl|ndjson|gz|gzip|zst|zstd))+$`)

// mayBeEmpty reports whether from names a place to which files can come: a folder that exists, a prefix that
// ends with a slash, or a pattern in one of these.
func mayBeEmpty(from string) bool {
	if objects, ok := storeaddr.SplitObjects(from); ok {
		return objects.Key == "" || strings.HasSuffix(objects.Key, "/") || strings.ContainsAny(objects.Key, wildcards)
	}
	folder := strings.TrimPrefix(from, "file://")
	if i := strings.IndexAny(folder, wildcards); i >= 0 {
		folder = filepath.Dir(folder[:i+1])
	}
	info, err := os.Stat(folder)
	return err == nil && info.IsDir()
}

// rootOf returns the folder or the file that from names, in the form of asFolder. A pattern has the folder before its
// first wildcard.
func rootOf(from string) string {
	if objects, ok := storeaddr.SplitObjects(from); ok {
		from = objects.Name()
	}
	if i := strings.IndexAny(from, wildcards); i >= 0 {
		from = from[:strings.LastIndexAny(from[:i], "/"+string(filepath.Separator))+1]
	}
	return asFolder(from)
}

// lists reports whether an address of a bucket would find the object with an ID, if there were one.
func lists(address, id string) bool {
	objects, ok := storeaddr.SplitObjects(address)
	return ok && contains(objects.Name(), id, true)
}
