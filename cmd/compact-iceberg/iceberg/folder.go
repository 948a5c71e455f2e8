package iceberg

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs/icebergmeta"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

// Folder is the catalog of a table that is in no other one. Its versions are numbered objects, which
// are created or not, so several writers can't overwrite each other.
type Folder struct {
	Objects  objstore.Store
	Location string
}

// Load implements Catalog. If a writer was stopped before it wrote the hint, Load does. If the newest
// metadata is lost, the error is publish.ErrDamaged.
func (f *Folder) Load(ctx context.Context) (table.Metadata, error) {
	m, head, err := f.salvage(ctx)
	if err == nil && len(head.Damage) > 0 {
		return nil, errDamaged(head.Damage)
	}
	return m, err
}

// salvage returns the newest metadata that can be read, or nil. A commit after it gets a number above all
// that are lost.
func (f *Folder) salvage(ctx context.Context) (table.Metadata, icebergmeta.Head, error) {
	head, err := icebergmeta.ReadHead(ctx, f.Objects)
	if err != nil || head.Body == nil {
		return nil, head, err
	}
	m, err := table.ParseMetadataBytes(head.Body)
	if err != nil {
		return nil, head, fmt.Errorf("version %d: %w", head.Version, err)
	}
	if head.Hint != head.Version && len(head.Damage)+len(head.HintDamage) == 0 { // a repair commits, which writes the hint
		err = f.writeHint(ctx, head.Version)
	}
	return numbered{m, head.Version}, head, err
}

// numbered is the metadata of a version.
type numbered struct {
	table.Metadata
	version int
}

// writeHint replaces the hint. The store can't do this at once, so for a moment there is none.
func (f *Folder) writeHint(ctx context.Context, version int) error {
	if err := f.Objects.Delete(ctx, icebergmeta.HintKey); err != nil {
		return err
	}
	err := f.Objects.Put(ctx, icebergmeta.HintKey, strings.NewReader(strconv.Itoa(version)))
	if errors.Is(err, objstore.ErrExists) {
		return nil // of another writer
	}
	return err
}

// Create implements Catalog.
func (f *Folder) Create(ctx context.Context, now time.Time, properties iceberg.Properties) (table.Metadata, error) {
	return f.createAfter(ctx, 0, now, properties)
}

// createAfter is Create in a folder whose versions up to one are lost.
func (f *Folder) createAfter(ctx context.Context, lost int, now time.Time, properties iceberg.Properties) (table.Metadata, error) {
	setVersion(properties)
	m, err := table.NewMetadata(firstSchema(), iceberg.UnpartitionedSpec, table.UnsortedSortOrder, f.Location, properties)
	if err == nil {
		m, err = at(m, now)
	}
	if err != nil {
		return nil, err
	}
	return f.put(ctx, m, lost+1)
}

// at returns new metadata with another time than that of the system clock.
func at(m table.Metadata, now time.Time) (table.Metadata, error) {
	var fields map[string]json.RawMessage
	body, err := json.Marshal(m)
	if err == nil {
		err = json.Unmarshal(body, &fields)
	}
	if err != nil {
		return nil, err
	}
	fields["last-updated-ms"] = strconv.AppendInt(nil, now.UnixMilli(), 10)
	if body, err = json.Marshal(fields); err != nil {
		return nil, err
	}
	return table.ParseMetadataBytes(body)
}

// Commit implements Catalog.
func (f *Folder) Commit(ctx context.Context, was table.Metadata, requirements []table.Requirement, updates []table.Update) (table.Metadata, error) {
	old := was.(numbered)
	for _, r := range requirements {
		if err := r.Validate(old.Metadata); err != nil {
			return nil, err
		}
	}
	m, err := table.UpdateTableMetadata(old.Metadata, updates, f.Location+"/"+icebergmeta.VersionKey(old.version))
	if err != nil {
		return nil, err
	}
	return f.put(ctx, m, old.version+1)
}

func (f *Folder) put(ctx context.Context, m table.Metadata, version int) (table.Metadata, error) {
	body, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	err = objstore.PutOnce(ctx, f.Objects, icebergmeta.VersionKey(version), body)
	if errors.Is(err, objstore.ErrExists) {
		err = publish.ErrConflict
	}
	if err == nil {
		err = f.checkCounts(ctx, version)
	}
	if err != nil {
		return nil, fmt.Errorf("version %d: %w", version, err)
	}
	return numbered{m, version}, f.writeHint(ctx, version)
}

// checkCounts returns delta.ErrOvertaken unless a version that was just put is the newest. Its number may have
// been free only because old metadata was deleted.
func (f *Folder) checkCounts(ctx context.Context, version int) error {
	versions, err := icebergmeta.Versions(ctx, f.Objects)
	if len(versions) > 0 && versions[len(versions)-1] > version {
		return delta.ErrOvertaken
	}
	return err
}
