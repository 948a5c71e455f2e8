package source

import (
	"bytes"
	"context"
	"errors"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Settings returns how an input is read: as the given settings say, and else as the topic remembers. probe reads
// the first records of a file in several ways, and is nil for a log.
func (t *Import) Settings(ctx context.Context, given format.Settings, probe reading.Probe) (ingest.Settings, reading.Choice, error) {
	choice, err := t.Saved.Resolve(ctx, t.way(given), probe)
	if err != nil {
		return ingest.Settings{}, choice, err
	}
	s, err := t.settingsFor(ctx, given, choice)
	return s, choice, err
}

// LogSettings is Settings for a log.
func (t *Import) LogSettings(ctx context.Context, given format.Settings) (ingest.Settings, error) {
	s, _, err := t.Settings(ctx, given, nil)
	return s, err
}

// ReadOnlyOnce is for the settings of a source that forgets what was read, such as a pipe. The reject of a record that cannot fit
// into the memory lacks its value, so that record would be lost. It is therefore set aside only with allow-incomplete.
func (t *Import) ReadOnlyOnce(s *ingest.Settings) {
	if !t.Format.AllowIncomplete {
		why := option.Errorf("a reject cannot keep its value, and the source may not deliver it again; {allow-incomplete} accepts that loss")
		s.Reject = appender.RequireValues(s.Reject, why)
	}
}

// OfComparison returns an error of an import as that of a resync or an audit. These need every record, so one that cannot fit into the
// memory is no ingest.ErrBadRecord there: rejects would not get them past it.
func OfComparison(err error) error {
	if bad, isBad := errors.AsType[*format.Error](err); isBad && errors.As(err, new(limits.NeedsMemory)) {
		bad.IsRecord = false
	}
	return err
}

// way returns what the options say of how an input is read.
func (t *Import) way(given format.Settings) reading.Way {
	w := reading.WayOf(given)
	w.Schema, w.Registry, w.Source = t.Schema, t.Registry, t.Latest.LogName(t.Source)
	return w
}

func (t *Import) settingsFor(ctx context.Context, given format.Settings, choice reading.Choice) (s ingest.Settings, err error) {
	s = ingest.Settings{
		Source: t.Source, Writer: t.Env.Writer, Observer: t.NewObserver(), MaxMemory: t.Env.MaxMemory,
		Doubts: &t.Doubts, Order: &t.order, Omit: t.Env.Omit, OmitsNone: t.Env.OmitsNone, ResyncOf: t.Env.ResyncOf, IsSplit: t.order.IsDeferred,
		Paths: t.Env.Paths, ExpectedBytes: max(t.Env.BacklogBytes, t.expectedBytes),
		Remember: func(ctx context.Context, after *manifest.Manifest, spelling string) (manifest.Reading, error) {
			if t.isSearching {
				return manifest.Reading{}, t.mayStore(choice)
			}
			next, err := t.Saved.Remember(ctx, after, choice, spelling)
			if err == nil {
				next.Binding, err = t.binding.after(ctx, after)
			}
			if err == nil {
				next.IsByHand, err = t.isByHand(ctx, after)
			}
			return next, err
		},
	}
	if t.rejects != nil {
		s.MaxRejects = t.MaxRejects
		s.Reject = func(ctx context.Context, list []segments.Message) error {
			if err := t.mayStore(choice); err != nil {
				return err // the rejects would have the column that was meant
			}
			return t.rejects.keep(ctx, list)
		}
		if t.Env.ResyncOf != nil { // the topic may have a record from a run with more memory
			s.Reject = appender.RequireValues(s.Reject, errors.New("the comparison needs every record"))
		}
	}
	if s.Format, err = t.FormatFor(ctx, given, choice.Way); err != nil {
		return s, err
	}
	s.Format.KeySpelling, s.Format.Warn = t.Saved.SpellingFor(choice), func(message string) { t.Warn(message) }
	s.Format.Doubt = func(kind manifest.DoubtKind, reason string) { t.Doubts.Raise(kind, "%s", reason) }
	s.Format.Findings, s.Format.NeedsKeys = t.Saved.Findings(), t.Env.NeedsKeys && !t.Latest.IsEventTable()
	mapping.SetStoredValues(s.Format.Findings, valuesOf(ctx, t.Topic))
	t.choice = choice
	if err := s.Validate(); err != nil {
		return s, Usagef("%w", err)
	}
	if s.Format.HasEvents() && choice.Refusal() == nil { // the refusal says more than that the keys do not fit
		keys := newKeyGuard(t, s)
		s.Guards = []appender.Guard{&tableGuard{into: t}, newColumnGuard(keys), keys} // a re-keying can rename columns, so it comes last
		s.Format.PassesOtherKeys = !t.Snapshot
	}
	if t.mayHaveAvro(s.Format) {
		s.Guards = append(s.Guards, newSchemaGuard(t, s))
	}
	return s, nil
}

// FormatFor returns the given settings of a format, read in one of the ways that the topic may remember.
func (t *Import) FormatFor(ctx context.Context, given format.Settings, w reading.Way) (f format.Settings, err error) {
	if w.Registry != t.Registry && t.RegistrySecret != "" { // whoever can write to the store could get the secret
		return f, Usagef("the topic is read with a schema registry, and its secret is sent only to an address that the command names").
			WithHint("add {registry %s}", shell.Quote(w.Registry))
	}
	f = w.In(given)
	f.Memory = limits.Memory(t.Env.Topics.MaxMemory)
	f.MayBeUTF8 = f.Encoding != given.Encoding
	f.MayHaveDecimalPoints = given.DecimalMark == "" && f.DecimalMark == "comma"
	f.BytesByContent, f.NoNullKeys = t.Saved.Late, !t.Saved.Late
	f.EarlierKeys = func() (keys [][]byte, _ error) {
		const enough = 1000
		for key, err := range keysOf(t.Topic)(ctx) {
			if err != nil || len(keys) == enough {
				return keys, err
			}
			keys = append(keys, bytes.Clone(key))
		}
		return keys, nil
	}
	if f.Schemas, err = t.decoder(ctx, w.Schema, w.Registry); err != nil && w.Schema != t.Schema {
		err = option.Errorf("the topic is read with a schema; {schema} names another file of it: %w", err)
	}
	return f, err
}

// keepReading stores how the topic is read from now on, if the import has added nothing with which that was stored.
func (t *Import) keepReading(ctx context.Context) error {
	if err := t.mayStore(t.choice); err != nil {
		return err
	}
	if t.Result.State == ingest.Ingested {
		return nil
	}
	if !t.ResetReading {
		return t.keepDrop(ctx)
	}
	next, err := t.Saved.Remember(ctx, t.Latest, t.choice, "")
	if err != nil || next.Text == "" {
		return err
	}
	return t.CommitState(ctx, manifest.Append{Reading: next})
}

// keepDrop stores the columns to drop after an import that has added nothing, so that the next one does not store them.
func (t *Import) keepDrop(ctx context.Context) error {
	if !t.Saved.HasDropToKeep(t.Format.Drop) {
		return nil
	}
	m, err := t.Topic.Recent(ctx)
	if err != nil || m.Last.IsNone() { // the first rows must show that the names are right
		return err
	}
	next, err := t.Saved.WithDrop(ctx, m, t.Format.Drop)
	if err != nil || next.Text == "" {
		return err
	}
	return t.CommitState(ctx, manifest.Append{Reading: next})
}
