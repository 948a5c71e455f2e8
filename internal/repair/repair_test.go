package repair

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/internal/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source/resync"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func TestAChoiceAboutMissingRowsIsNoConsentToOtherDeletes(t *testing.T) {
	for choice, deletes := range map[resync.Missing]string{resync.Keep: "deletes 3 rows", resync.Delete: "deletes 4 rows"} {
		dir, written := t.TempDir(), time.Now().Add(-time.Hour)
		for name, text := range map[string]string{"1.csv": "id,gone\n1,no\n", "2.csv": "id,gone\n2,no\n3,yes\n4,yes\n5,yes\n"} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			require.NoError(t, os.Chtimes(filepath.Join(dir, name), written, written))
		}
		fileWith := func(options string) *pipeline.File {
			file, err := pipeline.Parse("sync.yaml", fmt.Appendf(nil, "sources: [{from: %q, topic: t, key: id%s}]", dir, options), pipeline.ParseOptions{})
			require.NoError(t, err)
			return file
		}
		env := pipeline.Env{Store: new(mem.Store), Jobs: new(jobs.Runner)}
		report, err := fileWith("").Sync(t.Context(), env)
		require.NoError(t, errors.Join(append(report.Errors(), err)...))
		require.NoError(t, os.Remove(filepath.Join(dir, "1.csv")))

		var asked string
		declined := errors.New("no")
		job := Job{File: fileWith(", delete-when: gone=yes"), Env: env, Announce: func(string, Step) {}}
		job.Choose = func(error) resync.Missing { return choice }
		job.Confirm = func(question string) error {
			asked = question
			return declined
		}
		require.NoError(t, job.Run(t.Context(), "t", func(r Result) { require.ErrorIs(t, r.Err, declined) }))
		require.Contains(t, asked, deletes)
	}
}
