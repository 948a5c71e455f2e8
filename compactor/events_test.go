package compactor_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestVerifyFindsAMissingEvent(t *testing.T) {
	topic := testtopic.New(t, "max_dead_share=0")
	topic.Add("0:0 a=1", "0:1 a=2")
	_, err := compactor.Run(t.Context(), topic.Topic, compactor.Job{})
	topic.Must(err)
	topic.Set("fold=all")
	if features := topic.Head().Features(); !slices.Contains(features, "fold_all") {
		t.Errorf("the features are %v, want fold_all", features)
	}

	// A faulty rebuild claims that the folded segment has all events.
	folded := testtopic.Tier(topic.Head().Compacted).All()[0]
	m := topic.Apply(manifest.Rebuild{Was: topic.Head(), Outputs: []manifest.Segment{*folded}, Rows: manifest.RowAccount{In: 1, Kept: 1}})
	proof, err := compactor.Verify(t.Context(), topic.Topic, m)
	topic.Must(err)
	if len(proof.Findings) != 1 || !strings.Contains(proof.Findings[0].Wrong, "does not show 1 committed") {
		t.Errorf("got %+v", proof.Findings)
	}
}
