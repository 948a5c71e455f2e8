package files

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/util/hidden"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// An export with rejects is never recorded as applied, because it has deleted no key. So each cycle reads it again, and meets the same
// rejects. This record has a digest of the last export whose rejects were all kept.
var keptRejects = hidden.Text("kept rejects")

// keepRejectsOnce lets the import only count the rejects of an export if they were kept before. The result must be called with the outcome
// of the snapshot.
func (t *target) keepRejectsOnce(ctx context.Context, export manifest.Export) (func(ingest.SnapshotResult, error) error, error) {
	// The memory limit decides which records are too large.
	digest := fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d", export.Files, export.Details, t.Rejects, t.Env.Topics.MaxMemory)))
	stored, _, err := cmp.Or(t.Env.ResyncOf, t.Latest).Source(ctx, keptRejects.Name())
	if err != nil {
		return nil, err
	}
	if stored.Origin == digest {
		t.RepeatsRejects()
	}
	return func(result ingest.SnapshotResult, err error) error {
		hasReadAll := err == nil || errors.Is(err, ingest.ErrDeletes)
		if !hasReadAll || result.Rejected == 0 || (stored.Origin == digest && t.Env.ResyncOf == nil) {
			return nil
		}
		record := manifest.Source{Name: keptRejects.Name(), Lines: stored.Lines + 1, Origin: digest}
		return t.CommitState(ctx, manifest.Append{Sources: []manifest.Source{record}})
	}, nil
}
