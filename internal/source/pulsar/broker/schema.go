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

	// keepsBytes says that the topic may have stored native Protobuf, or messages without a schema version, as they were sent.
	// Release 0.4.0 did so. If the topic decoded them from now on, it could have the same key in two spellings, and its
	// readers would get values in two encodings.
	keepsBytes bool

	// keepsKeys is for the resync of such a topic with erased keys, which it knows only in their stored spelling.
	keepsKeys bool

	hasWarned bool
}

// schemas returns a format.PulsarEntries.Schema for a pass that has read nothing yet.
func (t *topic) schemas(ctx context.Context, job *source.Job, p *progress, warn func(string)) func(version []byte) (format.PulsarSchema, error) {
	hasRead := slices.ContainsFunc(p.partitions, func(each *partition) bool { return !each.cursor.Last.IsNone() })
	s := &schemas{topic: t, progress: p, warn: warn, keepsBytes: hasRead && !p.state.DecodesAll}
	if real := job.Env.ResyncOf; real != nil && real.ErasedIn > 0 {
		s.keepsKeys = cursorIn(real, func(known manifest.Merged) bool {
			return known.Name == sourceName(job) && !known.Pulsar.DecodesAll
		}) != nil
	}
	return func(version []byte) (format.PulsarSchema, error) { return s.fetch(ctx, version) }
}

func (s *schemas) fetch(ctx context.Context, version []byte) (format.PulsarSchema, error) {
	found, err := s.client.Schema(ctx, s.name, version)
	if errors.Is(err, wire.ErrNoTopic) {
		if version != nil {
			s.noteDecoding() // the message is a bad record, so its bytes are not stored
		}
		err = deletedSchema{option.Errorf("its schema version %s was deleted from Pulsar; if you have the schema as a file, name it with {schema}", wire.VersionText(version))}
	}
	if err != nil {
		return format.PulsarSchema{}, err
	}
	changesKeys, changesValues := changesOf(found)
	if s.keepsKeys && changesKeys {
		s.keepsBytes, s.progress.state.DecodesAll = true, false
	}
	if changesKeys || changesValues {
		if s.keepsBytes && version == nil {
			s.warnOnce("messages without a schema version are stored undecoded" + untilResync)
			return format.PulsarSchema{Type: "BYTES"}, nil
		}
		s.noteDecoding()
	}
	found.Type = s.typeFor(found.Type)
	if found.Type == "KEY_VALUE" {
		for _, part := range []string{"key.schema.type", "value.schema.type"} {
			found.Properties[part] = s.typeFor(found.Properties[part])
		}
	}
	return format.PulsarSchema(found), nil
}

const untilResync = ", as earlier ones may have been; import them into a new topic to decode them, or sync with --resync"

// noteDecoding makes later passes decode all messages, if this one does.
func (s *schemas) noteDecoding() {
	if !s.keepsBytes {
		s.progress.state.DecodesAll = true
	}
}

// changesOf reports whether decoding by a schema gives other keys, and other values, than were sent.
func changesOf(of wire.Schema) (changesKeys, changesValues bool) {
	changes := func(kind string) bool {
		return kind == "PROTOBUF_NATIVE" || format.PulsarSchema{Type: kind}.ChangesBytes()
	}
	switch key := of.Properties["key.schema.type"]; {
	case of.Type != "KEY_VALUE":
		return false, changes(of.Type)
	case of.Properties["kv.encoding.type"] != "SEPARATED":
		return true, true
	default:
		return key == "JSON" || changes(key), changes(of.Properties["value.schema.type"])
	}
}

// typeFor returns the type of schema as which the topic reads another one. It warns if Protobuf stays undecoded.
func (s *schemas) typeFor(kind string) string {
	switch {
	case kind == "PROTOBUF":
		s.warnOnce("messages are stored undecoded, because Pulsar's schema type PROTOBUF does not describe them completely; name their .proto file with `--schema FILE`")
	case kind == "PROTOBUF_NATIVE" && s.keepsBytes:
		s.warnOnce("Protobuf messages are stored undecoded" + untilResync)
	default:
		return kind
	}
	return "BYTES"
}

func (s *schemas) warnOnce(warning string) {
	if !s.hasWarned {
		s.hasWarned = true
		s.warn(warning)
	}
}

// deletedSchema is a schema.ErrData with a text of its own.
type deletedSchema struct{ error }

func (d deletedSchema) Unwrap() []error { return []error{d.error, schema.ErrData} }
