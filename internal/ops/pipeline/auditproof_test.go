package pipeline_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// undo plants a difference: it restores a version, and accepts that.
func (w *world) undo(v manifest.Version) {
	w.Helper()
	w.restore(v)
	w.acknowledge("t")
	w.Sync("")
}

func TestAnAuditExcusesOnlyRowsThatHaveExpired(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, key: id, set: {value_retention: 1h}}]")
	w.put("t/1.csv", "I,a,1")
	w.Sync("")
	w.Equal("the rows that can have expired", w.Latest("t").ExpiredRows(), 0)
	w.Advance(3 * time.Hour)
	w.put("t/2.csv", "I,b,2")
	w.Sync("")
	before := w.Latest("t").Version
	w.put("t/3.csv", "I,c,3")
	w.Sync("")
	w.undo(before)
	w.Equal("the expired rows", w.Audits("t", "source", "missing c").ExpiredRows, 1)
}

func TestAfterATrimAnAuditExcusesNoMoreRowsThanHaveExpired(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, key: id, set: {value_retention: 1h, retention: 1h}}]")
	w.put("t/1.csv", "I,a,1")
	w.Sync("")
	w.Advance(3 * time.Hour)
	w.put("t/2.csv", "I,b,2")
	w.Sync("")
	_, err := compactor.Trim(t.Context(), w.Topic("t"), compactor.Job{})
	w.Must(err)
	w.Equal("whether the log is trimmed", w.Latest("t").RetainedAfter.IsNone(), false)
	w.Equal("the expired rows", w.Audits("t", "source", "").ExpiredRows, 1)

	w.put("t/2.csv", "I,x,2 I,b,2") // the import stops at such an edit
	a := w.Audit("t")
	w.Equal("the missing and the expired rows", []int64{a.Missing, a.ExpiredRows}, []int64{1, 1})
}

func TestAnAuditComparesAKeyThatCameBackAfterItsErasure(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, key: id}]")
	w.put("t/1.csv", "I,a,1 I,b,2")
	w.Sync("")
	w.erase("b")
	w.put("t/2.csv", "I,b,3")
	w.Sync("")
	before := w.Latest("t").Version
	w.Equal("the erased keys", w.Audits("t", "source", "").ErasedKeys, 0)
	w.put("t/3.csv", "I,b,4")
	w.Sync("")
	w.undo(before)
	w.Audits("t", "source", "different b n")
}

func TestAnAuditCoversEachHistoryAndNamesWhatItLeavesOut(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, topic: other, key: id}]")
	w.put("t/1.csv", "I,a,1")
	w.Sync("")
	w.Text = "sources: [{from: s3://in/t/, topic: price_history, key: id, history: true}]"
	w.Sync("")
	file, env, err := w.Open(pipeline.Env{})
	w.Must(err)
	var topics []string
	w.Must(file.Audit(t.Context(), env, "", func(a pipeline.Audited) {
		w.Must(a.Err)
		topics = append(topics, a.Topic)
	}))
	w.Equal("the audited topics", topics, []string{"price_history", "price_history_history"})
	w.HasLogged("topics=other")
}

func TestAScheduledAuditSaysOnceThatItHasFallenBackToTheLog(t *testing.T) {
	w := newWorld(t, "{audit: 1h, sources: [{from: s3://in/t/, key: id}]}")
	w.put("t/1.csv", "I,a,1")
	w.put("t/2.csv", "I,b,2")
	var against []string
	for cycle := range 3 {
		if cycle == 1 {
			w.Must(w.In.Delete(t.Context(), "t/1.csv"))
		}
		against = append(against, w.Sync("")[0].Audit.Against)
		w.Advance(2 * time.Hour)
	}
	w.Equal("whether the audits have fallen back", slices.Equal(against, []string{"source", "log", "log"}), true)
	w.Equal("the warnings", strings.Count(w.Logged.String(), "only with its log"), 1)
}
