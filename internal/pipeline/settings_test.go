package pipeline

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestARemovedSettingIsADoubtUntilItIsDecided(t *testing.T) {
	mistakes := []string{
		"fold: first", "order: event_time", "value_retention: 7d", "retention: 7d", "schema: 'id long, *'", "keyless: drop", "empty_is_tombstone: true",
	}
	for i, mistake := range mistakes {
		byDefault := strings.Replace(rowSettings[i], "=", ": ", 1)
		for _, decision := range []string{byDefault, mistake, "acknowledge", "compact set"} {
			t.Run(mistake+", "+decision, func(t *testing.T) {
				w := newWorld(t, "")
				syncWith := func(setting string, isSuspect bool) {
					t.Helper()
					w.text = "{sources: [{from: s3://in/t/, key: id, event-time: at, set: {" + setting + "}}]}"
					w.sync("")
					w.sync("t:up_to_date")
					w.equal("the doubt with {"+setting+"}", w.latest("t").HasDoubt(manifest.DoubtRemovedSetting), isSuspect)
				}
				w.putText("t/1.csv", "id,at\n1,2026-01-01T00:00:00Z\n")
				syncWith(byDefault, false)
				syncWith("", false)
				syncWith(mistake, false)
				syncWith("", true)
				if i%2 == 0 {
					w.replace("sync/", nil) // marks are safe to delete
				}
				var err error
				switch decision {
				case "acknowledge":
					_, err = w.runner.Acknowledge(t.Context(), w.topic("t"), nil)
					decision = ""
				case "compact set":
					_, _, err = w.runner.Set(t.Context(), w.topic("t"), rowSettings[i:i+1])
					decision = ""
				}
				w.ok(err)
				syncWith(decision, false)
			})
		}
	}
}

func TestASettingThatTheFileNeverHadIsNoDoubt(t *testing.T) {
	w := newWorld(t, "{sources: ["+stock+"]}")
	w.put("stock/1.csv", "I,1,1")
	w.sync("")
	_, _, err := w.runner.Set(t.Context(), w.topic("stock"), []string{"retention=7d"})
	w.ok(err)
	w.equal("its health", w.sync("")[0].Health, "ok")
}

func TestASettingOfAnotherFileIsNotRemoved(t *testing.T) {
	w := newWorld(t, "")
	w.put("stock/1.csv", "I,1,1")
	for round := range 3 {
		for _, name := range []string{"with.yaml", "without.yaml"} {
			w.text = "{sources: [" + stock + "]}"
			if name == "with.yaml" {
				w.text = "{defaults: {retention: 7d}, sources: [" + stock + "]}"
			}
			f, env, err := w.open(Env{})
			w.ok(err)
			f.Name = name
			report, err := f.Sync(t.Context(), env)
			w.ok(err)
			w.equal("the health", report.Results[0].Health, "ok")
			if round > 0 {
				w.equal("the steps", report.Results[0].Steps, "[]")
			}
		}
	}
}
