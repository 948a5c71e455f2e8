package repair

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// A record with largeText cannot fit into lowLimit. Under tightLimit it is tried, although it is not safe.
const lowLimit, tightLimit = 32 << 20, 48 << 20

var largeText = strings.Repeat("x", 13<<20)

// limitedSync is a sync file with one source, whose memory limit and options change.
type limitedSync struct {
	*testing.T
	entry, topic string
	env          pipeline.Env
}

func newLimitedSync(t *testing.T, topic, entry string, args ...any) *limitedSync {
	return &limitedSync{t, fmt.Sprintf(entry, args...), topic, pipeline.Env{Store: new(mem.Store), Jobs: new(jobs.Runner)}}
}

func (s *limitedSync) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *limitedSync) file(limit int64) *pipeline.File {
	file, err := pipeline.Parse("sync.yaml", fmt.Appendf(nil, "sources: [{%s}]", s.entry), pipeline.ParseOptions{})
	s.must(err)
	file.Limits.Memory = limit
	return file
}

// sync returns the result of the topic. All others must have no error.
func (s *limitedSync) sync(limit int64) (result pipeline.Result) {
	s.Helper()
	report, err := s.file(limit).Sync(s.Context(), s.env)
	s.must(err)
	for _, r := range report.Results {
		if r.Topic == s.topic {
			result = r
		} else {
			s.must(r.Err)
		}
	}
	return result
}

func (s *limitedSync) repair(limit int64) (result Result) {
	s.Helper()
	job := Job{File: s.file(limit), Env: s.env, Memory: limit, Announce: func(string, Step) {}, Confirm: func(string) error { return nil }}
	job.Choose = func(*resync.Undecided) resync.Missing { return "" }
	s.must(job.Run(s.Context(), s.topic, func(r Result) {
		if r.Topic == s.topic {
			result = r
		}
	}))
	return result
}

// wantStop checks that a cycle under lowLimit stops at a large record, and says so in a cause that may be stored.
func (s *limitedSync) wantStop(place string) error {
	s.Helper()
	r := s.sync(lowLimit)
	isBadRecord := errors.Is(r.Err, ingest.ErrBadRecord) && errors.As(r.Err, new(limits.NeedsMemory))
	if !isBadRecord || !strings.Contains(r.Cause, place) || !strings.Contains(r.Cause, "--max-memory 192MiB") {
		s.Fatalf("the cause is %q, want %s; the error is %v", r.Cause, place, r.Err)
	}
	return r.Err
}

// rejectOne sets rejects, and checks that a cycle under lowLimit uses them, and leaves the topic in doubt.
func (s *limitedSync) rejectOne() {
	s.Helper()
	s.entry += ", rejects: aside"
	if r := s.sync(lowLimit); !errors.Is(r.Err, ingest.ErrRejected) || r.Rejected != 1 || r.Health != health.Suspect {
		s.Fatalf("%d were rejected, and the topic is %s: %v", r.Rejected, r.Health, r.Err)
	}
}

// wantRepair checks that a repair under tightLimit leaves nothing to do.
func (s *limitedSync) wantRepair() {
	s.Helper()
	if r := s.repair(tightLimit); r.Err != nil || len(r.Problems) > 0 {
		s.Fatalf("the repair has left %+v: %v", r.Problems, r.Err)
	}
}

func (s *limitedSync) wantRows(topic, want string) {
	s.Helper()
	if got := strings.Join(s.rows(topic), " "); got != want {
		s.Fatalf("%s has the rows %q, want %q", topic, got, want)
	}
}

// rows returns the keys that have a value. A star follows those with largeText.
func (s *limitedSync) rows(topic string) (keys []string) {
	s.Helper()
	t, err := manifest.Open(s.Context(), s.env.Store, topic, manifest.Env{})
	s.must(err)
	for m, err := range source.Read(s.Context(), t, readerlib.Options{View: readerlib.Compacted}) {
		s.must(err)
		switch {
		case len(m.Value) > len(largeText)-1:
			keys = append(keys, string(m.Key)+"*")
		case m.Value != nil:
			keys = append(keys, string(m.Key))
		}
	}
	slices.Sort(keys)
	return keys
}

func TestARepairWithMoreMemoryAddsTheRejectedRowOfAnExport(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	name := filepath.Join(t.TempDir(), "export.csv")
	s := newLimitedSync(t, "t", "from: %q, topic: t, key: id, snapshot: true", name)
	writeSettled(t, name, "id,v\n1,a\n2,"+largeText+"\n3,c\n")
	s.wantStop("line 3")
	s.rejectOne()
	s.wantRows("t", "1 3")
	s.wantRepair()
	s.wantRows("t", "1 2* 3")
}

func TestAResyncWithLessMemoryKeepsARowThatItCannotRead(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	folder := t.TempDir()
	s := newLimitedSync(t, "t", "from: %q, topic: t, key: id, rejects: aside", folder)
	writeSettled(t, filepath.Join(folder, "1.csv"), "id,v\n1,a\n2,b\n")
	writeSettled(t, filepath.Join(folder, "2.csv"), "id,v\n2,"+largeText+"\n")
	s.must(s.sync(tightLimit).Err)
	for _, missing := range []resync.Missing{resync.Keep, resync.Delete} {
		s.env.Resync, s.env.Missing = "t", missing
		if r := s.sync(lowLimit); !errors.As(r.Err, new(limits.NeedsMemory)) {
			t.Errorf("with --missing %s, the resync ends with %v", missing, r.Err)
		}
		s.wantRows("t", "1 2*")
	}
}

func TestAnAuditThatCannotReadARowDoesNotCallItWrong(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	name := filepath.Join(t.TempDir(), "log.csv")
	s := newLimitedSync(t, "t", "from: %q, topic: t, key: id, rejects: aside", name)
	writeSettled(t, name, "id,v\n1,a\n2,"+largeText+"\n3,c\n")
	s.must(s.sync(tightLimit).Err)
	var audited pipeline.Audited
	s.must(s.file(lowLimit).Audit(t.Context(), s.env, "t", func(a pipeline.Audited) { audited = a }))
	if !errors.As(audited.Err, new(limits.NeedsMemory)) {
		t.Errorf("the audit ends with %v", audited.Err)
	}
	if r := s.sync(tightLimit); r.Health != "ok" {
		t.Errorf("after the audit, the topic is %s: %v", r.Health, r.Doubts)
	}
}

func TestARecordThatDoesNotCompressNeedsMoreMemory(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	noise := make([]byte, len(largeText)*3/4)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	name := filepath.Join(t.TempDir(), "log.csv")
	s := newLimitedSync(t, "t", "from: %q, topic: t, key: id", name)
	s.must(os.WriteFile(name, []byte("id,v\n1,"+largeText+"\n2,"+base64.StdEncoding.EncodeToString(noise)+"\n"), 0o600))
	if r := s.sync(tightLimit); !errors.As(r.Err, new(limits.NeedsMemory)) || !strings.Contains(r.Cause, "line 3") {
		t.Errorf("the cause is %q; the error is %v", r.Cause, r.Err)
	}
}

func TestRejectsTakeARecordOfKafkaThatCannotFit(t *testing.T) {
	t.Parallel()
	broker := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "t"), kfake.BrokerConfigs(map[string]string{"message.max.bytes": "20000000"}))
	defer broker.Close()
	s := newLimitedSync(t, "t", "from: 'kafka://%s/t', topic: t", broker.ListenAddrs()[0])
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(20_000_000), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableClientMetrics())
	s.must(err)
	defer producer.Close()
	for _, r := range []kgo.Record{
		{Key: []byte("1"), Value: []byte("a"), Partition: 1},
		{Key: []byte("2"), Value: []byte(largeText), Partition: 1},
		{Key: []byte("3"), Value: []byte("c"), Partition: 1},
		{Key: []byte("4"), Value: []byte("d")},
	} {
		r.Topic = "t"
		s.must(producer.ProduceSync(t.Context(), &r).FirstErr())
	}
	s.wantStop("partition 1, offset 1")
	if r := s.repair(lowLimit); len(r.Steps) > 0 || !errors.As(r.Err, new(limits.NeedsMemory)) {
		t.Errorf("a resync would meet the same record, but the repair has done %+v: %v", r.Steps, r.Err)
	}
	s.rejectOne()
	s.wantRows("t", "1 3 4")
	s.wantRepair()
	s.wantRows("t", "1 2* 3 4")
}

func TestRejectsTakeAMessageOfPulsarThatCannotFit(t *testing.T) {
	tier.Third(t)
	t.Parallel()
	cluster := peers.Pulsar(t)
	topic := cluster.Namespace(t, "public").Create("t", 0)
	topic.Produce(peers.PulsarSend{ChunkBytes: 1 << 20, Messages: []peers.PulsarMessage{
		{Key: []byte("1"), Value: []byte("a")}, {Key: []byte("2"), Value: []byte(largeText)}, {Key: []byte("3"), Value: []byte("c")},
	}})
	s := newLimitedSync(t, "t", "from: '%s/%s', topic: t", cluster.Plain, topic.Name)
	s.wantStop("partition 0, entry")
	entry := s.entry
	s.entry += ", rejects: aside"
	if r := s.sync(lowLimit); !errors.As(r.Err, new(limits.NeedsMemory)) || r.Rejected > 0 {
		t.Fatalf("%d messages were rejected, which may be lost once they are acknowledged: %v", r.Rejected, r.Err)
	}
	s.entry = entry + ", allow-incomplete: true"
	s.rejectOne()
	s.wantRows("t", "1 3")
	s.wantRepair()
	s.wantRows("t", "1 2* 3")
}
