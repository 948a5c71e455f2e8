package broker

import (
	"context"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// schemas fetches the versions of a topic's schema for one pass.
type schemas struct {
	*topic
	progress *progress
	warn     func(string)

	// keepsProtobuf says that the topic has stored messages, and has decoded no Protobuf. If it began now, it could have the same
	// key in two spellings, and its readers would get values in two encodings.
	keepsProtobuf bool

	// keepsKeys is for the resync of such a topic with erased keys, which it knows only in their stored spelling.
	keepsKeys bool

	hasWarned bool
}

// schemas returns a format.PulsarEntries.Schema for a pass that has read nothing yet.
func (t *topic) schemas(ctx context.Context, job *source.Job, p *progress, warn func(string)) func(version []byte) (format.PulsarSchema, error) {
	hasRead := slices.ContainsFunc(p.partitions, func(each *partition) bool { return !each.cursor.Last.IsNone() })
	s := &schemas{topic: t, progress: p, warn: warn, keepsProtobuf: hasRead && !p.state.DecodesProtobuf}
	if real := job.Env.ResyncOf; real != nil && real.ErasedIn > 0 {
		s.keepsKeys = cursorIn(real, func(known manifest.Merged) bool {
			return known.Name == sourceName(job) && !known.Pulsar.DecodesProtobuf
		}) != nil
	}
	return func(version []byte) (format.PulsarSchema, error) { return s.fetch(ctx, version) }
}

func (s *schemas) fetch(ctx context.Context, version []byte) (format.PulsarSchema, error) {
	found, err := s.client.Schema(ctx, s.name, version)
	if errors.Is(err, wire.ErrNoTopic) {
		err = deletedSchema{option.Errorf("its schema version %s was deleted from Pulsar; if you have the schema as a file, name it with {schema}", wire.VersionText(version))}
	}
	if err != nil {
		return format.PulsarSchema{}, err
	}
	found.Type = s.typeFor(found.Type)
	if found.Type == "KEY_VALUE" {
		s.keepsProtobuf = s.keepsProtobuf || s.keepsKeys && found.Properties["key.schema.type"] == "PROTOBUF_NATIVE"
		for _, part := range []string{"key.schema.type", "value.schema.type"} {
			found.Properties[part] = s.typeFor(found.Properties[part])
		}
	}
	return format.PulsarSchema(found), nil
}

// typeFor returns the type of schema as which the topic reads another one. It warns if Protobuf stays undecoded.
func (s *schemas) typeFor(kind string) string {
	var warning string
	switch {
	case kind == "PROTOBUF":
		warning = "messages are stored undecoded, because Pulsar's schema type PROTOBUF does not describe them completely; name their .proto file with `--schema FILE`"
	case kind != "PROTOBUF_NATIVE":
		return kind
	case s.keepsProtobuf:
		warning = "Protobuf messages are stored undecoded, like the earlier messages of the topic; import them into a new topic to decode them, or run `compact sync FILE --resync TOPIC`"
	default:
		s.progress.state.DecodesProtobuf = true
		return kind
	}
	if !s.hasWarned {
		s.hasWarned = true
		s.warn(warning)
	}
	return "BYTES"
}

// deletedSchema is a schema.ErrData with a text of its own.
type deletedSchema struct{ error }

func (d deletedSchema) Unwrap() []error { return []error{d.error, schema.ErrData} }
