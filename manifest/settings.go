package manifest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ErrSetting says that a setting has an unknown name or a bad value.
var ErrSetting = exit.New(exit.Usage, "bad setting", "")

// Forever is the duration that never passes.
const Forever Duration = math.MaxInt64

// Duration is a length of time that may be Forever.
type Duration time.Duration

// Passed reports whether d has passed at now since t.
func (d Duration) Passed(t, now time.Time) bool {
	return d != Forever && !now.Before(t.Add(time.Duration(d)))
}

func (d Duration) String() string {
	switch {
	case d == Forever:
		return "forever"
	case d != 0 && time.Duration(d)%time.Hour == 0:
		return strconv.FormatInt(int64(time.Duration(d)/time.Hour), 10) + "h"
	}
	return time.Duration(d).String()
}

// ParseDuration reads Go's durations, whole days as in 7d, and "forever". A
// negative one is an error, and so is a number without its unit.
func ParseDuration(text string) (Duration, error) {
	if text == "forever" {
		return Forever, nil
	}
	if days, ok := strings.CutSuffix(text, "d"); ok {
		n, err := strconv.ParseUint(days, 10, 32)
		if err != nil || n > uint64(math.MaxInt64/(24*time.Hour))-1 {
			return 0, fmt.Errorf("%q is not a duration (want 90m, 24h, 7d or forever)", text)
		}
		return Duration(n) * Duration(24*time.Hour), nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || text == "0" {
		return 0, fmt.Errorf("%q is not a duration (want 90m, 24h, 7d or forever)", text)
	}
	if d < 0 {
		return 0, fmt.Errorf("%q is negative", text)
	}
	return Duration(d), nil
}

// Settings of a topic. A change takes effect with the next run.
type Settings struct {
	TombstoneRetention Duration // how long the compacted view shows a tombstone; 24h
	ValueRetention     Duration // how long the compacted view shows a value after its publish time; forever
	DropKeyless        bool     // keyless=drop: compaction drops messages without key
	EmptyIsTombstone   bool     // ingest takes an empty value as a tombstone
	EventTimeOrder     bool     // order=event_time: the highest event time wins, not the last position
	Fold               Fold     // what the messages of a key come to; FoldLast
	MinLag             Duration // entries younger than this are not compacted; 0s
	MaxDeadShare       float64  // share of deleted rows from which a segment is rewritten; 0.5
	SegmentBytes       int64    // size at which a segment is sealed; 64MiB
	BatchBytes         int64    // size at which a record batch is closed; 1MiB
	Compression        segments.Compression
	Retention          Duration        // how long originals at or below the horizon are kept; forever
	ProducerExpiry     Duration        // how long a silent producer is remembered; 168h
	Schema             string          // columns of the values, as columns.Parse reads them; "": inferred
	Publish            bool            // runs keep the table of the topic in the store up to date
	CopyOnWrite        bool            // table_mode=copy-on-write: tables have no deletion vectors
	Columns            ColumnMode      // ColumnsAuto
	Layout             segments.Layout // of the segments that are written from now on; LayoutColumns
}

// Fold says what the messages of a key come to, since the last tombstone.
type Fold string

// The folds. With all but FoldLast, messages are always in order of position.
const (
	FoldLast    Fold = ""        // the last message
	FoldPartial Fold = "partial" // the last message, whose value has the members that only older ones have: see partial.Merge
	FoldFirst   Fold = "first"   // the first message
	FoldAll     Fold = "all"     // every message, tombstones included: see Manifest.IsEventTable
)

// Validate returns an error if two settings can't be used together. It is an ErrSetting.
func (s Settings) Validate() error {
	if s.Fold == FoldAll && s.EventTimeOrder {
		return fmt.Errorf("%w: fold=all can't be used with order=event_time: it keeps every message, so none has to win. "+
			"Use order=position, and sort by _event_time in queries", ErrSetting)
	}
	if s.Fold == FoldAll && s.DropKeyless {
		return fmt.Errorf("%w: fold=all can't be used with keyless=drop: it keeps every message. Use keyless=keep", ErrSetting)
	}
	if s.EventTimeOrder && s.Fold != FoldLast {
		return fmt.Errorf("%w: fold=%s can't be used with order=event_time: compaction keeps one message of a key, "+
			"and that does not tell where a late one belongs. Use order=position or fold=last", ErrSetting, s.Fold)
	}
	return nil
}

// DefaultSettings are the settings of a topic that was created without any.
func DefaultSettings() Settings {
	s := unstoredSettings()
	s.Layout = segments.LayoutColumns
	return s
}

// unstoredSettings are those that an object has unless it says otherwise. They can never change.
func unstoredSettings() Settings {
	return Settings{
		TombstoneRetention: Duration(24 * time.Hour),
		ValueRetention:     Forever,
		MaxDeadShare:       0.5,
		SegmentBytes:       64 << 20,
		BatchBytes:         1 << 20,
		Compression:        segments.CompressionLZ4,
		Retention:          Forever,
		ProducerExpiry:     Duration(168 * time.Hour),
	}
}

// ValuesSince returns the publish time since which a compaction at now keeps values. It moves in
// steps of a 32nd of ValueRetention: a topic whose values expire one by one would else get a version
// with each run.
func (s *Settings) ValuesSince(now time.Time) segments.Millis {
	if s.ValueRetention == Forever {
		return 0
	}
	since := now.Add(-time.Duration(s.ValueRetention)).Truncate(time.Duration(s.ValueRetention) / 32)
	return max(0, segments.MillisOf(since))
}

// setting reads and writes the field of a setting.
type setting struct {
	name string
	get  func(*Settings) string
	set  func(*Settings, string) error
	need need // byNobody: release 0.2.0 has it
}

// neededBy marks a setting that release 0.2.0 does not have. It is stored only while it differs
// from unstoredSettings, and is a feature of its own name then.
func (s setting) neededBy(n need) setting {
	s.need = n
	return s
}

func (s setting) isDefault(in *Settings) bool {
	defaults := unstoredSettings()
	return s.get(in) == s.get(&defaults)
}

// settings lists all settings in the order of the output. A new one is a field of Settings, and a
// line here that ends in neededBy. A new value of an old one needs a line in features.
var settings = []setting{
	duration("tombstone_retention", true, func(s *Settings) *Duration { return &s.TombstoneRetention }),
	duration("value_retention", true, func(s *Settings) *Duration { return &s.ValueRetention }),
	choice("keyless", "keep", "drop", func(s *Settings) *bool { return &s.DropKeyless }),
	choice("empty_is_tombstone", "false", "true", func(s *Settings) *bool { return &s.EmptyIsTombstone }),
	choice("order", "position", "event_time", func(s *Settings) *bool { return &s.EventTimeOrder }),
	{
		name: "fold",
		get:  func(s *Settings) string { return cmp.Or(string(s.Fold), "last") },
		set: func(s *Settings, text string) error {
			switch f := Fold(text); {
			case text == "last":
				s.Fold = FoldLast
			case f == FoldPartial, f == FoldFirst, f == FoldAll:
				s.Fold = f
			default:
				return fmt.Errorf("%q is no fold (want last, partial, first or all)", text)
			}
			return nil
		},
	},
	duration("min_lag", false, func(s *Settings) *Duration { return &s.MinLag }),
	{
		name: "max_dead_share",
		get:  func(s *Settings) string { return strconv.FormatFloat(s.MaxDeadShare, 'g', -1, 64) },
		set: func(s *Settings, text string) error {
			share, err := strconv.ParseFloat(text, 64)
			if err != nil || !(share >= 0 && share <= 1) {
				return fmt.Errorf("%q is not a share (want 0 to 1)", text)
			}
			s.MaxDeadShare = share
			return nil
		},
	},
	size("segment_bytes", 1<<30, func(s *Settings) *int64 { return &s.SegmentBytes }),
	size("batch_bytes", 64<<20, func(s *Settings) *int64 { return &s.BatchBytes }),
	{
		name: "compression",
		get:  func(s *Settings) string { return string(s.Compression) },
		set: func(s *Settings, text string) error {
			switch c := segments.Compression(text); c {
			case segments.CompressionNone, segments.CompressionLZ4, segments.CompressionZstd:
				s.Compression = c
				return nil
			}
			return fmt.Errorf("%q is not a compression (want lz4, zstd or none)", text)
		},
	},
	duration("retention", true, func(s *Settings) *Duration { return &s.Retention }),
	duration("producer_expiry", true, func(s *Settings) *Duration { return &s.ProducerExpiry }),
	{
		name: "schema",
		get:  func(s *Settings) string { return cmp.Or(s.Schema, inferred) },
		set: func(s *Settings, text string) error {
			if text == inferred {
				s.Schema = ""
				return nil
			}
			schema, err := columns.Parse(text)
			s.Schema = schema.String()
			return err
		},
	},
	choice("publish", "false", "true", func(s *Settings) *bool { return &s.Publish }),
	choice("table_mode", "merge-on-read", "copy-on-write", func(s *Settings) *bool { return &s.CopyOnWrite }).neededBy(byWriters),
	setting{name: "columns", get: func(s *Settings) string { return cmp.Or(string(s.Columns), "auto") }, set: (*Settings).setColumns}.neededBy(byWriters),
	layoutSetting.neededBy(byWriters),
}

// inferred is the schema of a topic whose columns are found out from its values.
const inferred = "inferred"

func duration(name string, canBeForever bool, field func(*Settings) *Duration) setting {
	return setting{
		name: name,
		get:  func(s *Settings) string { return field(s).String() },
		set: func(s *Settings, text string) error {
			d, err := ParseDuration(text)
			if err != nil {
				return err
			}
			if d == Forever && !canBeForever {
				return errors.New("it cannot be forever")
			}
			*field(s) = d
			return nil
		},
	}
}

func choice(name, no, yes string, field func(*Settings) *bool) setting {
	return setting{
		name: name,
		get: func(s *Settings) string {
			if *field(s) {
				return yes
			}
			return no
		},
		set: func(s *Settings, text string) error {
			if text != no && text != yes {
				return fmt.Errorf("%q is neither %s nor %s", text, no, yes)
			}
			*field(s) = text == yes
			return nil
		},
	}
}

// minBytes is the smallest size of a segment or a batch.
const minBytes = 1 << 10

func size(name string, max int64, field func(*Settings) *int64) setting {
	return setting{
		name: name,
		get:  func(s *Settings) string { return sizeText(*field(s)) },
		set: func(s *Settings, text string) error {
			n, err := humanize.ParseBytes(text)
			if err != nil {
				return fmt.Errorf("%q is not a size (want 512KiB, 64MiB or bytes)", text)
			}
			if n < minBytes || n > uint64(max) {
				return fmt.Errorf("%q is outside %s to %s", text, humanize.IBytes(minBytes), humanize.IBytes(uint64(max)))
			}
			*field(s) = int64(n)
			return nil
		},
	}
}

// sizeText returns n in the largest unit without a fraction.
func sizeText(n int64) string {
	for _, unit := range []struct {
		bytes int64
		name  string
	}{{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}} {
		if n%unit.bytes == 0 {
			return strconv.FormatInt(n/unit.bytes, 10) + unit.name
		}
	}
	return strconv.FormatInt(n, 10)
}

// With returns s with a setting of the form name=value. Its errors are ErrSetting.
func (s Settings) With(assignment string) (Settings, error) {
	name, value, ok := strings.Cut(assignment, "=")
	if !ok {
		return s, fmt.Errorf("%w: %q is not name=value", ErrSetting, assignment)
	}
	for _, setting := range settings {
		if setting.name != name {
			continue
		}
		if err := setting.set(&s, value); err != nil {
			return s, fmt.Errorf("%w: %s: %w", ErrSetting, name, err)
		}
		return s, nil
	}
	return s, fmt.Errorf("%w: %q is no setting (want one of %s)", ErrSetting, name, strings.Join(SettingNames(), ", "))
}

// with returns s with several settings of the form name=value.
func (s Settings) with(assignments []string) (Settings, error) {
	for _, assignment := range assignments {
		var err error
		if s, err = s.With(assignment); err != nil {
			return s, err
		}
	}
	return s, s.Validate()
}

// SettingNames lists the names of all settings.
func SettingNames() []string {
	names := make([]string, len(settings))
	for i, setting := range settings {
		names[i] = setting.name
	}
	return names
}

// MarshalJSON returns an object with the text of each setting.
func (s Settings) MarshalJSON() ([]byte, error) {
	texts := make(map[string]string, len(settings))
	for _, setting := range settings {
		texts[setting.name] = setting.get(&s)
	}
	return json.Marshal(texts)
}

// UnmarshalJSON reads such an object. Missing settings have their defaults, and a missing layout is that of rows.
func (s *Settings) UnmarshalJSON(b []byte) error {
	var texts map[string]string
	if err := json.Unmarshal(b, &texts); err != nil {
		return err
	}
	*s = unstoredSettings()
	for name, text := range texts {
		var err error
		if *s, err = s.With(name + "=" + text); err != nil {
			return err
		}
	}
	return nil
}

// AsStored returns the settings as manifests have them. Their JSON is the same in all releases that
// can use the topic, so it can be a part of a stored digest.
func (s Settings) AsStored() json.Marshaler { return storedSettings{known: s} }

// storedSettings is Settings as objects have them: see neededBy.
type storedSettings struct {
	known      Settings
	hasSkipped bool // there were settings of a newer program
}

func (s storedSettings) MarshalJSON() ([]byte, error) {
	texts := make(map[string]string, len(settings))
	for _, setting := range settings {
		if setting.need == byNobody || !setting.isDefault(&s.known) {
			texts[setting.name] = setting.get(&s.known)
		}
	}
	return json.Marshal(texts)
}

// UnmarshalJSON skips unknown names: if one matters, the object names a feature. The object has
// matched its seal, so an unknown value is ErrUnsupported, and no damage.
func (s *storedSettings) UnmarshalJSON(b []byte) error {
	var values map[string]any
	if err := json.Unmarshal(b, &values); err != nil {
		return err
	}
	s.known = unstoredSettings()
	for _, setting := range settings {
		value, isStored := values[setting.name]
		if text, isText := value.(string); isStored && (!isText || setting.set(&s.known, text) != nil) {
			return fmt.Errorf("setting %s=%v: %w", setting.name, value, ErrUnsupported)
		}
		delete(values, setting.name)
	}
	s.hasSkipped = len(values) > 0
	return nil
}
