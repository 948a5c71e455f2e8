package main

import (
	"context"
	"log/slog"
	"strings"

	"github.com/ledgerfold/ledgerfold/cmd/compact-iceberg/iceberg"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs/icebergmeta"
	"github.com/ledgerfold/ledgerfold/publish"
)

// awsLog is the log of a table in AWS Glue or S3 Tables. Most people query those with Athena, so it warns of what Athena
// cannot read. Others have no need to act, so only a commit that creates the table or changes its format or columns warns.
type awsLog struct {
	*iceberg.Log
	service icebergmeta.Service
	warn    *slog.Logger
}

// Commit implements publish.Log.
func (l awsLog) Commit(ctx context.Context, s *publish.Snapshot, c publish.Change) (*publish.Snapshot, error) {
	next, err := l.Log.Commit(ctx, s, c)
	if err != nil {
		return nil, err
	}
	hasOtherColumns := s.Schema != next.Schema
	hasFormat3, getsFormat3 := next.KeepsFormat, next.KeepsFormat && !s.KeepsFormat
	if getsFormat3 || hasFormat3 && hasOtherColumns {
		l.warn.Warn("Athena cannot read this table, because it has Iceberg format 3. For Athena, set table_mode=copy-on-write, "+
			"drop the table in the catalog and publish it again; it then has format 2", "topic", c.Name, "catalog", l.service)
	}
	var capitalized []string
	for _, column := range c.Columns.Fields() {
		if column.Name != strings.ToLower(column.Name) {
			capitalized = append(capitalized, column.Name)
		}
	}
	if l.service == icebergmeta.S3Tables && hasOtherColumns && len(capitalized) > 0 {
		l.warn.Warn("Athena does not show a table of S3 Tables that has capital letters in column names. For Athena, give the columns "+
			"lowercase names in the source, or publish to a bucket of your own with --catalog-sign glue and --to",
			"topic", c.Name, "columns", strings.Join(capitalized, ", "))
	}
	return next, nil
}
