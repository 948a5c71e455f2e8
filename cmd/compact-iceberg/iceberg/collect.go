package iceberg

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/puffin"
	"github.com/apache/iceberg-go/table"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs/icebergmeta"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

// collectEvery is after how many commits old objects are deleted.
const collectEvery = 10

// Maintain implements publish.Log. If nothing was committed, it expires old snapshots first.
func (l *Log) Maintain(ctx context.Context, s *publish.Snapshot, now time.Time) error {
	err := l.maintain(ctx, *s, now)
	switch {
	case errors.Is(err, objstore.ErrDenied), errors.Is(err, errors.ErrUnsupported):
		return nil // writers need not be allowed to list or delete; then old objects stay
	case errors.Is(err, publish.ErrConflict), errors.Is(err, delta.ErrOvertaken):
		return nil // the other writer does the work
	case isLoss(err):
		return nil // what an older snapshot needs is not known, so all stays until it has expired
	case err != nil:
		return fmt.Errorf("maintain Iceberg table: %w", err)
	}
	return nil
}

func (l *Log) maintain(ctx context.Context, s publish.Snapshot, now time.Time) error {
	own := s.Own.(*state)
	m := own.metadata
	if m == nil || m.CurrentSnapshot() == nil || !mayDelete(m) {
		return nil
	}
	if isOn, _ := switchOf(m, propertyDeleteMetadata); isOn && own.isNew {
		if err := l.trimMetadata(ctx, m); err != nil {
			return err
		}
	}
	// Waiting a little lets one collection do the work of many.
	earlier := now.Add(-min(ageOf(m), time.Hour))
	if own.isNew {
		isUrgent := func(old table.Snapshot) bool {
			return !l.isOwn(&old) || old.TimestampMs < earlier.Add(-ageOf(m)).UnixMilli()
		}
		if s.Version%collectEvery != 0 && !slices.ContainsFunc(own.expired, isUrgent) {
			return nil
		}
	} else {
		if len(expire(m, earlier, nil, false).snapshots) == 0 {
			return nil
		}
		expired := expire(m, now, nil, false)
		next, err := l.Catalog.Commit(ctx, m, unchanged(m), expired.updates())
		if err != nil {
			return err
		}
		s.Own = &state{metadata: next, content: own.content, expired: expired.snapshots}
	}
	if s.IsUnlisted {
		return nil
	}
	_, err := l.collect(ctx, &s, ageOf(m))
	return err
}

// trimMetadata deletes the metadata beyond the number of previous versions that the table wants. A catalog does
// that itself.
func (l *Log) trimMetadata(ctx context.Context, m table.Metadata) error {
	newest, isInFolder := m.(numbered)
	if !isInFolder {
		return nil
	}
	versions, err := icebergmeta.Versions(ctx, l.Objects)
	if err != nil {
		return err
	}
	kept := max(1, limitOf(m, propertyOldMetadata, table.MetadataPreviousVersionsMaxDefault))
	for _, v := range versions {
		if int64(newest.version-v) <= kept {
			break
		}
		if err := l.Objects.Delete(ctx, icebergmeta.VersionKey(v)); err != nil {
			return err
		}
	}
	return nil
}

// Purge implements publish.Log. Tags and other branches stay. If they have files that s does not
// have, or if the table has gc.enabled=false, the error is publish.ErrKept.
func (l *Log) Purge(ctx context.Context, s *publish.Snapshot) error {
	err := l.purge(ctx, s)
	if isLoss(err) {
		err = fmt.Errorf("%w: %w", delta.ErrOvertaken, err) // by another purge
	}
	if err != nil {
		return fmt.Errorf("purge Iceberg table: %w", err)
	}
	return nil
}

func (l *Log) purge(ctx context.Context, s *publish.Snapshot) error {
	own := s.Own.(*state)
	if !mayDelete(own.metadata) {
		return fmt.Errorf("%w: nothing is deleted while %s is false", publish.ErrKept, propertyGC)
	}
	if own.awaitsCatalog {
		return l.finishPurge(ctx, own.metadata)
	}
	files, err := l.collect(ctx, s, 0)
	for _, f := range s.Files {
		delete(files, f.Path)
	}
	if refs := otherRefs(own.metadata); err == nil && len(files) > 0 && refs != "" {
		return fmt.Errorf("%w for its %s", publish.ErrKept, refs)
	}
	return err
}

// otherRefs names the tags and the branches other than the main one, or returns "".
func otherRefs(m table.Metadata) string {
	var refs []string
	for name, ref := range m.Refs() {
		if name != table.MainBranch {
			refs = append(refs, fmt.Sprintf("%s %q", ref.SnapshotRefType, name))
		}
	}
	slices.Sort(refs)
	return strings.Join(refs, ", ")
}

// The names of objects. Those of this package have the id of their run. A number before the id tells the vectors
// of a run apart, or marks a list; see listKey.
var (
	listName     = regexp.MustCompile(`^metadata/snap-(?:\d+\.)?([^/]+)\.avro$`) // also of other engines
	manifestName = regexp.MustCompile(`^metadata/(?:data|deletes)-([^/]+)\.avro$`)
	vectorsName  = regexp.MustCompile(`^d/vectors-(?:\d+\.)?([^/]+)\.puffin$`)
	fileName     = regexp.MustCompile(`^d/.+\.arrow\.([^/]+)-\d+\.parquet$`)
)

// runOf returns the id of the run that an object is named after, or "".
func runOf(key string) string {
	for _, name := range []*regexp.Regexp{listName, manifestName, vectorsName, fileName} {
		if parts := name.FindStringSubmatch(key); parts != nil {
			return parts[1]
		}
	}
	return ""
}

// collection is one search for objects of the table that no snapshot needs.
//
// The folder may have files of others, under any name. An object is the table's only if a manifest
// list of the table leads to it, or if its own content says so.
type collection struct {
	*Log
	newest   *publish.Snapshot
	kept     map[string]bool // Parquet files that some snapshot needs
	unneeded []objstore.Entry
	garbage  map[string]bool
	read     map[string]bool // manifests whose files are in garbage

	// committed is when the newest snapshot was written, by the clock of the store. Retention periods count back
	// from it. It never tells whether an object may still be committed.
	committed time.Time
}

// collect deletes the objects of expired snapshots, and those that writers have left without a commit
// more than grace before the newest snapshot. It returns the Parquet files that snapshots need.
func (l *Log) collect(ctx context.Context, s *publish.Snapshot, grace time.Duration) (map[string]bool, error) {
	c := &collection{Log: l, newest: s, kept: make(map[string]bool), garbage: make(map[string]bool), read: make(map[string]bool)}
	if err := c.list(ctx); err != nil {
		return nil, err
	}
	return c.kept, c.sweep(ctx, grace)
}

// sweep deletes those of the unneeded objects that are the table's.
//
// An object that no snapshot needs may belong to a run that is about to commit. Only its sequence number tells. If
// the table has reached that, the run has lost. If it is the next one, the run may still win. Objects of earlier
// releases have no number, so these are deleted after an empty commit that shuts out all runs that have begun.
func (c *collection) sweep(ctx context.Context, grace time.Duration) error {
	for _, e := range c.unneeded {
		if !listName.MatchString(e.Key) {
			continue
		}
		if err := c.addList(ctx, e, grace); err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
	}
	var doubtful []string
	slices.SortStableFunc(c.unneeded, func(a, b objstore.Entry) int { return turnOf(a.Key) - turnOf(b.Key) })
	for _, e := range c.unneeded {
		isGarbage := c.garbage[e.Key] || c.isOldMetadata(e)
		sequence, isKnown := publish.VersionOf(e.Key)
		if !isGarbage && c.isOlder(e, grace) && (!isKnown || sequence != c.newest.Version+1) {
			isOwn, err := c.isLeftOver(ctx, e)
			if err != nil && !errors.Is(err, objstore.ErrNotFound) {
				return err
			}
			isGarbage = isOwn && isKnown && sequence <= c.newest.Version
			if isOwn && !isGarbage {
				doubtful = append(doubtful, e.Key)
			}
		}
		if isGarbage {
			if err := c.Objects.Delete(ctx, e.Key); err != nil {
				return err
			}
		}
	}
	if len(doubtful) == 0 || c.newest.Fence == nil {
		return nil
	}
	if err := c.newest.Fence(ctx, c.newest); err != nil {
		return err
	}
	for _, key := range doubtful {
		if err := c.Objects.Delete(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// isOlder reports whether a retention period is over for an object. One of 0 always is.
func (c *collection) isOlder(e objstore.Entry, period time.Duration) bool {
	return period == 0 || e.Modified.Before(c.committed.Add(-period))
}

// isOldMetadata reports whether an object is a version of the metadata that has expired with its snapshots, in a table
// that has no rule of its own for these. They have no rows, so a purge does not shorten that time.
func (c *collection) isOldMetadata(e objstore.Entry) bool {
	m := c.newest.Own.(*state).metadata
	newest, isInFolder := m.(numbered)
	_, hasRule := switchOf(m, propertyDeleteMetadata)
	v := icebergmeta.VersionOf(e.Key)
	return isInFolder && !hasRule && v > 0 && int64(newest.version-v) > limitOf(m, propertyOldMetadata, 0) && c.isOlder(e, ageOf(m))
}

// turnOf orders deletions, so that a killed collection leaves nothing that can't be found. Files of other
// engines are known only by their manifests, and these by their lists. Own files are known by their footers.
// They go after the manifests with their bounds, because an erasure judges a table by its files.
func turnOf(key string) int {
	switch {
	case listName.MatchString(key):
		return 3
	case fileName.MatchString(key):
		return 2
	case strings.HasPrefix(key, "metadata/"):
		return 1
	}
	return 0
}

// list finds the objects that no snapshot needs.
//
// A snapshot of this package needs only objects of its parent, and those of its own run. So few have
// to be read: the oldest one of each line, and those of other engines.
func (c *collection) list(ctx context.Context) error {
	m := c.newest.Own.(*state).metadata
	needed, runs := make(map[string]bool), make(map[string]bool)
	for _, s := range m.Snapshots() {
		list := c.key(s.ManifestList)
		needed[list] = true
		if c.isOwn(&s) && s.ParentSnapshotID != nil && m.SnapshotByID(*s.ParentSnapshotID) != nil {
			runs[runOf(list)] = true
			continue
		}
		has, err := c.Log.read(ctx, &s)
		if err != nil {
			return err
		}
		for _, key := range has.manifests {
			needed[key] = true
		}
		for _, e := range slices.Concat(has.files, has.vectors) {
			needed[c.keyOf(e)] = true
		}
	}
	current := c.key(m.CurrentSnapshot().ManifestList)
	for e, err := range c.Objects.List(ctx, "", "") {
		if err != nil {
			return err
		}
		if e.Key == current {
			c.committed = e.Modified
		}
		if !needed[e.Key] && !runs[runOf(e.Key)] {
			c.unneeded = append(c.unneeded, e)
		} else if strings.HasSuffix(e.Key, ".parquet") {
			c.kept[e.Key] = true
		}
	}
	return nil
}

// addList adds a manifest list and all that it leads to to the garbage, if it is one of this table and
// can't be committed any more.
func (c *collection) addList(ctx context.Context, e objstore.Entry, grace time.Duration) error {
	body, err := c.Objects.Get(ctx, e.Key, icebergmeta.MaxBytes)
	if err != nil {
		return err
	}
	manifests, err := iceberg.ReadManifestList(bytes.NewReader(body))
	if err != nil || slices.ContainsFunc(manifests, func(m iceberg.ManifestFile) bool { return !c.has(m.FilePath(), "metadata/") }) {
		return nil // of somebody else
	}
	sequence, hasSequence := icebergmeta.SequenceOf(body)
	id := snapshotID(runOf(e.Key))
	isDone := hasSequence && sequence <= c.newest.Version
	if len(manifests) == 0 {
		isDone = isDone && bytes.Contains(body, strconv.AppendInt(nil, id, 10)) // in its header
	} else if manifests[0].SnapshotID() != id {
		// Other engines try a refused commit again with the same files, so they also get the retention period.
		isDone = isDone && !e.Modified.After(c.committed.Add(-grace))
	}
	if !isDone && !slices.ContainsFunc(c.newest.Own.(*state).expired, func(s table.Snapshot) bool { return c.key(s.ManifestList) == e.Key }) {
		return nil
	}
	c.garbage[e.Key] = true
	for _, m := range manifests {
		key := c.key(m.FilePath())
		if c.read[key] {
			continue
		}
		c.garbage[key], c.read[key] = true, true
		entries, err := c.readManifest(ctx, m)
		if err != nil && !isLoss(err) {
			return err
		}
		for _, entry := range entries {
			c.garbage[c.keyOf(entry)] = true
		}
	}
	return nil
}

// has reports whether an address is in a folder of the table.
func (c *collection) has(address, folder string) bool {
	return strings.HasPrefix(c.key(address), folder)
}

// isLeftOver reports whether an object that no manifest list leads to was written for this table.
func (c *collection) isLeftOver(ctx context.Context, e objstore.Entry) (bool, error) {
	m := c.newest.Own.(*state).metadata
	_, isVersioned := publish.VersionOf(e.Key)
	if isVersioned && (listName.MatchString(e.Key) || manifestName.MatchString(e.Key) || vectorsName.MatchString(e.Key)) {
		return true, nil // no other program makes such a name, and the content may be damaged
	}
	if !manifestName.MatchString(e.Key) && !vectorsName.MatchString(e.Key) {
		if c.newest.Owner == nil {
			return false, nil
		}
		return c.newest.Owner.Owns(ctx, e)
	}
	body, err := c.Objects.Get(ctx, e.Key, icebergmeta.MaxBytes)
	if err != nil {
		return false, err
	}
	if vectorsName.MatchString(e.Key) {
		r, err := puffin.NewReader(bytes.NewReader(body))
		return err == nil && len(r.Blobs()) > 0 && c.has(r.Blobs()[0].Properties[propertyReferenced], "d/"), nil
	}
	manifest := iceberg.NewManifestFile(m.Version(), c.address(e.Key), e.Bytes, 0, 0)
	if strings.HasPrefix(e.Key, "metadata/deletes-") {
		manifest.Content(iceberg.ManifestContentDeletes)
	}
	entries, err := iceberg.ReadManifest(manifest.Build(), bytes.NewReader(body), false)
	return err == nil && slices.ContainsFunc(entries, func(e iceberg.ManifestEntry) bool { return c.has(e.DataFile().FilePath(), "d/") }), nil
}
