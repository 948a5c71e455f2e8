// Package delta keeps tables of Delta Lake in an object store, without a catalog.
//
//	state, err := table.Latest(ctx)
//	state, err = table.Commit(ctx, state, delta.Change{Add: files})
//
// A table is a folder of Parquet files, and a log of commits that add and remove files. A
// commit is an object that is created or not, so several writers can't overwrite each other.
// Deleted rows of a file are in deletion vectors, and the file stays as it is.
//
// The format: https://github.com/delta-io/delta/blob/master/PROTOCOL.md
//
// To read the code: delta.go has what is in the log, read.go reads it and log.go writes it, witness.go tells
// whether its end is lost, schema.go has the columns, protocol.go what a table demands of its writers, vector.go
// writes deletion vectors, checkpoint.go checkpoints, removes.go their removed files, retention.go says how long old objects are kept,
// collect.go deletes them, and bounds.go their statistics.
package delta

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// File is a Parquet file of a table, with a deletion vector if rows of it are deleted.
type File struct {
	Path            string            `json:"path" parquet:"path"` // below the folder of the table
	PartitionValues map[string]string `json:"partitionValues" parquet:"partitionValues"`
	Size            int64             `json:"size" parquet:"size"`
	Modified        int64             `json:"modificationTime" parquet:"modificationTime"` // in ms
	DataChange      bool              `json:"dataChange" parquet:"dataChange"`
	Stats           string            `json:"stats,omitempty" parquet:"stats,optional"`
	Vector          *Vector           `json:"deletionVector,omitempty" parquet:"deletionVector,optional"`
	Tags            map[string]string `json:"tags,omitempty" parquet:"tags,optional"` // notes of its writer, which others may drop
}

// stats are the statistics that this package reads.
type stats struct {
	Rows *int64 `json:"numRecords"`
}

// SetRows sets the number of rows, with those that are deleted.
func (f *File) SetRows(n int64) { f.Stats = fmt.Sprintf(`{"numRecords":%d}`, n) }

// Rows returns the number of rows that are not deleted. It is right only if HasRows is true.
func (f *File) Rows() (rows int64) {
	if all := f.stats().Rows; all != nil {
		rows = *all
	}
	if f.Vector != nil {
		rows -= f.Vector.Cardinality
	}
	return rows
}

// HasRows reports whether the log has the number of rows. Checkpoints of other engines may leave it out.
func (f *File) HasRows() bool { return f.stats().Rows != nil }

func (f *File) stats() (s stats) {
	// Writers put the number first. The bounds of all columns follow, which take long to read.
	if rest, isFirst := strings.CutPrefix(f.Stats, `{"numRecords":`); isFirst {
		digits, _, isWhole := strings.Cut(rest, ",")
		if n, err := strconv.ParseInt(digits, 10, 64); err == nil && isWhole {
			return stats{Rows: &n}
		}
	}
	_ = json.Unmarshal([]byte(f.Stats), &s) // they are optional
	return s
}

// Key returns the key of the file below the folder of the table, unless its path is a whole URL.
func (f *File) Key() string { return keyOf(f.Path) }

// id tells versions of a file with different deletion vectors apart.
func (f *File) id() string { return f.Path + f.Vector.id() }

// removed is a file that is not in the table any more. Readers of older versions may need it.
type removed struct {
	Path            string            `json:"path" parquet:"path"`
	Time            int64             `json:"deletionTimestamp" parquet:"deletionTimestamp"` // in ms
	DataChange      bool              `json:"dataChange" parquet:"dataChange"`
	HasMetadata     bool              `json:"extendedFileMetadata" parquet:"extendedFileMetadata"`
	PartitionValues map[string]string `json:"partitionValues,omitempty" parquet:"partitionValues,optional"`
	Size            int64             `json:"size" parquet:"size"`
	Vector          *Vector           `json:"deletionVector,omitempty" parquet:"deletionVector,optional"`
}

func (r *removed) id() string { return r.Path + r.Vector.id() }

// Vector says where the deletion vector of a file is.
type Vector struct {
	Storage     string `json:"storageType" parquet:"storageType"`
	Path        string `json:"pathOrInlineDv" parquet:"pathOrInlineDv"`
	Offset      int32  `json:"offset" parquet:"offset,optional"`
	Bytes       int32  `json:"sizeInBytes" parquet:"sizeInBytes"`
	Cardinality int64  `json:"cardinality" parquet:"cardinality"` // number of deleted rows
}

func (v *Vector) id() string {
	if v == nil {
		return ""
	}
	return " " + v.Storage + v.Path + "@" + strconv.Itoa(int(v.Offset))
}

// metadata describes the table.
type metadata struct {
	ID               string            `json:"id" parquet:"id"`
	Name             string            `json:"name,omitempty" parquet:"name,optional"`
	Description      string            `json:"description,omitempty" parquet:"description,optional"`
	Format           format            `json:"format" parquet:"format"`
	Schema           string            `json:"schemaString" parquet:"schemaString"`
	PartitionColumns []string          `json:"partitionColumns" parquet:"partitionColumns,list"`
	Created          int64             `json:"createdTime,omitempty" parquet:"createdTime,optional"`
	Configuration    map[string]string `json:"configuration" parquet:"configuration"`
}

type format struct {
	Provider string            `json:"provider" parquet:"provider"`
	Options  map[string]string `json:"options" parquet:"options"`
}

// transaction is how far a writer has got, by its own count.
type transaction struct {
	App     string `json:"appId" parquet:"appId"`
	Version int64  `json:"version" parquet:"version"`
	Updated int64  `json:"lastUpdated,omitempty" parquet:"lastUpdated,optional"`
}

// action is one line of a commit, or one row of a checkpoint. It has one of the fields.
type action struct {
	Protocol *protocol    `json:"protocol,omitempty" parquet:"protocol,optional"`
	Metadata *metadata    `json:"metaData,omitempty" parquet:"metaData,optional"`
	Txn      *transaction `json:"txn,omitempty" parquet:"txn,optional"`
	Remove   *removed     `json:"remove,omitempty" parquet:"remove,optional"`
	Add      *File        `json:"add,omitempty" parquet:"add,optional"`

	Info map[string]any `json:"commitInfo,omitempty" parquet:"-"`
}
