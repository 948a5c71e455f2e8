package health_test

import (
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Its line may have been lost by mistake. An acknowledgement would leave the topic healthy and wrong once the line is back.
func TestADoubtOfATopicThatHasLeftItsSyncFileStillAsksForARepair(t *testing.T) {
	version := &manifest.Manifest{Name: "t", Doubts: []manifest.Doubt{{Kind: manifest.DoubtLateFile, Reason: "a file came late"}}}
	problems := health.OfTopic(health.Facts{Version: version, Lag: lag.Status{Sources: []lag.Source{{IsRemoved: true}}}}).Problems
	at := slices.IndexFunc(problems, func(p health.Problem) bool { return p.Doubt == manifest.DoubtLateFile })
	if at < 0 || problems[at].Action != health.Repair {
		t.Errorf("got %+v, want a repair for the doubt", problems)
	}
}
