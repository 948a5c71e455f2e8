package reader

import (
	"encoding/json"
)

// MarshalJSON adds the name that release 0.1.0 had for deletion_bytes.
func (t tierStats) MarshalJSON() ([]byte, error) {
	type current tierStats
	return json.Marshal(struct {
		current
		DeadRowsBytes int64 `json:"dead_rows_bytes"`
	}{current(t), t.DeletionBytes})
}
