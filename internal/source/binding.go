package source

import (
	"context"
	"crypto/sha256"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/append/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Binding is what a topic knows of its entry in a sync file: which source fills it, and with which options. Each cycle
// compares the two before it looks for new records, so a corrected file is noticed at once. The binding is committed with
// the first rows that were read under it.
//
// Earlier releases keep it without looking at it. The next cycle of this one then notices what has changed.
type Binding struct {
	From    string          `json:"from"`  // as the file has it, without the values of variables
	Place   string          `json:"place"` // digest of Match.Place
	Options reading.Options `json:"options,omitempty"`

	// Series is like Place, but the same for places whose names differ only in a date.
	Series string `json:"series,omitempty"`

	// Former is the Place before this one. If it comes back, two files take turns at one topic.
	Former string `json:"former,omitempty"`

	// HasOthers says that the topic has rows from other inputs, such as an export that came before the changes.
	HasOthers bool `json:"has_others,omitzero"`

	// HasOtherKeys says that older rows were read with options that make other keys, and that these options are forgotten.
	HasOtherKeys bool `json:"has_other_keys,omitzero"`

	// HasEarlierKeys says that the log has rows under keys that the source no longer gives them. A resync repairs only the
	// state, so this stays set. An erasure needs it.
	HasEarlierKeys bool `json:"has_earlier_keys,omitzero"`

	// IsFromStart says that the first import of the topic, or a resync, was made from this place. Whatever the source had
	// lost by then has raised a doubt. It is false for a topic that an earlier release has begun, since that stored no doubts.
	IsFromStart bool `json:"from_start,omitzero"`

	Unknown jsontext.Value `json:",embed"` // of later releases
}

// BindingOf returns the binding of a version, which is zero if no sync fills the topic.
func BindingOf(ctx context.Context, m *manifest.Manifest) (b Binding, _ error) {
	text, err := m.Binding(ctx)
	if err != nil || text == "" {
		return b, err
	}
	return parseBinding(text, m)
}

func parseBinding(text string, m *manifest.Manifest) (b Binding, _ error) {
	if err := json.Unmarshal([]byte(text), &b); err != nil {
		return b, fmt.Errorf("the source of topic %q: %w: %v", m.Name, manifest.ErrUnsupported, err)
	}
	return b, nil
}

// ErrRebound says that a topic was filled from another source or with other options than its sync file has now.
var ErrRebound = exit.New(exit.Corrupt, "the topic does not match the sync file",
	"nothing was added, and the table stays as it is")

// ChangedOptions is the ErrRebound for options that have changed. It has only their names, so its text may be stored.
type ChangedOptions string

func (c ChangedOptions) Error() string {
	return ErrRebound.Error() + ": its rows were read with another " + string(c)
}

func (ChangedOptions) Unwrap() error { return ErrRebound }

// Rebinding is the comparison of a Match with a version of its topic.
type Rebinding struct {
	Stored  Binding // zero if the topic has none
	Next    Binding
	Changed []string // names of reading.Options
	Memory  reading.Memory

	text string // of Stored
}

// HasMoved reports whether the topic was filled from another place.
func (r *Rebinding) HasMoved() bool { return r.Stored.Place != "" && r.Stored.Place != r.Next.Place }

// HasOtherKeys reports whether the changed options can give the records other keys.
func (r *Rebinding) HasOtherKeys() bool { return slices.ContainsFunc(r.Changed, reading.MakesKeys) }

// Rebind compares the match with a version.
func (m *Match) Rebind(ctx context.Context, version *manifest.Manifest) (r Rebinding, err error) {
	way := reading.WayOf(m.Options.Format)
	way.Schema, way.Registry = m.Options.Schema, m.Options.Registry
	r.Next = Binding{From: m.From, Place: shortDigest(m.Place), Series: shortDigest(dates().ReplaceAllString(m.Place, "")), Options: reading.OptionsOf(way)}
	if m.Options.Snapshot {
		r.Next.Options["snapshot"] = jsontext.Value("true")
	}
	if m.Options.FileOrder == ByTime { // otherwise files are added in the order of their paths, with or without the option
		r.Next.Options["file_order"] = jsontext.Value(`"time"`)
	}
	r.Next.IsFromStart = version.Last.IsNone()
	if r.text, err = version.Binding(ctx); err != nil || version.Last.IsNone() {
		return r, err // without messages there is nothing to contradict
	}
	if r.Memory, err = reading.Of(ctx, version); err != nil {
		return r, err
	}
	if r.text == "" {
		r.Next.HasOthers = !m.WasSynced || len(r.Memory.Ways) > 1
		if m.WasSynced {
			r.Changed = r.Memory.Lacks(r.Next.Options)
		}
		return r, nil
	}
	r.Stored, err = parseBinding(r.text, version)
	if err != nil {
		return r, err
	}
	r.Next.Former, r.Next.HasOthers, r.Next.Unknown = r.Stored.Former, r.Stored.HasOthers, r.Stored.Unknown
	r.Next.HasOtherKeys = r.Stored.HasOtherKeys
	r.Next.HasEarlierKeys = r.Stored.HasEarlierKeys
	if departing, ok := m.Source.(Departing); ok && departing.IsGone() { // it cannot be read again with other options
		r.Next = r.Stored
		return r, nil
	}
	if m.IsFormer {
		r.Next.Place, r.Next.Series = r.Stored.Place, r.Stored.Series
	}
	r.Changed = r.Memory.Changed(r.Stored.Options, r.Next.Options)
	if successor, ok := m.Source.(Successor); ok && r.HasMoved() {
		continues, err := successor.Continues(ctx, version)
		if err != nil {
			return r, err
		}
		if continues {
			r.Stored.Place = r.Next.Place
			r.Changed = slices.DeleteFunc(r.Changed, func(name string) bool { return name == "format" })
		}
	}
	r.Next.IsFromStart = r.Stored.IsFromStart && !r.HasMoved()
	if r.HasMoved() {
		r.Next.Former = r.Stored.Place
	}
	// Another source may need other options, and that is no change. But if one of them calls for a resync, all of them count,
	// because the resync must forget the earlier value of each.
	if r.isOtherSource() && !slices.ContainsFunc(r.Changed, r.concernsTopic) {
		r.Changed = nil
	}
	if m.Options.Snapshot { // the ordinary import applies the export again, as it is written now
		r.Changed = slices.DeleteFunc(r.Changed, func(name string) bool { return reading.IsSyntax(name) && r.Next.Options[name] != nil })
	}
	return r, nil
}

// concernsTopic reports whether a changed option is more than what another source may need. That is so for the columns of the
// key, and for an option that was removed, and that the topic would go on applying from its memory.
func (r *Rebinding) concernsTopic(name string) bool {
	was, now := r.Stored.Options, r.Next.Options
	stays := func(name string) bool { return was[name] != nil && was.Text(name) == now.Text(name) }
	hasKeys := was["key"] != nil && now["key"] != nil
	isRemoved := now[name] == nil
	switch name {
	case "key":
		return hasKeys
	case "drop":
		return true
	case "value", "event_time", "delete_when", "null_text":
		return isRemoved && (hasKeys || stays("format") || stays("value"))
	}
	return false
}

var dates = lazy.Regexp(`20\d\d[-/_.]?[01]\d[-/_.:T\d]*`)

func shortDigest(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

// isOtherSource reports whether the place has changed in more than a date in its name or the folder of the sync file.
func (r *Rebinding) isOtherSource() bool {
	hasSameText := r.Stored.From == r.Next.From && !strings.Contains(r.Next.From, "${")
	return r.HasMoved() && r.Stored.Series != r.Next.Series && !hasSameText
}

// Text returns the binding as a topic stores it.
func (b Binding) Text() string {
	text, _ := json.Marshal(b, json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
	return string(text)
}

// ChangedKeys names the changed options as keys of the file.
func (r *Rebinding) ChangedKeys() string {
	var keys []string
	for _, name := range r.Changed {
		keys = append(keys, "`"+reading.OptionName(name)+"`")
	}
	return strings.Join(keys, ", ")
}

// AllowsResync reports whether a resync with some options can correct the topic. The differences between two states are changes of
// rows, so in an event table any other events that are wrong or missing would stay so.
func (r *Rebinding) AllowsResync(o *Options, version *manifest.Manifest) bool {
	return !version.IsEventTable() || o.Snapshot || version.Database() != nil || r.Memory.HasEvents()
}

// ErrReplaced ends the refusal of a source that another one has replaced. A repair cannot know which of them is right, so it asks.
var ErrReplaced = fmt.Errorf("run %w to go back to this one", commandline.Run("compact sync FILE --resync TOPIC", ""))

// refusal returns the ErrRebound with which an ordinary import stops, or nil.
func (r *Rebinding) refusal(o *Options, version *manifest.Manifest) error {
	goBack := ErrReplaced
	reread := fmt.Errorf("run %w to read the source again, or undo the change", commandline.Resync(version.Name))
	if !r.AllowsResync(o, version) {
		goBack = errors.New("remove this one")
		reread = errors.New("undo the change. To read the source again, " + doubt.ReloadAdvice(version.Name))
	}
	switch {
	case r.HasMoved() && r.Next.Place == r.Stored.Former:
		return fmt.Errorf("%w: another source, %s, has filled it since this one did; give each source a topic of its own, or %w",
			ErrRebound, r.Stored.From, goBack)
	case len(r.Changed) > 0 && !o.ResetReading:
		return fmt.Errorf("%w; %w. If the change is meant only for new records, run one cycle with `reset-reading: true`", ChangedOptions(r.ChangedKeys()), reread)
	}
	return nil
}

// bind makes the import store the binding of a match. It returns an error if the import must not go on.
func (t *Import) bind(ctx context.Context, m *Match) error {
	if m.Place == "" {
		return nil
	}
	r, err := m.Rebind(ctx, t.Latest)
	if err == nil && t.Env.AlsoDrop != nil { // the resync changes the binding when it ends
		t.binding = &bindingChange{was: r.text, now: r.text}
		return nil
	}
	if err == nil {
		err = r.refusal(&t.Options, t.Latest)
	}
	if err != nil {
		return err
	}
	if r.HasMoved() { // the new place may be a copy of the old one, whose records would all be read again
		if err := t.Env.CheckUndo(t.Latest); err != nil {
			return err
		}
	}
	if r.isOtherSource() {
		r.Next.HasOthers = r.Next.HasOthers || !t.Snapshot
		t.Doubts.Raise(manifest.DoubtOtherSource, "it was filled from %s, and then from %s", r.Stored.From, r.Next.From)
	}
	if len(r.Changed) > 0 {
		r.Next.HasOtherKeys = r.Next.HasOtherKeys || r.HasOtherKeys()
		r.Next.HasEarlierKeys = r.Next.HasEarlierKeys || r.HasOtherKeys()
		t.Doubts.Raise(manifest.DoubtInput, "its older rows were read with another %s", r.ChangedKeys())
	}
	t.binding = &bindingChange{was: r.text, now: r.Next.Text()}
	return nil
}

// bindingChange has the texts of the binding before and after an import. They can be equal.
// It is nil for an import that is no part of a sync.
type bindingChange struct {
	was, now string
	interim  string // what now was before noteEarlierKeys, and what the import may have stored already
}

// NoteEarlierKeys makes the next commit store that the log has rows under keys that the source no longer gives them.
func (t *Import) NoteEarlierKeys() { t.binding.noteEarlierKeys() }

// noteEarlierKeys makes the next commit store Binding.HasEarlierKeys.
func (c *bindingChange) noteEarlierKeys() {
	var b Binding
	if c == nil || json.Unmarshal([]byte(c.now), &b) != nil || b.HasEarlierKeys {
		return
	}
	b.HasEarlierKeys = true
	c.interim, c.now = c.now, b.Text()
}

// after returns the binding that a commit behind a version must store, or "". If a cycle with another file has bound the topic
// meanwhile, the rows of this one must not be added.
func (c *bindingChange) after(ctx context.Context, m *manifest.Manifest) (string, error) {
	stored, err := m.Binding(ctx)
	if err != nil {
		return "", err
	}
	var next string
	switch {
	case c == nil:
		next = withOthers(stored)
	case stored == c.now || stored == c.was || stored == c.interim && stored != "":
		next = c.now
	case stored == withOthers(c.now) || stored == withOthers(c.was):
		next = withOthers(c.now)
	default:
		return "", fmt.Errorf("%w: a cycle with another sync file has just read topic %q", manifest.ErrConflict, m.Name)
	}
	if next == stored {
		return "", nil
	}
	return next, nil
}

// withOthers returns the text of a binding after the topic has got rows from another input.
func withOthers(text string) string {
	var b Binding
	if text == "" || json.Unmarshal([]byte(text), &b) != nil || b.HasOthers {
		return text
	}
	b.HasOthers = true
	return b.Text()
}

// keepBinding stores the binding if no commit of the import has done so.
func (t *Import) keepBinding(ctx context.Context) error {
	if t.binding == nil || t.binding.was == t.binding.now {
		return nil
	}
	recent, err := t.Topic.Recent(ctx)
	if err != nil {
		return err
	}
	if text, err := t.binding.after(ctx, recent); err != nil || text == "" {
		return err
	}
	return t.CommitStateFor(ctx, func(base *manifest.Manifest) (manifest.Append, error) {
		text, err := t.binding.after(ctx, base)
		if err == nil && text == "" { // a cycle with the same file was faster, and an edit must not be empty
			text, err = base.Binding(ctx)
		}
		return manifest.Append{Reading: manifest.Reading{Binding: text}}, err
	})
}
