// Package drivers has the table of all drivers, and the functions that choose one by the options.
package drivers

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/connection"
	"github.com/ledgerfold/ledgerfold/internal/source/files"
	"github.com/ledgerfold/ledgerfold/internal/source/kafka"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/broker"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
)

// table has all drivers. The first one that accepts options gets them.
var table = []source.Driver{
	postgres.Driver{},
	mysql.Driver{},
	broker.Driver{},
	kafka.Driver{},
	pulsar.Offload{},
	kafka.LogFiles,
	pulsar.LedgerFiles,
	files.Driver{},
}

// For returns the driver of some options.
func For(o *source.Options) source.Driver {
	return table[slices.IndexFunc(table, func(d source.Driver) bool { return d.Accepts(o) })]
}

// Definitions has all options: those that the drivers share, and their own.
var Definitions = definitions()

func definitions() []source.Definition {
	all := slices.Clone(source.Definitions)
	for _, d := range table {
		all = append(all, d.Definitions()...)
	}
	return all
}

// Set sets an option by its name, or adds to a List. Its error is a source.UsageError. Copies of o do not change.
func Set(o *source.Options, name, text string) error {
	i := slices.IndexFunc(Definitions, func(d source.Definition) bool { return d.Name == name })
	if i < 0 {
		return source.Usagef("unknown option %q", name)
	}
	return Definitions[i].Set(o, text)
}

// Assign is Set for name=value, or for the name of a Switch.
func Assign(o *source.Options, option string) error {
	name, text, hasValue := strings.Cut(option, "=")
	if !hasValue {
		text = "true"
		if slices.ContainsFunc(Definitions, func(d source.Definition) bool { return d.Name == name && d.Kind != source.Switch }) {
			return source.Usagef("option %q needs a value, as in %s=VALUE", name, name)
		}
	}
	return Set(o, name, text)
}

// SetInput gives options an address that can be that of a service or that of files.
func SetInput(o *source.Options, address string) {
	o.From = address
	if !Outline(source.Options{From: address}).IsBroker && !pulsar.NamesOffloader(o) {
		o.From, o.Files = "", []string{address}
	}
}

// Validate returns a source.UsageError if options do not go together.
func Validate(o *source.Options) error {
	return cmp.Or(For(o).Validate(o), o.Validate(), pulsar.CheckTopicName(o))
}

// Complete makes the relative paths of options begin in a folder, and fills in secrets from variables.
func Complete(o *source.Options, folder string, getenv func(string) string) {
	For(o).Complete(o, folder, getenv)
	o.Complete(folder, getenv)
}

// Outline is Describe for options that have not been validated. What they leave unclear is zero.
func Outline(o source.Options) source.Description {
	d, _ := For(&o).Describe(o)
	return d
}

// Describe checks the options of a source of a sync, and tells what they stand for.
func Describe(o source.Options) (source.Description, error) {
	if err := Validate(&o); err != nil {
		return source.Description{}, err
	}
	d, err := For(&o).Describe(o)
	d.Account = cmp.Or(d.Account, o.Value(connection.KafkaConfig)) // for any driver, because stored marks have it if it is a default of the file
	return d, err
}

// Ingest adds an input to a topic, or the partitions of a source to topics that are named after it. No topic is
// created for an input that does not exist. Errors are a source.UsageError, source.ErrMissing, ingest.ErrRejected,
// reading.ErrContradicts, and those of ingest.Run, ingest.Snapshot and kafka.Client.Import.
func Ingest(ctx context.Context, topic string, o source.Options, env source.Env) error {
	if err := Validate(&o); err != nil {
		return err
	}
	return For(&o).Ingest(ctx, source.NewJob(o, env), topic)
}

// Unsubscribe removes the subscription that a topic has at a source, and returns its name. If the partitions of the source go to
// topics of their own, it removes those of all. The topics need not exist if the options name the subscription. Errors
// are a source.UsageError, source.ErrMissing, and those of package failure.
func Unsubscribe(ctx context.Context, topic string, o source.Options, env source.Env, approve func(source.Slot) error) (removed []string, _ error) {
	if driver, ok := For(&o).(source.Unsubscriber); ok {
		name, err := driver.Unsubscribe(ctx, source.NewJob(o, env), topic, approve)
		return []string{name}, err
	}
	if err := Validate(&o); err != nil {
		return nil, err
	}
	if topic == "" {
		return nil, source.Usagef("the topic is missing")
	}
	if names.IsPattern(Outline(o).Name) {
		return nil, source.Usagef("{from} is a pattern; name the source of this topic")
	}
	job := source.NewJob(o, env)
	whole, err := job.LatestOf(ctx, topic)
	if err != nil {
		return nil, err
	}
	o.MergePartitions = whole != nil && !o.Format.Partition.Valid
	var shared source.Shared
	defer shared.Close()
	matches, err := For(&o).Discover(ctx, o, &shared)
	if err != nil {
		return nil, err
	}
	for _, match := range matches {
		subscriber, ok := match.Source.(source.Subscriber)
		if !ok {
			return nil, source.Usagef("{from} names a source that has no subscriptions")
		}
		latest, err := job.LatestOf(ctx, topic+match.Suffix)
		if err != nil {
			return removed, err
		}
		name, err := subscriber.Unsubscribe(ctx, job, latest)
		if err != nil {
			return removed, err
		}
		removed = append(removed, name)
	}
	return slices.Compact(removed), nil
}
