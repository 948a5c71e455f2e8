package manifest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// All that a job writes is in folders of its own id, so that jobs never write the same key.
// The name of an object ends in the place of its segment, the entry after which it begins. So
// it can be found out by its name alone whether a version names an object:
//
//	d/<job>/<name>_<ledger>.<entry>.arrow    a segment
//	x/<job>/<name>_<ledger>.<entry>          its key index
//	b/<job>/<name>_<ledger>.<entry>          a deletion vector of it
//	p/<job>/<list>_<key>_<commit>_<digest>   a node of a list, with the key of its first item

// A store limits the requests for each prefix, so a job that many machines share spreads its objects over several folders: <job>-p00
// to <job>-p31. They sort next to the job's own folder, so a program that takes them for other jobs still treats them as it does that job.
const partitions, partitionMark = 32, "-p"

// SpreadFolder is for the jobs of this module. It returns what stands for a job in the keys of the nth share of its objects.
func SpreadFolder(job JobID, n int) JobID {
	return JobID(fmt.Sprintf("%s%s%02d", job, partitionMark, n%partitions))
}

// withoutPartition undoes SpreadFolder, and returns any other name of a folder as it is.
func withoutPartition(folder string) string {
	job, isPartition := strings.CutSuffix(strings.TrimRight(folder, "0123456789"), partitionMark)
	if isPartition && len(folder) == len(job)+len(partitionMark+"00") {
		return job
	}
	return folder
}

// ObjectName names the nth object of a process that works on a job. process is "" for the
// process that began the job.
func ObjectName(process string, n int) string {
	if process == "" {
		return fmt.Sprintf("%06d", n)
	}
	return fmt.Sprintf("%s-%06d", process, n)
}

// SegmentKeys returns the keys of a segment and of its key index, below the topic's folder.
// after is the entry after which the segment begins.
func SegmentKeys(job JobID, name string, after segments.Position) (object, index string) {
	return fmt.Sprintf("d/%s/%s_%d.%d.arrow", job, name, after.Ledger, after.Entry),
		fmt.Sprintf("x/%s/%s_%d.%d", job, name, after.Ledger, after.Entry)
}

// DeletionsKey returns the key of a deletion vector of the segment that begins after an entry.
func DeletionsKey(job JobID, name string, after segments.Position) string {
	return fmt.Sprintf("b/%s/%s_%d.%d", job, name, after.Ledger, after.Entry)
}

// placeOf returns the place in the name of an object.
func placeOf(object string) (segments.Position, error) {
	ledger, entry, _ := strings.Cut(strings.TrimSuffix(object[strings.LastIndexByte(object, '_')+1:], ".arrow"), ".")
	at := segments.None
	var ledgerErr, entryErr error
	at.Ledger, ledgerErr = strconv.ParseInt(ledger, 10, 64)
	at.Entry, entryErr = strconv.ParseInt(entry, 10, 64)
	if ledgerErr != nil || entryErr != nil {
		return segments.None, fmt.Errorf("object %q has no place in its name", object)
	}
	return at, nil
}

// checkObject checks that a key from a manifest lies in a folder of the topic.
func checkObject(key, folder string) error {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	if !strings.HasPrefix(key, folder) || strings.Count(key, "/") != 2 {
		return fmt.Errorf("object %q does not lie in %s", key, folder)
	}
	return nil
}

// Put writes an object of the topic: a segment, a key index, or a deletion vector. If
// one with the same bytes exists, that is a success: the store, or something on the way
// to it, may have received the request twice. One with other bytes is an error.
func (t *Topic) Put(ctx context.Context, key string, body objstore.Body) error {
	_, err := t.PutOwn(ctx, key, body)
	return err
}

// PutOwn is Put, and reports whether this call has certainly created the object. A writer
// may delete only such objects when its change is not committed: any other may belong to
// a writer that has committed it.
func (t *Topic) PutOwn(ctx context.Context, key string, body objstore.Body) (own bool, err error) {
	err = t.store.Put(ctx, t.key(key), body)
	own = err == nil
	if errors.Is(err, objstore.ErrExists) {
		if same, sameErr := objstore.Same(ctx, t.store, t.key(key), body); same || sameErr != nil {
			err = sameErr
		}
		if errors.Is(err, objstore.ErrNotFound) { // a collection has shut out the job, and deleted its objects
			err = fmt.Errorf("%s was deleted right after it was written: %w", key, ErrFenced)
		}
	}
	if err != nil {
		return false, fmt.Errorf("topic %q: %w", t.Name(), err)
	}
	return own, nil
}

// Discard deletes objects that were written for a change that was not committed.
func (t *Topic) Discard(ctx context.Context, keys []string) error {
	var errs []error
	for _, key := range keys {
		errs = append(errs, t.store.Delete(ctx, t.key(key)))
	}
	return errors.Join(errs...)
}

// get reads all of an object that a manifest names.
func (t *Topic) get(ctx context.Context, key string, size int64) ([]byte, error) {
	body, err := t.store.Get(ctx, t.key(key), size)
	return body, asDamage(t.key(key), err)
}

// asDamage returns a missingError or a CorruptError if err, which the store returned for
// an object that a manifest names, says that the object is not as the manifest says.
func asDamage(key string, err error) error {
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return &missingError{Object: key, Err: err}
	case errors.Is(err, objstore.ErrTooLarge), errors.Is(err, objstore.ErrRange):
		return &segments.CorruptError{Object: key, Batch: -1, Err: err}
	}
	return err
}

// missingError is an ErrMissing with the object that is missing.
type missingError struct {
	Object string // key in the store
	Err    error  // the store's
}

func (e *missingError) Error() string   { return fmt.Sprintf("%v: %v", ErrMissing, e.Err) }
func (e *missingError) Unwrap() []error { return []error{ErrMissing, e.Err} }

// Object is an object of a topic as a segments.Source. If it is gone, the error is
// ErrMissing.
type Object struct {
	topic *Topic
	key   string
}

// Object returns the object that a manifest names by key. It does not read it.
func (t *Topic) Object(key string) Object { return Object{t, key} }

// String returns the object's key in the store.
func (o Object) String() string { return o.topic.key(o.key) }

// ReadAt implements segments.Source.
func (o Object) ReadAt(ctx context.Context, p []byte, off int64) error {
	return asDamage(o.String(), o.topic.store.ReadAt(ctx, o.String(), p, off))
}

// OpenSegment opens a segment that has rows, in one ranged read. If an object is gone,
// the error is ErrMissing, now or when the segment is read.
func (t *Topic) OpenSegment(ctx context.Context, s *Segment) (*segments.File, error) {
	file, err := segments.Open(ctx, t.key(s.Object), t.Object(s.Object), t.Object(s.Index), s.Info)
	if err == nil {
		file.UseHasher(t.hasher)
	}
	return file, err
}

// Deletions returns the deletion vector of a segment, which is empty if it has none. One that
// is an object costs a GET. The caller may change it.
func (t *Topic) Deletions(ctx context.Context, s *Segment) (*roaring.Bitmap, error) {
	switch {
	case s.Deletions == nil:
		return roaring.New(), nil
	case s.Deletions.Inline != nil:
		return s.Deletions.Parse(t.key(s.Object), s.Deletions.Inline)
	}
	body, err := t.get(ctx, s.Deletions.Object, s.Deletions.Bytes)
	if err != nil {
		return nil, err
	}
	return s.Deletions.Parse(t.key(s.Deletions.Object), body)
}

// InlineDeletions is the size up to which a deletion vector should lie in the manifest of any topic.
const InlineDeletions = 256

// NewDeletions makes a deletion vector of some rows. If it takes more than inline bytes, it is an object:
// key returns its key, and the caller must put the body. The same rows give the same bytes, however the
// set was made.
func NewDeletions(rows *roaring.Bitmap, inline int, key func() string) (DeletionVector, *bytes.Reader, error) {
	rows.RunOptimize()
	serialized := bytes.NewBuffer(make([]byte, 0, rows.GetSerializedSizeInBytes()))
	_, err := rows.WriteTo(serialized)
	body := serialized.Bytes()
	vector := DeletionVector{Rows: int64(rows.GetCardinality())}
	if len(body) <= inline {
		vector.Inline = body
		return vector, nil, err
	}
	sum := sha256.Sum256(body)
	vector.Object, vector.Bytes, vector.SHA256 = key(), int64(len(body)), hex.EncodeToString(sum[:])
	return vector, bytes.NewReader(body), err
}

// Parse reads a deletion vector from its bytes. Errors name it by object.
func (d *DeletionVector) Parse(object string, body []byte) (*roaring.Bitmap, error) {
	if d.Inline == nil {
		if err := checkDigest(object, body, d.SHA256); err != nil {
			return nil, err
		}
	}
	rows := roaring.New()
	err := rows.UnmarshalBinary(body)
	if n := rows.GetCardinality(); err == nil && n != uint64(d.Rows) {
		err = fmt.Errorf("%d rows, want %d", n, d.Rows)
	}
	if err != nil {
		return nil, &segments.CorruptError{Object: object, Batch: -1, Err: err}
	}
	return rows, nil
}

// Reindex makes the key index of a segment again from the segment alone.
func (t *Topic) Reindex(ctx context.Context, s *Segment) (*segments.Buffer, error) {
	return segments.Reindex(ctx, t.key(s.Object), t.Object(s.Object), s.Info, t.hasher)
}

// ReplaceIndex replaces the key index of s by index, which Reindex made of s, unless the
// old one is whole.
//
// It deletes a damaged one first. So a key is used again, against the rule: a delete that
// arrives late may delete the new index, which then has to be made once more.
func (t *Topic) ReplaceIndex(ctx context.Context, s *Segment, index *segments.Buffer) (whole bool, err error) {
	key := t.key(s.Index)
	whole, err = objstore.Same(ctx, t.store, key, index)
	if errors.Is(err, objstore.ErrNotFound) {
		return false, t.Put(ctx, s.Index, index)
	}
	if whole || err != nil {
		return whole, err
	}
	if err := t.store.Delete(ctx, key); err != nil {
		return false, fmt.Errorf("topic %q: %w", t.Name(), err)
	}
	return false, t.Put(ctx, s.Index, index)
}

// Damaged returns the segment of m that err is about, if err says that one of its objects
// is missing or damaged. Else it returns nil.
func (m *Manifest) Damaged(ctx context.Context, err error) (*Segment, error) {
	var key string
	if missing := (*missingError)(nil); errors.As(err, &missing) {
		key = missing.Object
	} else if corrupt := (*segments.CorruptError)(nil); errors.As(err, &corrupt) {
		key = corrupt.Object
	}
	object, ok := strings.CutPrefix(key, string(m.Topic)+"/")
	if !ok {
		return nil, nil
	}
	return m.segmentOf(ctx, object)
}

// segmentOf returns the segment that has an object, or nil.
func (m *Manifest) segmentOf(ctx context.Context, object string) (*Segment, error) {
	return m.segmentIn(ctx, object, m.lists.Compacted, m.lists.Originals, m.lists.BaseTier)
}

// segmentIn is segmentOf for some tiers of m.
func (m *Manifest) segmentIn(ctx context.Context, object string, tiers ...list[Segment]) (*Segment, error) {
	place, ok, err := m.place(ctx, object)
	if !ok {
		return nil, err
	}
	for _, l := range tiers {
		s, ok, err := getItem(ctx, m.nodes, l, positionKey(place))
		if err != nil {
			return nil, err
		}
		if ok && slices.ContainsFunc(s.objects(), func(g Garbage) bool { return g.Key == object }) {
			return &s, nil
		}
	}
	return nil, nil
}

// maxCause bounds what a manifest keeps of an error.
const maxCause = 300

// CauseOf returns what m keeps of an error about one of its segments: which object is
// damaged, and how. It leaves out the store's own words, which may tell where the store is.
func CauseOf(m *Manifest, err error) string {
	cause := err.Error()
	if missing := (*missingError)(nil); errors.As(err, &missing) {
		cause = missing.Object + " is missing"
	} else if corrupt := (*segments.CorruptError)(nil); errors.As(err, &corrupt) {
		cause = corrupt.Error()
		switch {
		case errors.Is(corrupt, objstore.ErrRange):
			cause = corrupt.Object + " is too short"
		case errors.Is(corrupt, objstore.ErrTooLarge):
			cause = corrupt.Object + " is too long"
		}
	}
	cause = strings.ReplaceAll(cause, string(m.Topic)+"/", "")
	return strings.ToValidUTF8(cause[:min(len(cause), maxCause)], "")
}
