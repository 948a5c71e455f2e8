package publish

import (
	"cmp"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Origin is what the footer of a table's file says about the run that wrote it. It is zero for the file of
// another program.
type Origin struct {
	Topic  manifest.TopicID // "" in files of release 0.2.0
	Schema columns.Schema
}

// OriginOf reads the metadata of a Parquet file.
func OriginOf(metadata func(key string) string) Origin {
	schema, _ := columns.Decode(cmp.Or(metadata(metaColumns), metadata(metaSchema))) // or it has no columns
	return Origin{Topic: manifest.TopicID(metadata(metaTopic)), Schema: schema}
}
