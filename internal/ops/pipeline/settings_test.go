package pipeline_test

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestARemovedSettingIsADoubtUntilItIsDecided(t *testing.T) {
	tier.Slow(t)
	mistakes := []string{
		"fold: first", "order: event_time", "value_retention: 7d", "retention: 7d", "schema: 'id long, *'", "keyless: drop", "empty_is_tombstone: true",
	}
	for i, mistake := range mistakes {
		byDefault := strings.Replace(pipeline.RowSettings[i], "=", ": ", 1)
		for _, decision := range []string{byDefault, mistake, "acknowledge", "compact set"} {
			t.Run(mistake+", "+decision, func(t *testing.T) {
				w := newWorld(t, "")
				syncWith := func(setting string, isSuspect bool) {
					t.Helper()
					w.Text = "{sources: [{from: s3://in/t/, key: id, event-time: at, set: {" + setting + "}}]}"
					w.Sync("")
					w.Sync("t:up_to_date")
					w.Equal("the doubt with {"+setting+"}", w.Latest("t").HasDoubt(manifest.DoubtRemovedSetting), isSuspect)
				}
				w.putText("t/1.csv", "id,at\n1,2026-01-01T00:00:00Z\n")
				syncWith(byDefault, false)
				syncWith("", false)
				syncWith(mistake, false)
				syncWith("", true)
				if i%2 == 0 {
					w.Replace("sync/", nil) // marks are safe to delete
				}
				var err error
				switch decision {
				case "acknowledge":
					_, err = w.Runner.Acknowledge(t.Context(), w.Topic("t"), nil)
					decision = ""
				case "compact set":
					_, _, err = w.Runner.Set(t.Context(), w.Topic("t"), pipeline.RowSettings[i:i+1])
					decision = ""
				}
				w.Must(err)
				syncWith(decision, false)
			})
		}
	}
}

func TestASettingThatTheFileNeverHadIsNoDoubt(t *testing.T) {
	w := newWorld(t, "{sources: ["+stock+"]}")
	w.put("stock/1.csv", "I,1,1")
	w.Sync("")
	_, _, err := w.Runner.Set(t.Context(), w.Topic("stock"), []string{"retention=7d"})
	w.Must(err)
	w.Equal("its health", w.Sync("")[0].Health, "ok")
}

func TestASettingOfAnotherFileIsNotRemoved(t *testing.T) {
	w := newWorld(t, "")
	w.put("stock/1.csv", "I,1,1")
	for round := range 3 {
		for _, name := range []string{"with.yaml", "without.yaml"} {
			w.Text = "{sources: [" + stock + "]}"
			if name == "with.yaml" {
				w.Text = "{defaults: {retention: 7d}, sources: [" + stock + "]}"
			}
			f, env, err := w.Open(pipeline.Env{})
			w.Must(err)
			f.Name = name
			report, err := f.Sync(t.Context(), env)
			w.Must(err)
			w.Equal("the health", report.Results[0].Health, "ok")
			if round > 0 {
				w.Equal("the steps", report.Results[0].Steps, "[]")
			}
		}
	}
}
