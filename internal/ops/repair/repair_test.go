package repair

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func TestAChoiceAboutMissingRowsIsNoConsentToOtherDeletes(t *testing.T) {
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	for choice, deletes := range map[resync.Missing]string{resync.Keep: "deletes 3 rows", resync.Delete: "deletes 4 rows"} {
		dir, written := t.TempDir(), time.Now().Add(-time.Hour)
		for name, text := range map[string]string{"1.csv": "id,gone\n1,no\n", "2.csv": "id,gone\n2,no\n3,yes\n4,yes\n5,yes\n"} {
			must(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			must(os.Chtimes(filepath.Join(dir, name), written, written))
		}
		fileWith := func(options string) *pipeline.File {
			file, err := pipeline.Parse("sync.yaml", fmt.Appendf(nil, "sources: [{from: %q, topic: t, key: id%s}]", dir, options), pipeline.ParseOptions{})
			must(err)
			return file
		}
		env := pipeline.Env{Store: new(mem.Store), Jobs: new(jobs.Runner)}
		report, err := fileWith("").Sync(t.Context(), env)
		must(append(report.Errors(), err)...)
		must(os.Remove(filepath.Join(dir, "1.csv")))

		var asked string
		declined := errors.New("no")
		job := Job{File: fileWith(", delete-when: gone=yes"), Env: env, Announce: func(string, Step) {}}
		job.Choose = func(*resync.Undecided) resync.Missing { return choice }
		job.Confirm = func(question string) error {
			asked = question
			return declined
		}
		var result Result
		must(job.Run(t.Context(), "t", func(r Result) { result = r }))
		if !errors.Is(result.Err, declined) || !strings.Contains(asked, deletes) {
			t.Errorf("after %s: asked %q, want %q; the error is %v", choice, asked, deletes, result.Err)
		}
	}
}
