package compact

import (
	"bytes"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestAPipedStatusPrintsTheProblemsWithoutATopic(t *testing.T) {
	t.Parallel()
	w := newAlarmWorld(t, rand.New(rand.NewPCG(1, 1)))
	w.source = alarmSource{entry: "from: missing.csv, key: id", topic: "missing"}
	w.writeFile()
	w.run("compact sync " + w.path("sync.yaml"))
	if problems, _ := w.listed(); len(problems) != 1 || problems[0].Cause != health.FailedCycle || problems[0].Source != "missing.csv" {
		w.fail("the answers have the problems %+v", problems)
	}
	_, out, _ := w.run("compact status -o table --sync " + w.path("sync.yaml"))
	w.expect(out, "missing.csv: A source fails, and has no topic yet.")
}

func TestAFileThatStaysCutIsNamed(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for _, othersArrive := range []bool{false, true} {
		w := newAlarmWorld(t, rand.New(rand.NewPCG(1, 1)))
		w.source = alarmSource{entry: "from: in/, topic: t, key: id", topic: "t"}
		w.put("in/1.jsonl", `{"id":1,"v":1}`+"\n"+`{"id":2,"v`)
		w.cycle()
		w.ahead += 4 * time.Hour
		if othersArrive {
			w.put("in/2.jsonl", `{"id":3,"v":1}`+"\n")
		}
		problems := w.cycle()
		if len(problems) != 1 || problems[0].Cause != health.CutFile {
			w.fail("the problems are %+v", problems)
		}
		w.expect(problems[0].Text, "1.jsonl ends within a record")
		w.put("in/1.jsonl", `{"id":1,"v":1}`+"\n"+`{"id":2,"v":1}`+"\n")
		if problems = w.cycle(); slices.ContainsFunc(problems, func(p health.Problem) bool { return p.Cause != health.Doubted }) { // it is late now
			w.fail("the file is whole, and the problems are %+v", problems)
		}
	}
}

func TestAFailingSourceWithoutATopicIsOKAgainOnceItIsRemoved(t *testing.T) {
	t.Parallel()
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "u", "right"))
	t.Cleanup(cluster.Close)
	pattern := "from: 'kafka://" + cluster.ListenAddrs()[0] + "/k*', kafka-security: SASL_PLAINTEXT, kafka-sasl: PLAIN, kafka-user: u, kafka-password: wrong"
	for _, entry := range []string{"from: missing.csv, key: id", pattern} {
		w := newAlarmWorld(t, rand.New(rand.NewPCG(1, 1)))
		w.source.entry = entry
		for _, want := range []int{1, 0} {
			w.writeFile()
			w.ahead += time.Minute
			w.run("compact sync " + w.path("sync.yaml"))
			problems, _ := w.listed()
			if len(problems) != want || len(w.announced) != want || (want > 0 && problems[0].Cause != health.FailedCycle) {
				w.fail("%v are announced, and the problems are %+v", w.announced, problems)
			}
			w.isLeftOut = true
		}
	}
}

func TestAnUnchangedSnapshotKeepsItsRejectsOnce(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	w := newAlarmWorld(t, rand.New(rand.NewPCG(1, 1)))
	w.source = alarmSource{entry: "from: e.csv, key: id, snapshot: true, rejects: bad.jsonl", topic: "e"}
	hasRejects := func(want int) {
		t.Helper()
		for range 2 {
			if problems := w.cycle(); len(problems) != 1 || problems[0].Doubt != manifest.DoubtRejects {
				w.fail("the problems are %+v", problems)
			}
			w.run("compact repair e --sync " + w.path("sync.yaml"))
		}
		text, err := os.ReadFile(w.path("bad.jsonl"))
		w.must(err)
		if got := bytes.Count(text, []byte("\n")); got != want {
			w.fail("%d rejects are kept, want %d", got, want)
		}
	}
	w.put("e.csv", "id,v\n1,1\n2,2,2\n3,3\n")
	hasRejects(1)
	w.put("e.csv", "id,v\n1,1\n2,2,2\n3,3,3\n4,4\n")
	hasRejects(3)
	w.must(os.Remove(w.path("bad.jsonl")))
	hasRejects(2)
}

func TestRetiringNamesTheRejectsThatStay(t *testing.T) {
	t.Parallel()
	w := newAlarmWorld(t, rand.New(rand.NewPCG(1, 1)))
	w.source = alarmSource{entry: "from: e.csv, key: id, rejects: bad", topic: "e"}
	w.put("e.csv", "id,v\n1,1\n2,2,2\n")
	w.cycle()
	w.expect(w.succeed("compact delete e --retire --sync %s", w.path("sync.yaml")), "the rejects in the topic bad")
}
