package mapping

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

// maxwellControls are the types of Maxwell's records that change no row.
var maxwellControls = []string{
	"bootstrap-start", "bootstrap-complete",
	"database-create", "database-alter", "table-create", "table-alter",
}

// ErrDropsTable is in what Control returns for a record that can be skipped only while the topic has no rows.
// DMS drops its target before each full load.
var ErrDropsTable = option.Errorf("which is not applied; {rejects} goes on without it, and the rows before it stay")

// Control returns why a result that lacks a column or is empty can be skipped, or nil. Maxwell and AWS DMS send records about
// their own work between the changes of rows. To skip a TRUNCATE would keep deleted rows, so it stays an error,
// and Control makes r.Err say so.
func (r *Result) Control() error {
	var record struct {
		Database string `json:"database"`
		Type     string `json:"type"`
		Metadata struct {
			RecordType string `json:"record-type"`
			Operation  string `json:"operation"`
		} `json:"metadata"`
	}
	_, isMissing := errors.AsType[*MissingError](r.Err)
	isEmpty := r.Err == nil && string(r.Value) == "{}" // as the data of Maxwell's bootstrap markers
	if !isMissing && !isEmpty || json.Unmarshal(r.JSON, &record) != nil {
		return nil
	}
	switch {
	case record.Metadata.RecordType == "control" && record.Metadata.Operation == "truncate-table":
		r.Err = option.Errorf("it is a TRUNCATE of AWS DMS, which is not applied; {rejects} goes on without it, and the rows before it stay")
	case record.Metadata.RecordType == "control" && record.Metadata.Operation == "drop-table":
		return fmt.Errorf("it is a DROP TABLE of AWS DMS, %w", ErrDropsTable)
	case record.Database != "" && (record.Type == "table-drop" || record.Type == "database-drop"):
		return fmt.Errorf("it is the record %s of Maxwell, %w", record.Type, ErrDropsTable)
	case record.Metadata.RecordType == "control":
		return fmt.Errorf("it is the control record %.32q of AWS DMS, which changes no row", record.Metadata.Operation)
	case record.Database != "" && slices.Contains(maxwellControls, record.Type):
		return fmt.Errorf("it is the record %q of Maxwell, which changes no row", record.Type)
	}
	return nil
}
