package source

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Options say what an import reads, and how. Each exported field but Files has an entry in Definitions, which
// describes it. The zero value reads standard input as the topic was read before.
type Options struct {
	Files  []string // files, folders and patterns, also in buckets; "-" is standard input
	From   string
	Source string

	Snapshot        bool
	Newest          bool // needs Snapshot
	FileOrder       FileOrder
	AllowMassDelete bool
	ResetReading    bool
	OnKeyChange     KeyChangePolicy // holds if it goes further than that of the Env

	Format         format.Settings // without Schemas, which Schema or Registry give
	Schema         string
	Registry       string
	RegistrySecret string

	Rejects    string
	MaxRejects int64

	MergePartitions bool

	values map[string]string // of the options that drivers define; copies of Options share it, so it is never changed

	folder string // of Rejects, if that is a file; see Complete
}

// Kind is the type of an option's value.
type Kind int

// The kinds.
const (
	Text   Kind = iota
	List        // a text that can be given several times
	Switch      // true or false
	Number
)

// Definition describes an option. That of a driver sets no field: its text is in Options.Value. The flags of "compact ingest" and the options of Topic.Ingest are made of these.
type Definition struct {
	Name     string
	Usage    string
	Default  string // what holds without the option, for people
	Group    string // heading in the help
	IsSecret bool   // the value is never printed or stored
	value
}

// value reads the text of an option into its field.
type value struct {
	Kind Kind
	set  func(*Options, string) error
}

const (
	groupRows    = "Flags of CSV, JSON and Parquet:"
	groupSchemas = "Flags of Avro and Protobuf:"
)

// Definitions has the options that all drivers share.
var Definitions = []Definition{
	{Name: "format", value: value{Text, setFormat}, Default: "from the name of the file, as in .csv and .parquet; else ndjson",
		Usage: "format of the input: " + strings.Join(format.Names(), ", ")},
	{Name: "key", value: value{List, addKey},
		Usage: "path of the key in each row, or in the value of each message: .id or id, .customer.id; for several write region,id or repeat the flag"},
	{Name: "event-time", value: text(func(o *Options) *string { return &o.Format.EventTime }),
		Usage: "path of the event time in each row or value, as .updated_at: a date and time, or seconds or milliseconds since 1970"},
	{Name: "value", value: text(func(o *Options) *string { return &o.Format.Value }),
		Usage: "path of the value in each row or value, as .payload (default with --key: . for all of it); or debezium: the values are change events of a database"},
	{Name: "source", value: text(func(o *Options) *string { return &o.Source }),
		Usage: "name of the input: the topic stores how much of it, or of each file, was added, and the next run with this name adds the rest"},
	{Name: "snapshot", value: onOff(func(o *Options) *bool { return &o.Snapshot }),
		Usage: "the input is the whole state: changed rows are added, and missing keys are deleted"},
	{Name: "newest", value: value{Switch, setNewest},
		Usage: "each file or subfolder of the input is a whole export, and the last complete one is the state; implies --snapshot"},
	{Name: "file-order", value: value{Text, setFileOrder},
		Usage: "name or time: whether the paths or the modification times of files tell which is newer", Default: "their paths, with a doubt if these do not tell and the times disagree"},
	{Name: "allow-mass-delete", value: onOff(func(o *Options) *bool { return &o.AllowMassDelete }),
		Usage: "with --snapshot: accept that more than half of the keys are deleted"},
	{Name: "reset-reading", value: onOff(func(o *Options) *bool { return &o.ResetReading }),
		Usage: "forget how the topic was read (key, event time, decoding), and remember the flags of this command"},
	{Name: "from", value: text(func(o *Options) *string { return &o.From }),
		Usage: "add what the topic lacks of kafka://HOST:PORT/TOPIC, of pulsar://HOST:PORT/TENANT/NAMESPACE/TOPIC, of a table of postgres://USER@HOST:PORT/DATABASE, of a folder, or of s3://bucket/prefix; for pulsar-offload the bucket of the offloader"},
	{Name: "partition", value: number(0, math.MaxInt32, func(o *Options, n int64) { o.Format.Partition = segments.Some(int32(n)) }),
		Usage: "for --from, kcat, rpk and pulsar: the partition to add, if there are several", Default: "the only one; with --from all, to topics named TOPIC-partition-N"},
	{Name: "merge-partitions", value: onOff(func(o *Options) *bool { return &o.MergePartitions }),
		Usage: "for Kafka and Pulsar: add all partitions to this one topic, merged by the times of their records"},
	{Name: "max-line", value: value{Text, setMaxLine},
		Usage: "longest line (default 256MiB, at most 2GiB); reading a line takes about five times its length in memory"},
	{Name: "null", value: text(func(o *Options) *string { return &o.Format.Null }),
		Usage: "for pulsar: what a printed null means: delete (a null value) or text (the word null)"},
	{Name: "ledger", value: number(0, math.MaxInt64, func(o *Options, n int64) { o.Format.Ledgers = []int64{n} }),
		Usage: "for pulsar-offload: number of the ledger, if neither the file name nor the input has it", Default: "from the file name"},
	{Name: "allow-incomplete", value: onOff(func(o *Options) *bool { return &o.Format.AllowIncomplete }),
		Usage: "accept that parts are missing: of Kafka offsets, of Pulsar expired messages, of pulsar-offload the end of a ledger or chunks of a message, of a snapshot the last line end or _SUCCESS"},
	{Name: "rejects", value: text(func(o *Options) *string { return &o.Rejects }),
		Usage: "file or topic for records that cannot be added; without it the first one stops the run"},
	{Name: "rejects-max", value: number(1, math.MaxInt64, func(o *Options, n int64) { o.MaxRejects = n }),
		Usage: "with --rejects: how many records a run may reject", Default: "1000"},
	{Name: "unwrapped", value: onOff(func(o *Options) *bool { return &o.Format.Unwrapped }),
		Usage: "for debezium: values are rows without their events, as ExtractNewRecordState writes them"},
	{Name: "unavailable-value", value: text(func(o *Options) *string { return &o.Format.Unavailable }),
		Usage: "for debezium: its setting unavailable.value.placeholder, if you have changed it"},
	{Name: "on-key-change", value: value{Text, setKeyChangePolicy}, Default: "stop",
		Usage: "for debezium, if the primary key changes: stop; rekey gives the stored rows their new keys; replace also deletes them if that is not possible, until a new snapshot comes"},

	{Name: "delete-when", Group: groupRows, value: list(func(o *Options) *[]string { return &o.Format.DeleteWhen }),
		Usage: "COLUMN=VALUE: a row with this value deletes its key, as in Op=D; COLUMN!= deletes if the column is not null; can be repeated"},
	{Name: "drop", Group: groupRows, value: value{List, addDrop},
		Usage: "columns that are removed before anything is stored, as in email,address.street; the topic remembers them for all inputs"},
	{Name: "time-format", Group: groupRows, value: text(func(o *Options) *string { return &o.Format.TimeFormat }),
		Usage: "how event times are written, if they have several meanings: day-first, month-first, excel, s, ms, us, ns, or a pattern as %d/%m/%y"},
	{Name: "columns", Group: groupRows, value: value{List, addColumns},
		Usage: "names of the columns of a CSV file without a header, as in Op,id,name"},
	{Name: "header-line", Group: groupRows, value: number(1, math.MaxInt32, func(o *Options, n int64) { o.Format.HeaderLine = int(n) }),
		Usage: "line of a CSV file that names the columns", Default: "detected"},
	{Name: "delimiter", Group: groupRows, value: text(func(o *Options) *string { return &o.Format.Delimiter }),
		Usage: "character between the cells of a CSV file", Default: "detected"},
	{Name: "null-text", Group: groupRows, value: value{List, addNullText},
		Usage: `text that means NULL in a cell of CSV without quotes, as \N or NULL; can be repeated`},
	{Name: "decimal-mark", Group: groupRows, value: text(func(o *Options) *string { return &o.Format.DecimalMark }),
		Usage: "of the numbers in a CSV file: comma reads 1.234,50 as 1234.50 and 1.200 as 1200; point reads 1.200 as 1.2"},
	{Name: "encoding", Group: groupRows, value: text(func(o *Options) *string { return &o.Format.Encoding }),
		Usage: "encoding of a text file, as in windows-1252", Default: "detected"},

	{Name: "schema", Group: groupSchemas, value: text(func(o *Options) *string { return &o.Schema }),
		Usage: "file with the schema of all values: Avro, as order.avsc, or Protobuf, as shop.proto:Order"},
	{Name: "registry", Group: groupSchemas, value: text(func(o *Options) *string { return &o.Registry }),
		Usage: "address of the schema registry, as http://registry:8081: the values, and maybe the keys, begin with the id of their schema"},
	{Name: "registry-secret", Group: groupSchemas, IsSecret: true, value: text(func(o *Options) *string { return &o.RegistrySecret }),
		Usage: "user:password or token for the registry; better set as LEDGERFOLD_REGISTRY_SECRET, which other users can't see"},
}

// Set sets the option of a definition, or adds to a List. Its error is a UsageError. Copies of o do not change.
func (d Definition) Set(o *Options, text string) error {
	if d.set == nil {
		o.SetValue(d.Name, text)
	} else if err := d.set(o, text); err != nil {
		return Usagef("{%s}: %w", d.Name, err)
	}
	return nil
}

// Value returns the text of an option that a driver defines, or "".
func (o *Options) Value(name string) string { return o.values[name] }

// HasValue reports whether an option that a driver defines is set, also to an empty text.
func (o *Options) HasValue(name string) bool {
	_, ok := o.values[name]
	return ok
}

// SetValue sets an option that a driver defines. Copies of o do not change.
func (o *Options) SetValue(name, text string) {
	values := make(map[string]string)
	maps.Copy(values, o.values)
	values[name] = text
	o.values = values
}

// Validate returns a UsageError if the options that all drivers share do not go together. What depends on the format
// of a file, or on what a topic remembers, is checked when the file is read.
func (o *Options) Validate() error {
	switch {
	case o.Schema != "" && o.Registry != "":
		return Usagef("{schema} and {registry} can't be used together")
	case o.Newest && !o.Snapshot:
		return Usagef("{newest} needs {snapshot}")
	case o.FileOrder != "" && o.Snapshot:
		return Usagef("{file-order} and {snapshot} can't be used together")
	case o.AllowMassDelete && !o.Snapshot:
		return Usagef("{allow-mass-delete} needs {snapshot}")
	case o.MaxRejects != 0 && o.Rejects == "":
		return Usagef("{rejects-max} needs {rejects}")
	case o.From != "" && len(o.Files) > 0:
		return Usagef("{from} and the file %s are both given", o.Files[0])
	}
	return nil
}

// RefuseSnapshot is part of Driver.Validate for a log. It refuses the options that only files with rows have.
func (o *Options) RefuseSnapshot() error {
	if o.Snapshot {
		return Usagef("{snapshot} takes files with the whole state, and a log of Kafka or Pulsar has changes")
	}
	if o.FileOrder != "" {
		return Usagef("{file-order} is not for a log of Kafka or Pulsar, which has its own order")
	}
	return nil
}

// ErrNotMergeable is the error for the option merge-partitions with a source that has no partitions to merge.
var ErrNotMergeable = Usagef("{merge-partitions} needs a broker of Kafka or Pulsar in {from}, and no {partition}")

// CheckFormat returns an error if the options fit no input, whatever its name is and its topic remembers.
func (o *Options) CheckFormat() error {
	f := o.Format
	f.AllowIncomplete = f.AllowIncomplete && !o.Snapshot
	if f.Unwrapped || f.Unavailable != "" {
		f.Value = cmp.Or(f.Value, format.Debezium)
	}
	if len(f.DeleteWhen) > 0 {
		f.Key = cmp.Or(f.Key, "remembered")
	}
	if f.TimeFormat != "" {
		f.EventTime = cmp.Or(f.EventTime, "remembered")
	}
	if f.Validate() == nil {
		return nil
	}
	f.Name = cmp.Or(f.Name, format.CSV)
	return f.Validate()
}

// Complete is the part of Driver.Complete for the options that all drivers share, but for From.
func (o *Options) Complete(folder string, getenv func(string) string) {
	o.Schema, o.folder = InFolder(folder, o.Schema), folder
	if o.RegistrySecret == "" && o.Registry != "" {
		o.RegistrySecret = getenv("LEDGERFOLD_REGISTRY_SECRET")
	}
}

func text(field func(*Options) *string) value {
	return value{Text, func(o *Options, text string) error {
		*field(o) = text
		return nil
	}}
}

func list(field func(*Options) *[]string) value {
	return value{List, func(o *Options, text string) error {
		*field(o) = append(slices.Clip(*field(o)), text)
		return nil
	}}
}

func onOff(field func(*Options) *bool) value {
	return value{Switch, func(o *Options, text string) (err error) {
		if *field(o), err = strconv.ParseBool(text); err != nil {
			return fmt.Errorf("%q is neither true nor false", text)
		}
		return nil
	}}
}

func number(least, most int64, set func(*Options, int64)) value {
	return value{Number, func(o *Options, text string) error {
		n, err := strconv.ParseInt(text, 10, 64)
		switch {
		case err != nil || n < least:
			return fmt.Errorf("it is %s, want %d or more", text, least)
		case n > most:
			return fmt.Errorf("it is %s, want %d to %d", text, least, most)
		}
		set(o, n)
		return nil
	}}
}

func setNewest(o *Options, text string) error {
	err := onOff(func(o *Options) *bool { return &o.Newest }).set(o, text)
	o.Snapshot = o.Snapshot || o.Newest
	return err
}

// FileOrder says what tells the order of files. Without one the paths do, and the times must confirm them where they are
// only words or random ids.
type FileOrder string

// The orders of files.
const (
	ByName FileOrder = "name"
	ByTime FileOrder = "time"
)

func setFileOrder(o *Options, text string) error {
	o.FileOrder = FileOrder(text)
	if o.FileOrder != ByName && o.FileOrder != ByTime {
		return fmt.Errorf("it is %q, want name or time", text)
	}
	return nil
}

func setFormat(o *Options, name string) error {
	if !slices.Contains(format.Names(), name) {
		return fmt.Errorf("unknown format %q; use %s", name, strings.Join(format.Names(), ", "))
	}
	o.Format.Name = name
	return nil
}

func addKey(o *Options, path string) error {
	if o.Format.Key != "" && o.Format.Key != path {
		path = o.Format.Key + "," + path
	}
	o.Format.Key = path
	return nil
}

func addDrop(o *Options, paths string) error {
	o.Format.Drop = slices.Concat(o.Format.Drop, mapping.SplitList(paths))
	return nil
}

// addNullText refuses a comma outside quotes. It could separate two texts, as in other lists, or belong to one such as
// -999,0, and splitting that would make a null of each 0.
func addNullText(o *Options, text string) error {
	if len(mapping.SplitList(text)) > 1 {
		return fmt.Errorf(`%s has a comma; give several texts one by one, or put a text with a comma in double quotes, as in '"-999,0"'`, shell.Quote(text))
	}
	if strings.Contains(text, ",") && strings.HasPrefix(text, `"`) && strings.HasSuffix(text, `"`) {
		text = text[1 : len(text)-1]
	}
	o.Format.NullText = append(slices.Clip(o.Format.NullText), text)
	return nil
}

func addColumns(o *Options, names string) error {
	o.Format.Columns = slices.Concat(o.Format.Columns, strings.Split(names, ","))
	return nil
}

func setMaxLine(o *Options, text string) error {
	n, err := humanize.ParseBytes(text)
	if err != nil || n < 1 || n > math.MaxInt32+1 {
		return fmt.Errorf("%q is not a size of at most 2GiB (want 256MiB, 1GiB)", text)
	}
	o.Format.MaxLineBytes = int64(min(n, math.MaxInt32))
	return nil
}
