package files

import (
	"context"
	"crypto/sha256"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/util/hidden"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// setName is the --source of a set: several files, each of which has its own cursor, so that a later import with more files
// adds only what is new. Its methods name the manifest's sources in which a topic stores the set. For the set "events":
//
//	events                      the cursor of a file that was ingested alone, before there were others
//	events:                     the marker, which says that events is a set
//	events:/data/10.ndjson      the cursor of a file, which counts its lines
//	events=/data/10.ndjson      its state: its size, the time of its last change or its ETag, and a note
//	events=/mnt/10.ndjson       an alias of that file, if /data is a link to /mnt; see identity.go
//
// What the set stores as a whole is in hidden records.
type setName string

func (s setName) marker() string          { return string(s) + ":" }
func (s setName) cursor(id string) string { return s.join(":", id) }
func (s setName) state(id string) string  { return s.join("=", id) }

func (s setName) summary() hidden.Record[summary] { return hidden.JSON[summary]("files:" + string(s)) }

func (s setName) partlyRead() hidden.Record[partlyReadFiles] {
	return hidden.JSON[partlyReadFiles]("partly:" + string(s))
}

func (s setName) forgotten(id string) hidden.Record[forgottenLoad] {
	return hidden.JSON[forgottenLoad]("forgotten:" + s.cursor(id))
}

// These records are numbers, which are their revisions.
func (s setName) width() string   { return hidden.Text("width:" + string(s)).Name() }
func (s setName) loads() string   { return hidden.Text("loads:" + string(s)).Name() }
func (s setName) emptied() string { return hidden.Text("emptied:" + string(s)).Name() }
func (s setName) success() string { return hidden.Text("success:" + string(s)).Name() }

func loadRecord[T any](r hidden.Record[T], stored storedSources) (hidden.Value[T], error) {
	return r.Load(func(name string) (hidden.Item, bool, error) {
		s, isStored, err := stored.get(name)
		return hidden.Item{Name: name, Revision: s.Lines, Text: s.Origin}, isStored, err
	}, manifest.ErrUnsupported)
}

func sourceOfRecord[T any](r hidden.Record[T], value T, revision int64) (manifest.Source, error) {
	item, err := r.Item(value, revision)
	return manifest.Source{Name: item.Name, Lines: item.Revision, Origin: item.Text}, err
}

// maxName is the longest name of a source, in bytes.
const maxName = 512

// join returns the name of a source of a file. A path that cannot be a part of that name is replaced by its digest.
func (s setName) join(separator, id string) string {
	name := string(s) + separator + id
	if len(name) > maxName || !utf8.ValidString(name) {
		name = fmt.Sprintf("%s%s%x", s, separator, sha256.Sum256([]byte(id)))
	}
	return name
}

// key returns the part of the names of a file's sources that stands for its path.
func (s setName) key(id string) string { return s.state(id)[len(s)+1:] }

// parse returns the key in the name of a cursor, a state or an alias of the set. For any other name the key is "".
func (s setName) parse(name string) (key string, isCursor bool) {
	if key, isCursor := strings.CutPrefix(name, string(s)+":"); isCursor {
		return key, true
	}
	if key, isState := strings.CutPrefix(name, string(s)+"="); isState {
		return key, false
	}
	return "", false
}

// note is what a set knows of a file beside its size and its times. It is the Origin of the file's state. Earlier releases
// drop it when the file changes, after which a resync is only more careful.
type note struct {
	From         string `json:"from,omitempty"`      // the path under which the file was first read, if it was moved since
	IsEmpty      bool   `json:"empty,omitzero"`      // it has no records
	IsSuperseded bool   `json:"superseded,omitzero"` // a later full load has replaced its rows
	IsTouched    bool   `json:"touched,omitzero"`    // it is a part of a full load, and has got a new time but kept its rows
	IsLeftOver   bool   `json:"left_over,omitzero"`  // it seems older than the full load that it was added after, and the user was told to remove it
}

func noteOf(state manifest.Source) (n note) {
	_ = json.Unmarshal([]byte(state.Origin), &n) // most files have none
	return n
}

// keepsItsPlace reports whether a file has rows that count, at the place of its path in the order.
func (n note) keepsItsPlace() bool { return n == note{IsTouched: n.IsTouched} }

func (n note) String() string {
	if n == (note{}) {
		return ""
	}
	text, _ := json.Marshal(n, jsontext.AllowInvalidUTF8(true))
	return string(text)
}

// storedSources are the sources of one version of a topic. They never change. They are read on demand, because a topic can
// have millions.
type storedSources interface {
	get(name string) (_ manifest.Source, isKnown bool, _ error)

	// getAll returns the known ones of any number of names.
	getAll(names []string) (map[string]manifest.Source, error)

	// scan yields the sources whose names begin with a prefix, and may yield others.
	scan(prefix string) iter.Seq2[manifest.Source, error]
}

// versionSources are the storedSources of a manifest.
type versionSources struct {
	ctx     context.Context
	version *manifest.Manifest
}

func (v versionSources) get(name string) (manifest.Source, bool, error) {
	if err := causeOf(v.ctx); err != nil { // most lookups make no request, which would notice it
		return manifest.Source{}, false, err
	}
	return v.version.Source(v.ctx, name)
}

func (v versionSources) getAll(names []string) (map[string]manifest.Source, error) {
	return v.version.SourcesNamed(v.ctx, names)
}

func (v versionSources) scan(prefix string) iter.Seq2[manifest.Source, error] {
	if prefix != "" && v.version.HasManySources() {
		return v.version.SourcesWithPrefix(v.ctx, prefix)
	}
	return v.version.AllSources(v.ctx)
}
