package iceberg

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs/icebergmeta"
	"github.com/ledgerfold/ledgerfold/internal/test/tabletest"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
)

// ownedTable is a topic whose table gets an update every two days.
type ownedTable struct {
	*testtopic.Topic
	files *mem.Store
	log   *Log
	place manifest.Place
	entry int
}

func newOwnedTable(t *testing.T) *ownedTable {
	o := &ownedTable{Topic: testtopic.New(t)}
	o.Now = time.Now().AddDate(0, -2, 0) // the library dates changes of properties by the real clock, and wants them last
	o.files = &mem.Store{Now: func() time.Time { return o.Now }}
	o.log = icebergTables.Log(o.files, tabletest.Address).(*Log)
	return o
}

func (o *ownedTable) update(times int) {
	o.Helper()
	for range times {
		o.Add(fmt.Sprintf("0:%d a=%[1]d", o.entry))
		o.entry, o.Now = o.entry+1, o.Now.Add(48*time.Hour)
		_, err := compactor.Run(context.Background(), o.Topic.Topic, compactor.Job{})
		o.Must(err)
		_, err = o.publish(false)
		o.Must(err)
	}
}

func (o *ownedTable) publish(isPurge bool) (publish.Result, error) {
	options := publish.Options{Log: o.log, Purge: isPurge, Place: o.place, Check: publish.CheckSizes}
	return publish.Run(context.Background(), o.Topic.Topic, o.log.Objects, options)
}

// create makes the table, with properties of its owner.
func (o *ownedTable) create(properties iceberg.Properties) {
	all := newProperties(string(o.ID()), false)
	maps.Copy(all, properties)
	_, err := o.log.Catalog.Create(context.Background(), o.Now, all)
	o.Must(err)
}

func (o *ownedTable) keys() map[string]bool {
	keys := make(map[string]bool)
	for e, err := range o.files.List(context.Background(), "", "") {
		o.Must(err)
		keys[e.Key] = true
	}
	return keys
}

func TestNothingIsDeletedWithoutGC(t *testing.T) {
	o := newOwnedTable(t)
	o.create(iceberg.Properties{propertyGC: "False", propertyDeleteMetadata: "true", propertyOldMetadata: "1"})
	o.update(1)
	before := o.keys()
	o.update(11)
	if _, err := o.publish(true); !errors.Is(err, publish.ErrKept) {
		t.Errorf("purge: got %v, want ErrKept", err)
	}
	after := o.keys()
	maps.DeleteFunc(before, func(key string, _ bool) bool { return after[key] })
	if m, err := o.log.Catalog.Load(t.Context()); err != nil || len(before) > 0 || len(m.Snapshots()) != 13 {
		t.Errorf("%v were deleted, or snapshots have expired; %v", before, err)
	}
}

func TestTheOwnerSaysHowMuchMetadataStays(t *testing.T) {
	for want, properties := range map[int]iceberg.Properties{
		11: {propertyDeleteMetadata: "false"},
		3:  {propertyDeleteMetadata: "true", propertyOldMetadata: "2", propertyAge: "99999999999"},
		6:  {propertyOldMetadata: "5"},
		1:  {"other": "1"},
	} {
		o := newOwnedTable(t)
		o.create(properties)
		o.update(10)
		if versions, err := icebergmeta.Versions(t.Context(), o.files); err != nil || len(versions) != want {
			t.Errorf("%v: the versions are %v, %v; want %d", properties, versions, err, want)
		}
	}
}

// tableBucket is a store that neither lists nor deletes, as one of S3 Tables.
type tableBucket struct{ objstore.Store }

func (tableBucket) List(context.Context, string, string) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) { yield(objstore.Entry{}, errors.ErrUnsupported) }
}

func (tableBucket) Delete(context.Context, string) error { return errors.ErrUnsupported }

// remote is a catalog that has the metadata outside the folder of its table.
type remote struct{ *Folder }

func plain(m table.Metadata, err error) (table.Metadata, error) {
	if n, ok := m.(numbered); ok {
		m = n.Metadata
	}
	return m, err
}

func (r remote) Load(ctx context.Context) (table.Metadata, error) { return plain(r.Folder.Load(ctx)) }

func (r remote) Commit(ctx context.Context, _ table.Metadata, requirements []table.Requirement, updates []table.Update) (table.Metadata, error) {
	was, err := r.Folder.Load(ctx)
	if err != nil {
		return nil, err
	}
	return plain(r.Folder.Commit(ctx, was, requirements, updates))
}

func TestAnErasureWaitsUntilTheCatalogHasDeletedTheFiles(t *testing.T) {
	for _, location := range []string{"s3://a--table-s3", "s3://other/table"} {
		ctx, o := t.Context(), newOwnedTable(t)
		catalog := remote{&Folder{Objects: new(mem.Store), Location: location}}
		o.log = &Log{Objects: tableBucket{o.files}, Location: location, Catalog: catalog}
		o.place = manifest.Place{Kind: manifest.PlaceIceberg, Address: location, Catalog: "--catalog URL"}
		o.create(nil)
		o.update(11)
		old := o.keys()
		_, err := erase.Keys(ctx, o.Topic.Topic, [][]byte{[]byte("a")}, erase.Settings{})
		o.Must(err)
		for step, want := range []erase.State{erase.Waiting, erase.Waiting, erase.Erased} {
			if want == erase.Erased {
				for _, key := range slices.Sorted(maps.Keys(old)) { // the maintenance of the catalog
					o.Must(o.files.Delete(ctx, key))
				}
			}
			purged, err := o.publish(true)
			o.Must(err)
			r, err := erase.Finish(ctx, o.Topic.Topic, erase.Settings{})
			if err != nil || r.State != want || purged.IsPurgePending != (want == erase.Waiting) {
				t.Fatalf("%s, step %d: the purge came to %+v, and the erasure to %+v, %v", location, step, purged, r, err)
			}
		}
	}
}
