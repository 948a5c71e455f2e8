// Package pulsar has the drivers for the ledgers that Pulsar has offloaded: in the offloader's bucket, and as files.
// Package broker has the driver for live topics.
package pulsar

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/files"
)

// Offload is the source.Driver for the bucket of Pulsar's offloader.
type Offload struct{}

const topicOption = "topic-name"

func (Offload) Accepts(o *source.Options) bool {
	return o.From != "" && o.Format.Name == format.PulsarOffload
}

// NamesOffloader reports whether From is the bucket of an offloader, rather than the address of a file.
func NamesOffloader(o *source.Options) bool {
	return o.Value(topicOption) != "" && strings.Contains(o.From, "://")
}

// CheckTopicName returns a source.UsageError if options of any driver name a topic of Pulsar, but read no ledgers.
func CheckTopicName(o *source.Options) error {
	if o.Value(topicOption) != "" && o.Format.Name != format.PulsarOffload {
		return source.Usagef("{topic-name} is only for the format %s", format.PulsarOffload)
	}
	return nil
}

func (Offload) Definitions() []source.Definition {
	return []source.Definition{{Name: topicOption, Group: source.GroupPulsarFiles, Usage: "for the format pulsar-offload: the Pulsar topic to read, such as persistent://tenant/namespace/name"}}
}

func (Offload) Validate(o *source.Options) error {
	if o.MergePartitions {
		return source.ErrNotMergeable
	}
	return o.RefuseSnapshot()
}

func (Offload) Complete(o *source.Options, folder string, _ func(string) string) {
	o.From = source.InFolder(folder, o.From)
}

// patternOf returns the name or the pattern of the topics that a sync takes. Without one it takes all.
func patternOf(o *source.Options) string {
	return pulsarTopic(cmp.Or(o.Value(topicOption), "persistent://*"))
}

// ShortName returns the default topic for the full name of a topic of Pulsar.
func ShortName(name string) string {
	return strings.TrimPrefix(strings.TrimPrefix(name, "persistent://"), "public/default/")
}

func (Offload) Describe(o source.Options) (source.Description, error) {
	return source.Description{Name: patternOf(&o), Service: o.From, TopicName: ShortName}, cmp.Or(o.CheckFormat(), files.CheckAddress(o.From))
}

func (Offload) Discover(ctx context.Context, o source.Options, shared *source.Shared) (matches []*source.Match, _ error) {
	all, err := source.Once(shared, "offloaded "+o.From, func() (map[string]*offloaded, error) { return findLedgers(ctx, o.From) })
	if err != nil {
		return nil, err
	}
	for _, name := range source.Matching(patternOf(&o), all) {
		if all[name] == nil {
			return nil, errNoLedger(name, all)
		}
		matches = append(matches, &source.Match{Name: name, Options: o, Source: all[name]})
	}
	return matches, nil
}

func (Offload) Ingest(ctx context.Context, job *source.Job, topic string) error {
	if job.Value(topicOption) == "" {
		return source.Usagef("{topic-name} is missing: which topic of Pulsar?").WithHint("add {topic-name persistent://tenant/namespace/name}")
	}
	all, err := findLedgers(ctx, job.From)
	if err != nil {
		return err
	}
	name := pulsarTopic(job.Value(topicOption))
	if all[name] == nil {
		return errNoLedger(name, all)
	}
	return job.Into(ctx, []string{topic}, func(to *source.Import) error { return all[name].Import(ctx, to) })
}

func errNoLedger(topic string, all map[string]*offloaded) error {
	others := slices.Sorted(maps.Keys(all))
	return source.Missing(fmt.Errorf("no ledger of %s is offloaded there; it has those of %d other topics: %s",
		topic, len(others), strings.Join(others[:min(len(others), 10)], ", ")))
}
