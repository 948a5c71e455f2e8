package change_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestEventTimesThatDoNotFitTheOrderOfTheTopicRaiseADoubt(t *testing.T) {
	const (
		older   = `{"id":1,"at":1772582400}` + "\n"
		newer   = `{"id":1,"at":1772582401}` + "\n"
		other   = `{"id":2,"at":1772582400}` + "\n"
		untimed = `{"id":1,"at":null}` + "\n"
		millis  = `{"id":1,"at":1772582402000}` + "\n"
	)
	for _, c := range []struct {
		name, setting string
		inputs        []string
		want          manifest.DoubtKind
	}{
		{"rows in order", "order=position", []string{older + newer, newer}, ""},
		{"an older row of another key", "order=position", []string{newer, other}, ""},
		{"an older row in the same input", "order=position", []string{newer + older}, manifest.DoubtOlderRow},
		{"an older row in the next input", "order=position", []string{newer, older}, manifest.DoubtOlderRow},
		{"an older row that loses by time", "order=event_time", []string{newer, older}, ""},
		{"an older row that loses as the second", "fold=first", []string{newer, older}, ""},
		{"an older row that replaces nothing", "fold=all", []string{newer, older}, ""},
		{"no time where it decides", "order=event_time", []string{older + untimed}, manifest.DoubtUntimed},
		{"no time where it does not", "order=position", []string{untimed}, ""},
		{"another unit", "order=event_time", []string{older + millis}, manifest.DoubtInput},
	} {
		t.Run(c.name, func(t *testing.T) {
			to := testtopic.New(t, c.setting)
			for _, input := range c.inputs {
				_, err := ingest.Run(t.Context(), to.Topic, strings.NewReader(input), ingest.Settings{Format: format.Settings{Key: "id", EventTime: "at"}})
				to.Must(err)
			}
			var got, want []manifest.DoubtKind
			for _, d := range to.Head().Doubts {
				got = append(got, d.Kind)
			}
			if c.want != "" {
				want = append(want, c.want)
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
