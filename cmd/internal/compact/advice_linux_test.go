package compact

import (
	"math/rand/v2"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/health"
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
