package database

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
)

// Table is a source that a database has discovered.
type Table interface {
	source.Source

	// Refusal returns why the table cannot be read, or nil.
	Refusal() error
}

// Ingest is source.Driver.Ingest for a driver whose sources are a Table each. It adds one of them, with Env.Again again and again.
func Ingest(ctx context.Context, d source.Driver, job *source.Job, topic string) error {
	for {
		if err := ingestOnce(ctx, d, job, topic); err != nil || job.Env.Again == nil {
			return err
		}
		if err := job.Env.Again(ctx); err != nil {
			return err
		}
	}
}

func ingestOnce(ctx context.Context, d source.Driver, job *source.Job, topic string) error {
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
		return source.Usagef("a topic takes one table, and this source has %d", len(matches)).WithHint("name one with {table NAME}, or let compact sync take all")
	}
	one, group := matches[0].Source.(Table), shared.Group(description.Group)
	if err := one.Refusal(); err != nil {
		return err
	}
	job = source.NewJob(matches[0].Options, job.Env)
	return job.Into(ctx, []string{topic}, func(to *source.Import) error {
		to.Follows, to.IsOfDatabase = job.Env.Again != nil, true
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

// Try is one try of an import. Its Load begins with Writer.Begin.
type Try interface {
	ingest.Live

	// HasCursor reports whether the topic has one after the try.
	HasCursor() bool

	Close()
}

// RunImport tries until no other writer has overtaken the import.
func RunImport(ctx context.Context, to *source.Import, settings ingest.Settings, newTry func() Try) error {
	var try Try
	err := conflict.Policy{On: []error{ingest.ErrSourceMoved}}.Retry(ctx, to.Topic, func() error {
		try = newTry()
		defer try.Close()
		added, err := ingest.RunLive(ctx, to.Topic, try, settings)
		to.Add(&added)
		return err
	})
	if err == nil && to.Result.State == ingest.Empty && try.HasCursor() {
		to.Result.State = ingest.AlreadyIngested
	}
	return err
}

// CheckEmpty returns an error unless the topic of a backfill has nothing of its table.
func CheckEmpty(to *source.Import, table string) error {
	if !to.Latest.Last.IsNone() || len(to.Latest.Points) > 0 {
		return source.Usagef("the topic has begun to read %s, and only a first snapshot can be a backfill", table).
			WithHint("let `compact sync` go on, or delete the topic")
	}
	return nil
}

// ShortList names some tables in a message.
func ShortList(names []string) string {
	const most = 10
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}
