package cuts_test

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
)

// A carrier brings records to a sync. Each call of its function makes its own files or batches.
type carrier = func(*world) (options string, take func(from, to int))

type record struct{ key, value []byte }

func (r record) String() string { return fmt.Sprintf("%s %s", r.key, r.value) }

func storyOf[T any](steps []T) (story []string) {
	for i, step := range steps {
		story = append(story, fmt.Sprintf("%d: %v", i+1, step))
	}
	return story
}

func (w *world) put(name string, body []byte) {
	w.Must(w.In.Delete(w.Context(), name))
	w.Must(w.In.Put(w.Context(), name, bytes.NewReader(body)))
}

// pieces calls use for random parts of a range.
func (w *world) pieces(from, to int, use func(from, to int)) {
	for from < to {
		end := min(to, from+1+w.IntN(to-from+2))
		use(from, end)
		from = end
	}
}

// inFiles writes new files into a folder.
func inFiles(ending, options string, encode func(from, to int) []byte) carrier {
	return func(w *world) (string, func(from, to int)) {
		return "from: 's3://in/data/'" + options, func(from, to int) {
			w.pieces(from, to, func(from, to int) { w.put(fmt.Sprintf("data/%04d.%s", from, ending), encode(from, to)) })
		}
	}
}

// inOneFile lets a file grow.
func inOneFile(ending, options string, encode func(from, to int) []byte) carrier {
	return func(w *world) (string, func(from, to int)) {
		return "from: 's3://in/data/'" + options, func(_, to int) { w.put("data/all."+ending, encode(0, to)) }
	}
}

func inKafka(options string, records []record) carrier {
	began := time.Now().Add(-time.Minute) // the timestamps are a part of the input, so all cuts get the same ones
	return func(w *world) (string, func(from, to int)) {
		cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "k"))
		w.Cleanup(cluster.Close)
		client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ProducerLinger(0))
		w.Must(err)
		w.Cleanup(client.Close)
		return fmt.Sprintf("from: 'kafka://%s/k'%s", cluster.ListenAddrs()[0], options), func(from, to int) {
			w.pieces(from, to, func(from, to int) {
				var batch []*kgo.Record
				for i, r := range records[from:to] {
					sent := began.Add(time.Duration((from+i)/3) * time.Millisecond)
					batch = append(batch, &kgo.Record{Topic: "k", Key: r.key, Value: r.value, Timestamp: sent})
				}
				w.Must(client.ProduceSync(w.Context(), batch...).FirstErr())
			})
		}
	}
}

// inPulsar sends batches, except of a record without a key: a TRUNCATE needs an entry of its own.
func inPulsar(options string, records []record) carrier {
	return inPulsarEntries(options, records, true)
}

// inPulsarEntries can also give each record an entry of its own. Their publish times then rise in the same way in all cuts.
func inPulsarEntries(options string, records []record, hasBatches bool) carrier {
	return func(w *world) (string, func(from, to int)) {
		broker := brokertest.Start(w.T, nil)
		broker.Create("p", 0)
		return fmt.Sprintf("from: '%s'%s", broker.Address("p"), options), func(from, to int) {
			broker.SetTime(time.Now())
			w.pieces(from, to, func(from, to int) {
				var batch []brokertest.Message
				flush := func() {
					if len(batch) > 0 {
						broker.Send("p", brokertest.Batch(batch...))
					}
					batch = nil
				}
				for _, r := range records[from:to] {
					m := brokertest.Message{Key: r.key, Value: r.value}
					if r.key != nil && hasBatches {
						batch = append(batch, m)
						continue
					}
					flush()
					broker.Send("p", brokertest.Single(m))
				}
				flush()
			})
		}
	}
}

// linesOf returns the encoder of a file with a line for each step.
func linesOf(header string, lines []string) func(from, to int) []byte {
	return func(from, to int) []byte { return []byte(header + strings.Join(lines[from:to], "\n") + "\n") }
}
