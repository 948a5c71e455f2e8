// Package postgres is the driver for Postgres. With logical replication, each table of a publication is a source, and all of them share
// one replication slot:
//
//	slot ---- one stream ----> spool --+--> changes --+
//	                                   |              +--> topic --> all topics have committed --> the slot advances
//	snapshot (only if needed) ---------+--> copy -----+
//
// A cycle has one end position. Each topic first gets the changes of its table through that position. If it lacks rows that no change
// brings, it then copies or compares them in a snapshot at the same position. That is the first import as well as each repair.
//
//	feed.go        the source.Group: connection, slot and snapshot of a cycle; slot.go finds, creates and advances the slot
//	progress.go    what the store knows of the slot, and of topics that had nothing to commit
//	router.go      divides the stream among the tables; spool.go keeps their parts
//	plan.go        what a cursor needs: nothing, changes, a copy, or a repair after a gap
//	migration.go   the migrations that need none of these; evidence.go asks the server where the catalog cannot tell
//	former.go      the topics of tables that were dropped or renamed
//	table.go       the source.Source; importer.go is one import, with its cursor and its transaction
//	changes.go     the messages of changes; keyless.go has those of tables without a key, and unsent.go the large columns
//	runs.go        the columns of plain changes, for each section of sections.go; changebatches.go adds them as batches
//	early.go       makes these columns while the stream goes on
//	truncate.go    the deletes of a TRUNCATE; bounds.go tells which keys belong into a partition
//	text.go        rows with text that cannot be converted to UTF-8
//	copiers.go     the connections that read the snapshot
//	copy.go        the rows of a snapshot; compare.go finds those that differ from the rows of stored.go
//	backfill.go    a first copy that many processes share
//	layout.go      keys and values
//	drop.go        follows the columns that are never stored through changes of names
//	advice.go      the SQL that a database still needs
//
// The method select has no slot. It keeps only the copy and the comparison, and gives them the rows that may have changed:
//
//	selectfeed.go      the source.Group: one snapshot for all tables; selectgone.go has the tables that were dropped or renamed
//	selectplan.go      which rows a cursor has to compare, and why that is exact
//	selecttable.go     the source.Source; selectimport.go is one import
//	selectguard.go     refuses to store what a publication or drop has kept out
//	deleted.go         finds a few deleted keys without a sort, by keydifference.go; candidates.go reads few stored columns
//	spooledscans.go    reads rows only once; givenkey.go checks a key that no index guards
//
// Where to find it:
//
//   - The topic of a Postgres table that was renamed or dropped: former.go; internal/ops/pipeline/former.go.
//   - A database that was restored from a backup: diverged.go, unproven.go.
package postgres

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
)

// Driver is the source.Driver for connection strings of Postgres.
type Driver struct{}

const methodOption, publicationOption, tableOption, slotOption = "method", "publication", "table", "slot"

const inheritedOption, includeInherited, omitInherited = "inherited-rows", "include", "omit"

// The methods.
const byReplication, bySelect = "replication", "select"

const defaultSchema = "public."

var (
	anyScheme     = lazy.Regexp(`^(?i:(jdbc:)?postgres(ql)?(\+\w+)?://)`) // also as other programs write it
	keywordString = lazy.Regexp(`^\s*(host|hostaddr|port|dbname|user|password|sslmode|service)\s*=`)
	slotName      = lazy.Regexp(`^[a-z0-9_]{1,63}$`)
	notInSlotName = lazy.Regexp(`[^a-z0-9_]`)
)

// Accepts takes a string such as host=db only with an option of Postgres, because a folder can have that name, too.
func (Driver) Accepts(o *source.Options) bool {
	if anyScheme().MatchString(o.From) {
		return true
	}
	return (o.HasValue(methodOption) || o.HasValue(publicationOption) || o.HasValue(slotOption)) && keywordString().MatchString(o.From)
}

func (Driver) Definitions() []source.Definition {
	const group = "Postgres options"
	return []source.Definition{
		{Name: methodOption, Group: group, Default: byReplication, Usage: "how changes are found: replication reads the log, and needs a publication; select scans the tables, and needs only the SELECT privilege"},
		{Name: publicationOption, Group: group, Usage: "existing publication whose tables are replicated"},
		{Name: tableOption, Group: group, Default: "all published tables; with select, all tables", Usage: "table to read, as SCHEMA.TABLE; a sync file also accepts a pattern such as sales.*"},
		{Name: inheritedOption, Group: group, Default: includeInherited, Usage: "rows of tables that inherit from a table: include, which needs the method select, or omit"},
		{Name: slotOption, Group: group, Default: "ledgerfold_DATABASE_PUBLICATION", Usage: "replication slot, created by the first import; each store needs its own"},
	}
}

func (Driver) Validate(o *source.Options) error {
	t, err := parse(o)
	allowed := format.Settings{Drop: o.Format.Drop}
	if t.method == bySelect {
		allowed.Key = o.Format.Key
	}
	switch {
	case err != nil:
		return err
	case t.method == bySelect && (o.HasValue(publicationOption) || o.HasValue(slotOption)):
		return source.Usagef("{method select} takes neither {publication} nor {slot}")
	case t.method == byReplication && t.publication == "":
		return source.Usagef("{publication} is missing; without one, use {method select}, which needs only SELECT").
			WithHint("name one with {publication lake}; if it does not exist, the error has the SQL that creates it")
	case o.Source != "" || o.Snapshot || o.FileOrder != "" || o.MergePartitions || o.Schema != "" || o.Registry != "" || o.OnKeyChange != 0,
		!reflect.DeepEqual(o.Format, allowed):
		return source.Usagef("keys, values and event times come from the database, so of the options for reading, Postgres takes only {drop} and {rejects}, and with {method select} also {key}")
	}
	return nil
}

func (Driver) Complete(*source.Options, string, func(string) string) {}

// target is what options name.
type target struct {
	address           server.Address
	method            string
	publication, slot string
	tables            string // a name or a pattern
	omitsInherited    bool
}

func parse(o *source.Options) (t target, err error) {
	if t.address, err = server.Parse(o.From); err != nil {
		return t, source.Usagef("{from} is no connection string of Postgres: %v", err)
	}
	t.method = cmp.Or(o.Value(methodOption), byReplication)
	if t.method != byReplication && t.method != bySelect {
		return t, source.Usagef("{method} is %q, want replication or select", t.method)
	}
	inherited := cmp.Or(o.Value(inheritedOption), includeInherited)
	if inherited != includeInherited && inherited != omitInherited {
		return t, source.Usagef("{inherited-rows} is %q, want include or omit", inherited)
	}
	t.omitsInherited = inherited == omitInherited
	t.publication = o.Value(publicationOption)
	t.slot = cmp.Or(o.Value(slotOption), defaultSlot(t.address.Database(), t.publication))
	if !slotName().MatchString(t.slot) {
		return t, source.Usagef("{slot} is %q, want at most 63 lower-case letters, digits and underscores", t.slot)
	}
	if t.method == bySelect {
		t.address = t.address.WithoutSession()
		t.slot = "select-" + defaultSlot(t.address.Database(), "") // which no slot can be called. It names the record of dropped columns
	}
	t.tables = cmp.Or(o.Value(tableOption), "*")
	if !strings.Contains(t.tables, ".") && !strings.HasPrefix(t.tables, "*") {
		t.tables = defaultSchema + t.tables
	}
	return t, nil
}

func defaultSlot(database, publication string) string {
	name := "ledgerfold_" + database + "_" + publication
	if slotName().MatchString(name) {
		return name
	}
	return fmt.Sprintf("%.54s_%.4x", notInSlotName().ReplaceAllString(strings.ToLower(name), "_"), sha256.Sum256([]byte(name)))
}

// service is equal for all targets that have the same tables.
func (t target) service() string { return "postgres " + t.address.String() + " " + t.slot }

// group is equal for all targets that share a slot, or with the method select a snapshot.
func (t target) group() string {
	if t.method == bySelect {
		return t.service() + " " + t.address.User()
	}
	return t.service()
}

func (Driver) Describe(o source.Options) (source.Description, error) {
	t, err := parse(&o)
	if err != nil {
		return source.Description{IsBroker: true}, err
	}
	d := source.Description{Name: t.tables, Service: t.service(), Group: t.group(), DefaultPrefix: defaultSchema, Account: t.publication, IsBroker: true}
	if t.method == byReplication {
		d.Slot = t.slot
	}
	return d, nil
}

// Discover returns a match for each table. They must be read as a source.Group before any of them is used.
func (Driver) Discover(ctx context.Context, o source.Options, shared *source.Shared) (matches []*source.Match, _ error) {
	t, err := parse(&o)
	if err != nil {
		return nil, err
	}
	t.address = t.address.WithMemory(limits.Memory(shared.MaxMemory))
	if t.method == bySelect {
		return discoverSelectable(ctx, t, o, shared)
	}
	f, err := source.Once(shared, t.group(), func() (*feed, error) { return openFeed(ctx, t) })
	if err != nil {
		return nil, err
	}
	if f.publication != t.publication {
		return nil, source.Usagef("another source reads the publication %q through the slot %s; give each publication a {slot} of its own", f.publication, f.slot)
	}
	all := slices.Sorted(maps.Keys(f.catalog.Tables))
	pattern := names.Pattern(t.tables)
	var siblings []*table
	for _, name := range all {
		if pattern.MatchString(name) {
			one := &table{feed: f, isNamed: name == t.tables, givenDrop: o.Format.Drop, omitsInherited: t.omitsInherited}
			one.define(f.catalog.Tables[name])
			siblings = append(siblings, one)
		}
	}
	if len(siblings) == 0 && !names.IsPattern(t.tables) {
		return nil, source.Missing(fmt.Errorf("the publication %q has no table %s; it has %s", t.publication, t.tables, shortList(all)))
	}
	unknown := unknownColumns(siblings, o.Format.Drop)
	for _, one := range siblings {
		one.unknownDrops = unknown
		matches = append(matches, &source.Match{Name: one.definition.Name, Options: o, Source: one})
	}
	return matches, nil
}

// unknownColumns returns the names that are a column of none of some tables.
func unknownColumns(tables []*table, columns []string) []string {
	return slices.DeleteFunc(slices.Clone(columns), func(name string) bool {
		return slices.ContainsFunc(tables, func(t *table) bool { return t.definition.NumberOf(name) > 0 })
	})
}

func shortList(list []string) string {
	const most = 10
	if len(list) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(list[:most], ", "), len(list)-most)
	}
	return cmp.Or(strings.Join(list, ", "), "none")
}

// Ingest adds one table. With Env.Again it does so again and again.
func (d Driver) Ingest(ctx context.Context, job *source.Job, topic string) error {
	for {
		if err := d.ingestOnce(ctx, job, topic); err != nil || job.Env.Again == nil {
			return err
		}
		if err := job.Env.Again(ctx); err != nil {
			return err
		}
	}
}

// member is a table under either method.
type member interface {
	source.Source
	refusal() error
}

func (d Driver) ingestOnce(ctx context.Context, job *source.Job, topic string) error {
	shared := source.Shared{MaxMemory: job.Env.Topics.MaxMemory}
	defer shared.Close()
	description, err := d.Describe(job.Options)
	if err != nil {
		return err
	}
	matches, err := d.Discover(ctx, job.Options, &shared)
	if err != nil {
		return err
	}
	if len(matches) != 1 {
		return source.Usagef("a topic takes one table, and this source has %d", len(matches)).WithHint("name one with {table SCHEMA.TABLE}, or let compact sync take all")
	}
	one, group := matches[0].Source.(member), shared.Group(description.Group)
	if err := one.refusal(); err != nil {
		return err
	}
	job = source.NewJob(matches[0].Options, job.Env)
	return job.Into(ctx, []string{topic}, func(to *source.Import) error {
		to.Follows = job.Env.Again != nil
		pass := source.NewPass(job.Env, source.Member{Source: one, Topic: topic, Latest: to.Topic.Latest})
		pass.HasOtherMembers = true
		if err := group.Read(ctx, pass); err != nil {
			return err
		}
		if err := one.Import(ctx, to); err != nil {
			return err
		}
		return group.Acknowledge(ctx)
	})
}

// Unsubscribe drops the slot that the options name, or else the one of the topic. It needs no publication.
func (Driver) Unsubscribe(ctx context.Context, job *source.Job, topic string, approve func(source.Slot) error) (name string, _ error) {
	t, err := parse(&job.Options)
	if err != nil {
		return "", err
	}
	if job.Value(slotOption) == "" && t.publication == "" {
		if t.slot, err = slotOfTopic(ctx, job, topic); err != nil {
			return "", err
		}
	}
	isNamed := job.Value(slotOption) != "" || t.publication == ""
	return t.slot, dropSlot(ctx, job.Env.Store, t, topic, isNamed, approve)
}

func slotOfTopic(ctx context.Context, job *source.Job, topic string) (string, error) {
	missing := source.Usagef("name the slot with {publication} or {slot}, or with a topic that reads it")
	if topic == "" {
		return "", missing
	}
	m, err := job.LatestOf(ctx, topic)
	if err != nil {
		return "", err
	}
	if m == nil || m.Postgres == nil {
		return "", missing
	}
	if m.Postgres.Select == nil {
		return m.Postgres.Slot, nil
	}
	if slot := selectionOf(m.Postgres).FormerSlot; slot != "" {
		return slot, nil
	}
	return "", source.Usagef("the topic is read with the method select, which has no slot")
}
