package postgres

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/repair"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestCyclesGoOnAfterAManualImportAndARepairAsksBeforeItUndoesThat(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	d.begin()
	name := filepath.Join(t.TempDir(), "rows.ndjson")
	d.Must(os.WriteFile(name, []byte(`{"id":9}`+"\n"), 0o600))
	var options source.Options
	d.Must(drivers.Assign(&options, "key=id"))
	drivers.SetInput(&options, name)
	d.Must(drivers.Ingest(t.Context(), "public.t", options, source.Env{Store: d.Store}))
	d.sql("update t set v = 'later' where id = 1")
	d.Sync("")
	d.Equal("the extra rows", d.Audit("public.t").Extra, 1)

	file, env, err := d.Open(pipeline.Env{})
	d.Must(err)
	declined := errors.New("no")
	job := repair.Job{File: file, Env: env, Announce: func(string, repair.Step) {}}
	job.Confirm = func(string) error {
		open := d.db.Query("select count(*) from pg_stat_activity where datname = current_database() and state = 'idle in transaction'")
		d.Equal("the open transactions during the question", open, "[0]")
		return declined
	}
	var result repair.Result
	d.Must(job.Run(t.Context(), "public.t", func(r repair.Result) { result = r }))
	d.Equal("whether the repair was declined", errors.Is(result.Err, declined), true)
	d.DoubtsOf("public.t", manifest.DoubtWrongRows)
}
