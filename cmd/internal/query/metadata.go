package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs/icebergmeta"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// metadata is what a table's own log says about it. It is zero if there is no table.
type metadata struct {
	columns []Column
	updated time.Time // of the current version
}

// readDelta reads the schema from the log, unless the caller already has it as JSON.
func readDelta(ctx context.Context, folder objstore.Store, schemaJSON string) (metadata, error) {
	table := &delta.Table{Objects: folder}
	if schemaJSON == "" {
		state, err := table.Latest(ctx)
		if err != nil || state.SchemaJSON() == "" {
			return metadata{}, err
		}
		schemaJSON = state.SchemaJSON()
	}
	var schema struct{ Fields []Column }
	if err := json.Unmarshal([]byte(schemaJSON), &schema); err != nil {
		return metadata{}, err
	}
	updated, err := table.CommittedAt(ctx)
	return metadata{columns: schema.Fields, updated: updated}, err
}

func readIceberg(ctx context.Context, folder objstore.Store) (m metadata, _ error) {
	head, err := icebergmeta.ReadHead(ctx, folder)
	if err != nil || head.Version == 0 {
		return m, err
	}
	if len(head.Damage) > 0 {
		return m, fmt.Errorf("%s: %s", head.Damage[0].Object, head.Damage[0].Cause)
	}
	var stored struct {
		CurrentSchema int `json:"current-schema-id"`
		Schemas       []struct {
			ID     int `json:"schema-id"`
			Fields []Column
		}
		CurrentSnapshot int64 `json:"current-snapshot-id"`
		Snapshots       []struct {
			ID     int64 `json:"snapshot-id"`
			Millis int64 `json:"timestamp-ms"`
		}
	}
	if err := json.Unmarshal(head.Body, &stored); err != nil {
		return m, err
	}
	for _, snapshot := range stored.Snapshots {
		if snapshot.ID == stored.CurrentSnapshot {
			m.updated = time.UnixMilli(snapshot.Millis)
		}
	}
	for _, schema := range stored.Schemas {
		if schema.ID == stored.CurrentSchema {
			m.columns = schema.Fields
			return m, nil
		}
	}
	return m, errors.New("its metadata has no current schema")
}
