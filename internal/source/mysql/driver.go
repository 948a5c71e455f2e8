// Package mysql is the driver for MySQL and MariaDB. It has one rule: whole row images of the binary log are applied, and whatever else
// may have changed a table makes it stale. A stale table is compared with a snapshot. So it needs no SQL parser, no history of schemas and no lock.
//
//	log    ---- cursor ------------------- lower ----- end ------------>
//	                   changes                 overlap     watched for DDL
//	snapshot                               |--- somewhere here, then read in short ranges
//
// A cycle brings all its topics to one end. The server does not tell the position of a snapshot, but only that it lies between two bounds.
// So the keys that change in between, in the overlap, take their rows from the log, and all other keys from the snapshot.
//
//	feed.go         the source.Group: reads the log, and takes the snapshot
//	router.go       divides the log among the tables; lane.go has the part of one, and statement.go, with tokens.go, what SQL can change
//	cursor.go       what a topic stores; plan.go says what it needs, and guard.go when it must stop
//	table.go        the source.Source; importer.go is one import, and changes.go adds its changes
//	layout.go       keys and values; chunk.go makes messages and batches of many rows
//	snapshot.go     the connection with the snapshot; scan.go reads a table in ranges
//	copy.go         a first copy, and comparisons; backfill.go has a first copy that many processes share
//	count.go        the second opinion of an audit
//
// The packages below it have the connections (server), positions (gtid), definitions (catalog) and types (values).
package mysql

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
)

// Driver is the source.Driver for addresses of MySQL and MariaDB.
type Driver struct{}

var anyScheme = lazy.Regexp(`^(?i:(jdbc:)?(mysql|mariadb)(\+\w+)?://|[^/:]*(:([^/]|/[^/])*)?@(tcp6?|unix)\(|[^/:]*:([^/]|/[^/])*@\()`) // also as other programs write it

// Accepts is that of source.Driver.
func (Driver) Accepts(o *source.Options) bool { return anyScheme().MatchString(o.From) }

// Definitions has none, because the driver of Postgres defines the option table for both.
func (Driver) Definitions() []source.Definition { return nil }

// Validate is that of source.Driver.
func (Driver) Validate(o *source.Options) error {
	if _, err := parse(o); err != nil {
		return err
	}
	if slices.ContainsFunc([]string{"method", "publication", "slot", "inherited-rows"}, o.HasValue) {
		return source.Usagef("{method}, {publication}, {slot} and {inherited-rows} are for Postgres; MySQL is always read through its binary log")
	}
	hasOthers := o.Source != "" || o.Snapshot || o.FileOrder != "" || o.MergePartitions || o.Schema != "" || o.Registry != "" || o.OnKeyChange != 0
	if hasOthers || !reflect.DeepEqual(o.Format, format.Settings{Drop: o.Format.Drop, Key: o.Format.Key}) {
		return source.Usagef("values and event times come from the database, so of the options for reading, MySQL takes only {key}, {drop} and {rejects}")
	}
	return nil
}

// Complete is that of source.Driver.
func (Driver) Complete(*source.Options, string, func(string) string) {}

// target is what options name.
type target struct {
	address          server.Address
	databases, table string // each a name or a pattern
}

func parse(o *source.Options) (t target, err error) {
	t.address, err = server.Parse(o.From)
	if err != nil {
		return t, source.Usagef("{from} is no address of MySQL: %v", err)
	}
	name, own := cmp.Or(o.Value("table"), "*"), t.address.Database
	if table, isInOwn := strings.CutPrefix(name, own+"."); own != "" && (isInOwn || !strings.Contains(name, ".")) {
		return target{t.address, own, table}, nil
	}
	databases, table, isQualified := strings.Cut(name, ".")
	switch {
	case isQualified:
		return target{t.address, databases, table}, nil
	case names.IsPattern(name):
		return target{t.address, "*", name}, nil
	}
	return t, source.Usagef("{from} has no database, so {table} must be DATABASE.TABLE")
}

func (t target) name() string { return t.databases + "." + t.table }

func (t target) service() string { return "mysql " + t.address.String() }

// group is equal for all targets that share one reading of the log.
func (t target) group() string { return t.service() + " " + t.address.User() }

// Describe is that of source.Driver.
func (Driver) Describe(o source.Options) (source.Description, error) {
	t, err := parse(&o)
	if err != nil {
		return source.Description{IsBroker: true}, err
	}
	d := source.Description{Name: t.name(), Service: t.service(), Group: t.group(), IsBroker: true}
	if t.address.Database != "" {
		d.DefaultPrefix = t.address.Database + "."
	}
	return d, nil
}

// shadowTable matches the tables that gh-ost and pt-online-schema-change make for a while.
var shadowTable = lazy.Regexp(`^_.+_(gho|ghc|ghk|del|new|old)$`)

// Discover returns a match for each table. They must be read as a source.Group before any of them is imported.
func (Driver) Discover(ctx context.Context, o source.Options, shared *source.Shared) (matches []*source.Match, _ error) {
	t, err := parse(&o)
	if err != nil {
		return nil, err
	}
	f, err := source.Once(shared, t.group(), func() (*feed, error) { return openFeed(ctx, t.address) })
	if err != nil {
		return nil, err
	}
	all, err := f.list(ctx, t.databases)
	if err != nil {
		return nil, err
	}
	pattern, unknownDrops := names.Pattern(t.table), slices.Clone(o.Format.Drop)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		found := all[name]
		isLeftOut := names.IsPattern(t.table) && (!found.IsTable() || shadowTable().MatchString(found.Name.Table))
		if !pattern.MatchString(found.Name.Table) || isLeftOut {
			continue
		}
		match := f.newMatch(found.Name, o)
		match.Source.(*table).define(found)
		matches = append(matches, match)
		unknownDrops = slices.DeleteFunc(unknownDrops, func(column string) bool { return catalog.Find(found.Columns, column) >= 0 })
	}
	if len(matches) == 0 && !names.IsPattern(t.name()) {
		return nil, source.Missing(fmt.Errorf("the account sees no table %s; it sees %s", t.name(), database.ShortList(slices.Sorted(maps.Keys(all)))))
	}
	for _, match := range matches {
		match.Source.(*table).unknownDrops = unknownDrops
	}
	return matches, nil
}

func (f *feed) newMatch(name catalog.Name, o source.Options) *source.Match {
	t := &table{feed: f, name: name}
	if o.Format.Key != "" {
		t.givenKey = mapping.SplitList(o.Format.Key)
	}
	o.Format.Key = "" // the cursor knows the key, as it knows a primary key
	return &source.Match{Name: name.String(), Options: o, Source: t}
}

// Unsubscribe is that of source.Unsubscriber.
func (Driver) Unsubscribe(context.Context, *source.Job, string, func(source.Slot) error) (string, error) {
	return "", source.Usagef("MySQL keeps nothing for a sync, so there is nothing to remove")
}

// Ingest adds one table. With Env.Again it does so again and again.
func (d Driver) Ingest(ctx context.Context, job *source.Job, topic string) error {
	return database.Ingest(ctx, d, job, topic)
}
