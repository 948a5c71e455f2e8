package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// File describes a pipeline. Read and Parse make one.
type File struct {
	Name   string
	Flags  map[string]string // the keys that are flags, too: store, the limits, and those of ParseOptions
	Limits Limits
	Upkeep Upkeep
	Alarms Alarms

	staleAfter time.Duration // see lag.Schedule
	sources    []*spec

	folder  string
	hider   *names.Hider
	indexes *indexCache // of its cycles, if they follow each other; nil before the first
}

// Follow gives f what the cycles of an earlier reading of the file have kept in memory.
func (f *File) Follow(earlier *File) { f.indexes = earlier.indexes }

// Empty returns a file without sources.
func Empty() *File {
	return &File{Flags: make(map[string]string), Upkeep: Upkeep{jobs.DefaultAges(), 7 * 24 * time.Hour, forever}, hider: names.NewHider(nil)}
}

// Limits hold for a whole cycle. Zero is no limit.
type Limits struct {
	Duration time.Duration
	Memory   int64 // of the process, in bytes
}

// Key is a key of the file that is neither an option of an import nor a setting of a topic.
type Key struct {
	Name, Usage string
	set         func(f *File, text string) error
}

// FileKeys are the keys at the top of a file.
var FileKeys = []Key{
	{"store", "where topics and tables are stored: a folder, s3://bucket/prefix or minio://ALIAS/bucket/prefix", func(f *File, text string) error {
		f.Flags["store"] = source.InFolder(f.folder, text)
		return nil
	}},
	{"defaults", "topic settings and source options for all sources; here schema and columns mean the topic settings", nil},
	{"sources", "list of sources", nil},
	{"max-duration", "time limit for one cycle (default: forever)", func(f *File, text string) error {
		d, err := manifest.ParseDuration(text)
		if f.Flags["max-duration"], f.Limits.Duration = text, time.Duration(d); err == nil && d == 0 {
			return errors.New("it leaves no time; use 90s, 15m, or forever")
		}
		return err
	}},
	{"max-memory", "memory limit, such as 512MiB", func(f *File, text string) (err error) {
		f.Flags["max-memory"] = text
		f.Limits.Memory, err = jobs.ParseMemory(text)
		return err
	}},
	durationKey("keep-age", "how long gc keeps replaced versions and uncommitted objects; must be longer than any job or read (default: 24h)", func(f *File) *time.Duration { return &f.Upkeep.Keep }),
	durationKey("hold-age", "how long reader read --hold can protect a version from gc (default: 168h)", func(f *File) *time.Duration { return &f.Upkeep.Hold }),
	durationKey("verify-every", "how often all data of a topic is checked for corruption; forever turns the check off (default: 7d)", func(f *File) *time.Duration { return &f.Upkeep.Verify }),
	durationKey("audit", "how often each table is compared with its source, such as 7d (default: forever, which turns it off)", func(f *File) *time.Duration { return &f.Upkeep.Audit }),
	alarmKey("notify", "URL that gets a JSON message when the health of a topic changes, such as a Slack webhook", func(a *Alarms) *string { return &a.Notify }),
	alarmKey("heartbeat", "URL that is called after each cycle that leaves all topics healthy", func(a *Alarms) *string { return &a.Heartbeat }),
	durationKey("stale-after", "how long after the last cycle the topics are stale (default: twice the usual time between cycles, and at least 1h)", func(f *File) *time.Duration { return &f.staleAfter }),
}

// SourceKeys are the keys of a source beside drivers.Definitions.
var SourceKeys = []Key{
	{Name: "topic", Usage: "name of the topic and its table; each * stands for the text matched by the same * in the source pattern, or for each file and subfolder of a folder (default: the name of the source)"},
	{Name: "exclude", Usage: "names or patterns to leave out of the source pattern"},
	{Name: "set", Usage: "topic settings, such as {fold: partial}"},
	{Name: "to", Usage: "folder or bucket URL of the table; * stands for the topic name"},
	{Name: "history", Usage: "whether to also maintain the table TOPIC_history, with a row for each change (default: false for a new topic, otherwise unchanged)"},
}

func durationKey(name, usage string, field func(*File) *time.Duration) Key {
	return Key{name, usage, func(f *File, text string) error {
		d, err := manifest.ParseDuration(text)
		*field(f) = time.Duration(d)
		return err
	}}
}

func namesOf(keys []Key) (list []string) {
	for _, k := range keys {
		list = append(list, k.Name)
	}
	return list
}

// ParseOptions can be empty.
type ParseOptions struct {
	Getenv func(string) string // nil: os.Getenv
	Flags  []string            // more keys at the top of the file, which the program understands
}

// Read reads a file, which can be a pipe. Errors are those of os.ReadFile, the cause of ctx, and ErrFile.
func Read(ctx context.Context, name string, o ParseOptions) (*File, error) {
	body, err := readBody(ctx, name)
	if err != nil {
		return nil, err
	}
	return Parse(name, body, o)
}

// Parse checks the text of a file, whose relative paths begin in the folder of its name. It opens nothing.
// The error is ErrFile.
func Parse(name string, body []byte, o ParseOptions) (*File, error) {
	d := &document{name: name, getenv: o.Getenv, secrets: make(map[string]string)}
	if d.getenv == nil {
		d.getenv = os.Getenv
	}
	f := Empty()
	f.Name, f.folder = name, folderOf(name)
	if root := d.parse(body); root != nil {
		f.read(d, d.entries(root, "the file"), o.Flags)
	}
	for _, address := range []string{f.Alarms.Notify, f.Alarms.Heartbeat} {
		if strings.Contains(address, "://") {
			d.hide(address)
		}
	}
	f.hider = names.NewHider(d.secrets)
	if err := d.err(); err != nil {
		return nil, f.HideIn(err)
	}
	return f, nil
}

func (f *File) read(d *document, top []entry, flags []string) {
	var defaults keys
	var sources []*yaml.Node
	for _, e := range top {
		switch i := slices.Index(namesOf(FileKeys), e.key); {
		case e.key == "defaults":
			defaults = readKeys(d, e.value, true)
		case e.key == "sources":
			sources = slices.DeleteFunc(items(e.value), isNull)
		case i >= 0:
			if text := d.text(e); text != "" {
				if err := FileKeys[i].set(f, text); err != nil {
					d.wrong(e.line, "%s: %v", e.key, err)
				}
			}
		case slices.Contains(flags, e.key):
			if f.Flags[e.key] = d.text(e); strings.HasSuffix(e.key, "-secret") {
				d.hide(f.Flags[e.key])
			} else if strings.HasSuffix(e.key, "-file") {
				f.Flags[e.key] = source.InFolder(f.folder, f.Flags[e.key])
			}
		case strings.HasPrefix(e.key, "x-"): // a place for anchors
		case e.key == "every", e.key == "shard", e.key == "dry-run":
			d.wrong(e.line, "%s belongs on the command line, as --%[1]s", e.key)
		case e.key != "source" && slices.Contains(slices.Concat(sourceKeyNames(), manifest.SettingNames()), e.key):
			d.wrong(e.line, "%s belongs under defaults, or to a source", e.key)
		default:
			d.unknown(e, "key", slices.Concat(namesOf(FileKeys), flags))
		}
	}
	for _, n := range sources {
		if d.hasGivenUp {
			break
		}
		own := readKeys(d, n, false)
		f.sources = append(f.sources, f.readSource(d, n.Line, own, defaults))
	}
	if len(d.mistakes) > 0 {
		return // what follows would repeat them in other words
	}
	if len(sources) == 0 {
		d.wrong(0, "it has no sources")
	}
	if len(sources) > maxSources {
		d.wrong(sources[maxSources].Line, "the file has more than %d sources; use patterns, or several files", maxSources)
		return
	}
	for i, s := range f.sources {
		if err := s.check(f.sources[:i]); err != nil {
			d.wrong(s.line, "%v", err)
		}
	}
}

// hide notes a secret, unless it is known as a variable.
func (d *document) hide(secret string) { d.secrets[secret] = cmp.Or(d.secrets[secret], "***") }

// keys are those of a source, or the defaults.
type keys struct{ options, settings []entry }

func sourceKeyNames() []string {
	list := namesOf(SourceKeys)
	for _, d := range drivers.Definitions {
		list = append(list, d.Name)
	}
	return list
}

func readKeys(d *document, n *yaml.Node, areDefaults bool) (k keys) {
	what, known := "a source", sourceKeyNames()
	if areDefaults {
		what, known = "defaults", slices.Concat(manifest.SettingNames(), known)
	}
	for _, e := range d.entries(n, what) {
		switch isSetting := slices.Contains(manifest.SettingNames(), e.key); {
		case e.key == "set":
			k.settings = append(k.settings, d.entries(e.value, "set")...)
		case isSetting && areDefaults:
			k.settings = append(k.settings, e)
		case e.key == "columns" && e.value.Value == string(manifest.ColumnsDetect): // as an option, it would name the one column of a CSV file
			d.wrong(e.line, "columns: detect is a setting of the topic; write set: {columns: detect}")
		case slices.Contains(known, e.key):
			k.options = append(k.options, e)
		case isSetting:
			d.wrong(e.line, "%s is a setting of the topic; write set: {%[1]s: VALUE}", e.key)
		default:
			d.unknown(e, "key", slices.Concat(known, manifest.SettingNames()))
		}
	}
	return k
}

func (f *File) readSource(d *document, line int, own, defaults keys) *spec {
	s := &spec{line: line, publishes: true}
	s.options.MergePartitions = true
	var way strings.Builder
	for _, e := range overlay(defaults.options, own.options) {
		switch e.key {
		case "topic":
			s.topic = d.text(e)
		case "to":
			s.to = source.InFolder(f.folder, d.text(e))
		case "history":
			s.readHistory(d, e)
		case "exclude":
			for _, text := range d.texts(e) {
				s.exclude = append(s.exclude, text)
				s.excluded = append(s.excluded, names.Pattern(text))
			}
		default:
			if isSecret := s.setOption(d, e); !isSecret && len(d.mistakes) == 0 { // a wrong list may be huge
				fmt.Fprintln(&way, e.key, e.written())
			}
		}
	}
	s.way = way.String()
	o := &s.options
	if _, isOwn := lookUp(own.options, "merge-partitions"); !isOwn && (!drivers.Outline(*o).HasPartitions || o.Format.Partition.Valid) {
		o.MergePartitions = false
	}
	drivers.Complete(o, f.folder, func(variable string) string {
		d.hide(d.getenv(variable))
		return d.getenv(variable)
	})
	s.readSettings(d, overlay(defaults.settings, own.settings))
	return s
}

// login matches the user and the password in an address.
var login = regexp.MustCompile(`://([^/@]*)@`)

var (
	// passwordParameter matches a password among the parameters of a connection string of Postgres.
	passwordParameter = lazy.Regexp(`((?:^|[?&\s])(?:ssl)?password\s*=\s*)('(?:[^'\\]|\\.)*'|[^&\s]+)`)
	userOfDatabase    = lazy.Regexp(`^postgres(ql)?://[^/@:]*@[^@]*$`)
)

// isUserOfDatabase reports whether the login of an address is only the name of a role. In other addresses it may be a token.
func isUserOfDatabase(address string) bool { return userOfDatabase().MatchString(address) }

func (s *spec) setOption(d *document, e entry) (isSecret bool) {
	definition := drivers.Definitions[slices.IndexFunc(drivers.Definitions, func(o source.Definition) bool { return o.Name == e.key })]
	if definition.Kind != source.List && d.text(e) == "" {
		return definition.IsSecret
	}
	for _, text := range d.texts(e) {
		if m := login.FindStringSubmatch(text); definition.IsSecret {
			d.hide(text)
		} else if m != nil && !isUserOfDatabase(text) {
			d.hide(m[1])
		}
		for _, m := range passwordParameter().FindAllStringSubmatch(text, -1) {
			d.hide(strings.Trim(m[2], "'"))
		}
		if err := definition.Set(&s.options, text); err != nil {
			d.wrong(e.line, "%s", option.PlainKey.Respell(err))
		}
	}
	if e.key == "from" {
		s.from = passwordParameter().ReplaceAllString(e.written(), "${1}***")
		if !isUserOfDatabase(s.from) {
			s.from = login.ReplaceAllString(s.from, "://***@")
		}
	}
	return definition.IsSecret
}

func (s *spec) readSettings(d *document, list []entry) {
	all := manifest.DefaultSettings()
	for _, e := range list {
		if !slices.Contains(manifest.SettingNames(), e.key) {
			d.spend(e.line, len(e.key)) // as a default, it comes again for each source
			d.unknown(e, "setting", manifest.SettingNames())
			continue
		}
		text := d.text(e)
		if e.value.Tag == "!!bool" {
			text = strings.ToLower(text)
		}
		next, err := all.With(e.key + "=" + text)
		if err = cmp.Or(err, next.Validate()); err == nil {
			all, s.settings = next, append(s.settings, e.key+"="+text)
		} else if text != "" {
			d.wrong(e.line, "%v", err)
		}
		if e.key == "publish" {
			s.publishes = all.Publish
		}
	}
	if err := all.CheckHistory(); err != nil && s.history == manifest.HistoryOn {
		d.wrong(s.line, "%v", err)
	}
}

func (s *spec) readHistory(d *document, e entry) {
	switch text := d.text(e); strings.ToLower(text) {
	case "true":
		s.history = manifest.HistoryOn
	case "false":
		s.history = manifest.HistoryOff
	case "": // reported by text
	default:
		d.wrong(e.line, "history: %q is neither true nor false", text)
	}
}

// folderOf returns the folder of a file without symbolic links. Inputs are known by their paths, which must not
// depend on the way by which a shell has come there.
func folderOf(name string) string {
	folder := filepath.Dir(name)
	if folder == "/dev" || folder == "/dev/fd" { // a pipe
		folder = "."
	}
	written, _ := filepath.Abs(folder)
	if resolved, err := filepath.EvalSymlinks(written); err == nil && resolved != written {
		return resolved
	}
	return folder
}
