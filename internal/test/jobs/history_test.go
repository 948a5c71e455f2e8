package jobs

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/ops/history"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/scan"
)

// withChanges returns a topic with a history that has yet to be filled.
func withChanges(t *testing.T) *testtopic.Topic {
	origin := testtopic.New(t)
	origin.Must(history.Start(t.Context(), origin.Topic))
	origin.Add("1:0 a=1", "1:1 b=2", "1:2 a=3", "1:3 b")
	_, err := compactor.Run(t.Context(), origin.Topic, compactor.Job{})
	origin.Must(err)
	return origin
}

func fillAndWant(t *testing.T, origin *testtopic.Topic, want ...string) {
	t.Helper()
	_, err := history.Fill(t.Context(), origin.Topic, history.Options{})
	origin.Must(err)
	topic, _, err := origin.OpenHistory(t.Context())
	origin.Must(err)
	r, err := readerlib.Open(t.Context(), topic, readerlib.Options{View: readerlib.Compacted})
	origin.Must(err)
	var got []string
	for m, err := range r.Messages(t.Context()) {
		origin.Must(err)
		got = append(got, fmt.Sprintf("%s=%s", m.Key, m.Value))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the history has %q, want %q", got, want)
	}
}

func TestAHistoryFollowsTheHorizonOfItsTopic(t *testing.T) {
	origin := withChanges(t)
	origin.Add("1:4 c=4")
	for range 2 {
		fillAndWant(t, origin, "a=1", "b=2", "a=3", "b=")
	}
}

func TestAFillThatIsKilledAtAnyRequestAddsEachChangeOnce(t *testing.T) {
	for n, isReached := int64(0), true; isReached; n++ {
		origin := withChanges(t)
		isArmed := false
		var first int64
		dying := fault.New(origin.Store, func(op fault.Op) fault.Fault {
			if !isArmed {
				first = op.N + 1
			}
			if isArmed && op.N >= first+n {
				return fault.After
			}
			return fault.None
		})
		topic := origin.Through(dying)
		isArmed = true
		_, _ = history.Fill(t.Context(), topic, history.Options{})
		isReached = dying.Injected() > 0
		fillAndWant(t, origin, "a=1", "b=2", "a=3", "b=")
	}
}

func TestAFillDoesNotBringAnErasedKeyBack(t *testing.T) {
	origin := withChanges(t)
	_, err := erase.Keys(t.Context(), origin.Topic, [][]byte{[]byte("a")}, erase.Settings{})
	origin.Must(err)
	fillAndWant(t, origin, "b=2", "b=")
}

func TestAHistoryDoesNotTakeTheNameOfAnotherTopic(t *testing.T) {
	origin := testtopic.New(t)
	_, err := manifest.Create(t.Context(), origin.Store, manifest.NewTopic{Name: testtopic.Name + manifest.HistorySuffix}, origin.Env())
	origin.Must(err)
	if err := history.Start(t.Context(), origin.Topic); !errors.Is(err, history.ErrRefused) {
		t.Errorf("got %v, want ErrRefused", err)
	}
}

func TestAHistoryKnowsThatItsValuesAreMerged(t *testing.T) {
	origin := testtopic.New(t, "fold=partial")
	origin.Must(history.Start(t.Context(), origin.Topic))
	for _, text := range []string{"id,First Name\n1,ann\n2,bob\n", "id,first_name\n1,\n2,bo\n"} {
		settings := ingest.Settings{Format: format.Settings{Name: format.CSV, Key: "id"}}
		_, err := ingest.Run(t.Context(), origin.Topic, strings.NewReader(text), settings)
		origin.Must(err)
	}
	_, err := compactor.Run(t.Context(), origin.Topic, compactor.Job{})
	origin.Must(err)
	_, err = history.Fill(t.Context(), origin.Topic, history.Options{})
	origin.Must(err)
	topic, _, err := origin.OpenHistory(t.Context())
	origin.Must(err)
	all, err := scan.Of(topic).Scan(t.Context(), scan.Columns("First_Name"))
	origin.Must(err)
	var got []string
	for batch, err := range all.Batches(t.Context()) {
		origin.Must(err)
		for i := range int(batch.NumRows()) {
			got = append(got, batch.Column(0).ValueStr(i))
		}
	}
	if want := []string{"ann", "bob", "(null)", "bo"}; !slices.Equal(got, want) {
		t.Errorf("the history has %q, want %q", got, want)
	}
}
