package inputs

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Options say what an import reads, and how. Each field but Files has an entry in Definitions, which
// describes it. The zero value reads standard input as the topic was read before.
type Options struct {
	Files  []string // files, folders and patterns, also in buckets; "-" is standard input
	From   string
	Source string

	Snapshot        bool
	AllowMassDelete bool
	ResetReading    bool

	Format         format.Settings // without Schemas, which Schema or Registry give
	Schema         string
	Registry       string
	RegistrySecret string

	Rejects    string
	MaxRejects int64

	PulsarTopic     string
	MergePartitions bool
	KafkaConfig     string
	Kafka           kafka.Settings // replace those of KafkaConfig

	folder string // of Rejects, if that is a file; see Locate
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

// Definition describes an option. The flags of "compact ingest" and the options of Topic.Ingest are made of these.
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
	groupKafka   = "Flags of Kafka:"
)

// Definitions has all options.
var Definitions = append([]Definition{
	{Name: "format", value: value{Text, setFormat}, Default: "from the name of the file, as in .csv and .parquet; else ndjson",
		Usage: "format of the input: " + strings.Join(format.Names(), ", ")},
	{Name: "key", value: value{List, addKey},
		Usage: "path of the key in each line or row: .id or id, .customer.id; for several write region,id or repeat the flag"},
	{Name: "event-time", value: text(func(o *Options) *string { return &o.Format.EventTime }),
		Usage: "path of the event time in each line or row, as .updated_at: a date and time, or seconds or milliseconds since 1970"},
	{Name: "value", value: text(func(o *Options) *string { return &o.Format.Value }),
		Usage: "path of the value in each line or row, as .payload (default with --key: . for all of it); or debezium: the values are change events of a database"},
	{Name: "source", value: text(func(o *Options) *string { return &o.Source }),
		Usage: "name of the input: the topic stores how much of it, or of each file, was added, and the next run with this name adds the rest"},
	{Name: "snapshot", value: onOff(func(o *Options) *bool { return &o.Snapshot }),
		Usage: "the input is the whole state: changed rows are added, and missing keys are deleted"},
	{Name: "allow-mass-delete", value: onOff(func(o *Options) *bool { return &o.AllowMassDelete }),
		Usage: "with --snapshot: accept that more than half of the keys are deleted"},
	{Name: "reset-reading", value: onOff(func(o *Options) *bool { return &o.ResetReading }),
		Usage: "forget how the topic was read (key, event time, decoding), and remember the flags of this command"},
	{Name: "from", value: text(func(o *Options) *string { return &o.From }),
		Usage: "add what the topic lacks of kafka://HOST:PORT/TOPIC, of a folder, or of s3://bucket/prefix; for pulsar-offload the bucket of the offloader"},
	{Name: "partition", value: number(0, math.MaxInt32, func(o *Options, n int64) { o.Format.Partition = segments.Some(int32(n)) }),
		Usage: "for --from, kcat, rpk and pulsar: the partition to add, if there are several", Default: "the only one; with --from all, to topics named TOPIC-partition-N"},
	{Name: "merge-partitions", value: onOff(func(o *Options) *bool { return &o.MergePartitions }),
		Usage: "for --from kafka://...: add all partitions to this one topic, merged by the times of their records"},
	{Name: "max-line", value: value{Text, setMaxLine},
		Usage: "longest line (default 256MiB, at most 2GiB); reading a line takes about five times its length in memory"},
	{Name: "null", value: text(func(o *Options) *string { return &o.Format.Null }),
		Usage: "for pulsar: what a printed null means: delete (a null value) or text (the word null)"},
	{Name: "ledger", value: number(0, math.MaxInt64, func(o *Options, n int64) { o.Format.Ledgers = []int64{n} }),
		Usage: "for pulsar-offload: number of the ledger, if neither the file name nor the input has it", Default: "from the file name"},
	{Name: "topic-name", value: text(func(o *Options) *string { return &o.PulsarTopic }),
		Usage: "for pulsar-offload: topic of Pulsar that the ledgers are of, as persistent://tenant/namespace/name"},
	{Name: "allow-incomplete", value: onOff(func(o *Options) *bool { return &o.Format.AllowIncomplete }),
		Usage: "accept that parts are missing: of Kafka offsets, of pulsar-offload the end of a ledger or chunks of a message, of a snapshot the last line end"},
	{Name: "rejects", value: text(func(o *Options) *string { return &o.Rejects }),
		Usage: "file or topic for records that cannot be added; without it the first one stops the run"},
	{Name: "rejects-max", value: number(1, math.MaxInt64, func(o *Options, n int64) { o.MaxRejects = n }),
		Usage: "with --rejects: how many records a run may reject", Default: "1000"},
	{Name: "unwrapped", value: onOff(func(o *Options) *bool { return &o.Format.Unwrapped }),
		Usage: "for debezium: values are rows without their events, as ExtractNewRecordState writes them"},
	{Name: "unavailable-value", value: text(func(o *Options) *string { return &o.Format.Unavailable }),
		Usage: "for debezium: its setting unavailable.value.placeholder, if you have changed it"},

	{Name: "delete-when", Group: groupRows, value: list(func(o *Options) *[]string { return &o.Format.DeleteWhen }),
		Usage: "COLUMN=VALUE: a row with this value deletes its key, as in Op=D; can be repeated"},
	{Name: "time-format", Group: groupRows, value: text(func(o *Options) *string { return &o.Format.TimeFormat }),
		Usage: "how event times are written, if they have several meanings: day-first, month-first, excel, s, ms, us, ns, or a pattern as %d/%m/%y"},
	{Name: "columns", Group: groupRows, value: value{List, addColumns},
		Usage: "names of the columns of a CSV file without a header, as in Op,id,name"},
	{Name: "header-line", Group: groupRows, value: number(1, math.MaxInt32, func(o *Options, n int64) { o.Format.HeaderLine = int(n) }),
		Usage: "line of a CSV file that names the columns", Default: "detected"},
	{Name: "delimiter", Group: groupRows, value: text(func(o *Options) *string { return &o.Format.Delimiter }),
		Usage: "character between the cells of a CSV file", Default: "detected"},
	{Name: "encoding", Group: groupRows, value: text(func(o *Options) *string { return &o.Format.Encoding }),
		Usage: "encoding of a text file, as in windows-1252", Default: "detected"},

	{Name: "schema", Group: groupSchemas, value: text(func(o *Options) *string { return &o.Schema }),
		Usage: "file with the schema of all values: Avro, as order.avsc, or Protobuf, as shop.proto:Order"},
	{Name: "registry", Group: groupSchemas, value: text(func(o *Options) *string { return &o.Registry }),
		Usage: "address of the schema registry, as http://registry:8081: the values, and maybe the keys, begin with the id of their schema"},
	{Name: "registry-secret", Group: groupSchemas, IsSecret: true, value: text(func(o *Options) *string { return &o.RegistrySecret }),
		Usage: "user:password or token for the registry; better set as LEDGERFOLD_REGISTRY_SECRET, which other users can't see"},
}, KafkaDefinitions...)

// KafkaDefinitions are the options that say how to connect to a kafka:// address.
var KafkaDefinitions = []Definition{
	{Name: "kafka-config", Group: groupKafka, value: text(func(o *Options) *string { return &o.KafkaConfig }),
		Usage: "properties file of a Java client, or of kcat, with any of these settings and client certificates"},
	{Name: "kafka-security", Group: groupKafka, value: ofKafka(kafka.SecurityProtocol),
		Usage: "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL (default: SASL_SSL with a user, else PLAINTEXT)"},
	{Name: "kafka-sasl", Group: groupKafka, value: ofKafka(kafka.SASLMechanism),
		Usage: "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM (default: PLAIN)"},
	{Name: "kafka-user", Group: groupKafka, value: ofKafka(kafka.SASLUser), Usage: "name of the user"},
	{Name: "kafka-password", Group: groupKafka, IsSecret: true, value: ofKafka(kafka.SASLPassword),
		Usage: "password, or the token of OAUTHBEARER; better set LEDGERFOLD_KAFKA_PASSWORD, since others can see the flags of a process"},
	{Name: "kafka-ca", Group: groupKafka, value: ofKafka(kafka.TrustFile),
		Usage: "PEM file with the authorities that sign the brokers' certificates (default: those of this machine)"},
}

// Set sets an option by its name, or adds to a List. Its error is a UsageError. Copies of o do not change.
func (o *Options) Set(name, text string) error {
	i := slices.IndexFunc(Definitions, func(d Definition) bool { return d.Name == name })
	if i < 0 {
		return usagef("unknown option %q", name)
	}
	if err := Definitions[i].set(o, text); err != nil {
		return usagef("--%s: %w", name, err)
	}
	return nil
}

// Assign is Set for name=value, or for the name of a Switch.
func (o *Options) Assign(option string) error {
	name, text, hasValue := strings.Cut(option, "=")
	if !hasValue {
		text = "true"
		if slices.ContainsFunc(Definitions, func(d Definition) bool { return d.Name == name && d.Kind != Switch }) {
			return usagef("option %q needs a value, as in %s=VALUE", name, name)
		}
	}
	return o.Set(name, text)
}

// Validate returns a UsageError if options do not go together. What depends on the format of a file, or on
// what a topic remembers, is checked when the file is read.
func (o *Options) Validate() error {
	switch {
	case o.Schema != "" && o.Registry != "":
		return usagef("--schema and --registry can't be used together")
	case o.AllowMassDelete && !o.Snapshot:
		return usagef("--allow-mass-delete needs --snapshot")
	case o.Snapshot && (o.IsKafka() || !countsLines(o.Format)):
		return usagef("--snapshot takes files with the whole state, and a log of Kafka or Pulsar has changes")
	case o.MaxRejects != 0 && o.Rejects == "":
		return usagef("--rejects-max needs --rejects")
	case o.IsKafka() && (len(o.Files) > 0 || o.Format.Name != ""):
		return usagef("--from kafka://... takes neither a FILE nor --format")
	case o.MergePartitions && (!o.IsKafka() || o.Format.Partition.Valid):
		return usagef("--merge-partitions needs --from kafka://..., and no --partition")
	case o.From != "" && len(o.Files) > 0:
		return usagef("--from and the file %s are both given", o.Files[0])
	case o.isOffload() && o.PulsarTopic == "":
		return usagef("--topic-name is missing: which topic of Pulsar?").withHint("add --topic-name persistent://tenant/namespace/name")
	}
	return nil
}

// brokerAddress matches the address of a topic of Kafka, also one whose scheme was forgotten.
var brokerAddress = regexp.MustCompile(`^(?i:kafka:|[\w.-]+:[0-9]+([,/]|$))`)

// IsKafka reports whether the input is a live topic of Kafka.
func (o *Options) IsKafka() bool { return brokerAddress.MatchString(o.From) }

// isOffload reports whether the input is the bucket of Pulsar's offloader.
func (o *Options) isOffload() bool { return o.From != "" && o.Format.Name == format.PulsarOffload }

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

func ofKafka(setting string) value {
	return value{Text, func(o *Options, text string) error {
		all := kafka.Settings{}
		maps.Copy(all, o.Kafka)
		all[setting], o.Kafka = text, all
		return nil
	}}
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
