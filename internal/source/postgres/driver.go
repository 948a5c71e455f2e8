// Package postgres is the driver for Postgres. It has two methods, which share all that reads a snapshot:
//
//	logical    the method replication: a slot brings the changes, and a snapshot the rows that no change brings
//	polling    the method select: each cycle compares the rows that may have changed
//	tables     what both know of a table, its topic and its dropped columns; backfills
//	snapshot   copies, comparisons and repairs. They know the database only through the interface Scans
//	catalog    the definitions of tables; pgtype has their types
//	server     connections; pgoutput has the messages of the stream
//
// Each package imports only those below it, and neither method imports the other. What other databases need too is in internal/source/database.
package postgres

import (
	"context"
	"reflect"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/logical"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/polling"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// Driver is the source.Driver for connection strings of Postgres.
type Driver struct{}

var (
	anyScheme     = lazy.Regexp(`^(?i:(jdbc:)?postgres(ql)?(\+\w+)?://)`) // also as other programs write it
	keywordString = lazy.Regexp(`^\s*(host|hostaddr|port|dbname|user|password|sslmode|service)\s*=`)
)

// Accepts takes a string such as host=db only with an option of Postgres, because a folder can have that name, too.
func (Driver) Accepts(o *source.Options) bool {
	if anyScheme().MatchString(o.From) {
		return true
	}
	return (o.HasValue(tables.MethodOption) || o.HasValue(tables.PublicationOption) || o.HasValue(tables.SlotOption)) && keywordString().MatchString(o.From)
}

func (Driver) Definitions() []source.Definition {
	const group = "Database options"
	return []source.Definition{
		{Name: tables.MethodOption, Group: group, Default: tables.ByReplication, Usage: "how changes of Postgres are found: replication reads the log, and needs a publication; select scans the tables, and needs only the SELECT privilege"},
		{Name: tables.PublicationOption, Group: group, Usage: "existing Postgres publication whose tables are replicated"},
		{Name: tables.TableOption, Group: group, Default: "all tables; with a publication, those that it has", Usage: "table to read, as SCHEMA.TABLE, or for MySQL as TABLE or DATABASE.TABLE; a sync file also accepts a pattern such as sales.*"},
		{Name: tables.InheritedOption, Group: group, Default: tables.IncludeInherited, Usage: "rows of Postgres tables that inherit from a table: include, which needs the method select, or omit"},
		{Name: tables.SlotOption, Group: group, Default: "ledgerfold_DATABASE_PUBLICATION", Usage: "Postgres replication slot, created by the first import; each store needs its own"},
	}
}

func (Driver) Validate(o *source.Options) error {
	t, err := tables.Parse(o)
	allowed := format.Settings{Drop: o.Format.Drop}
	if t.Method == tables.BySelect {
		allowed.Key = o.Format.Key
	}
	switch {
	case err != nil:
		return err
	case t.Method == tables.BySelect && (o.HasValue(tables.PublicationOption) || o.HasValue(tables.SlotOption)):
		return source.Usagef("{method select} takes neither {publication} nor {slot}")
	case t.Method == tables.ByReplication && t.Publication == "":
		return source.Usagef("{publication} is missing; without one, use {method select}, which needs only SELECT").
			WithHint("name one with {publication lake}; if it does not exist, the error has the SQL that creates it")
	case o.Source != "" || o.Snapshot || o.FileOrder != "" || o.MergePartitions || o.Schema != "" || o.Registry != "" || o.OnKeyChange != 0,
		!reflect.DeepEqual(o.Format, allowed):
		return source.Usagef("keys, values and event times come from the database, so of the options for reading, Postgres takes only {drop} and {rejects}, and with {method select} also {key}")
	}
	return nil
}

func (Driver) Complete(*source.Options, string, func(string) string) {}

func (Driver) Describe(o source.Options) (source.Description, error) {
	t, err := tables.Parse(&o)
	if err != nil {
		return source.Description{IsBroker: true}, err
	}
	d := source.Description{Name: t.Tables, Service: t.Service(), Group: t.Group(), DefaultPrefix: tables.DefaultSchema, Account: t.Publication, IsBroker: true}
	if t.Method == tables.ByReplication {
		d.Slot = t.Slot
	}
	return d, nil
}

// Discover returns a match for each table. They must be read as a source.Group before any of them is used.
func (Driver) Discover(ctx context.Context, o source.Options, shared *source.Shared) ([]*source.Match, error) {
	t, err := tables.Parse(&o)
	if err != nil {
		return nil, err
	}
	t.Address = t.Address.WithMemory(limits.Memory(shared.MaxMemory))
	if t.Method == tables.BySelect {
		return polling.Discover(ctx, t, o, shared)
	}
	return logical.Discover(ctx, t, o, shared)
}

// Ingest adds one table. With Env.Again it does so again and again.
func (d Driver) Ingest(ctx context.Context, job *source.Job, topic string) error {
	return database.Ingest(ctx, d, job, topic)
}

// Unsubscribe drops the slot that the options name, or else the one of the topic. It needs no publication.
func (Driver) Unsubscribe(ctx context.Context, job *source.Job, topic string, approve func(source.Slot) error) (name string, _ error) {
	t, err := tables.Parse(&job.Options)
	if err != nil {
		return "", err
	}
	if job.Value(tables.SlotOption) == "" && t.Publication == "" {
		if t.Slot, err = slotOfTopic(ctx, job, topic); err != nil {
			return "", err
		}
	}
	isNamed := job.Value(tables.SlotOption) != "" || t.Publication == ""
	return t.Slot, logical.DropSlot(ctx, job.Env.Store, t, topic, isNamed, approve)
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
	if slot := polling.FormerSlot(m.Postgres); slot != "" {
		return slot, nil
	}
	return "", source.Usagef("the topic is read with the method select, which has no slot")
}
