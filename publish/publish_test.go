package publish_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/test/tabletest"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
)

var deltaTables = tabletest.Format{
	Name: "delta", Folder: "tables",
	Log:     func(folder objstore.Store, _ string) publish.Log { return publish.NewDeltaLog(folder) },
	Checked: func(folder objstore.Store) publish.Salvager { return publish.NewDeltaLog(folder).(publish.Salvager) },
	Vectors: func(ctx context.Context, folder objstore.Store, s *publish.Snapshot) (map[string]*roaring64.Bitmap, error) {
		vectors := make(map[string]*roaring64.Bitmap)
		for _, f := range s.Own.(*delta.State).Files {
			v := f.Vector
			if v == nil {
				continue
			}
			body, err := folder.Get(ctx, v.Key(), 1<<20)
			if err != nil {
				return nil, err
			}
			vectors[f.Path] = roaring64.New()
			if err := vectors[f.Path].UnmarshalBinary(body[v.Offset+8:][:v.Bytes-4]); err != nil {
				return nil, err
			}
		}
		return vectors, nil
	},
}

// TestEnginesReadWhatReadersRead compares DuckDB, Polars and delta-rs with the reader.
func TestEnginesReadWhatReadersRead(t *testing.T) { tabletest.Compare(t, deltaTables) }
func TestTheTableIsACompactedVersion(t *testing.T) {
	tier.Slow(t)
	tabletest.TheTableIsACompactedVersion(t, deltaTables)
}
func TestAPreviewNeverChangesTheTable(t *testing.T) {
	tabletest.APreviewNeverChangesTheTable(t, deltaTables)
}
func TestAPreviewIsDroppedIfTheColumnsChange(t *testing.T) {
	tabletest.APreviewIsDroppedIfTheColumnsChange(t, deltaTables)
}
func TestAPreviewIsReadOnlyOnce(t *testing.T) { tabletest.APreviewIsReadOnlyOnce(t, deltaTables) }
func TestOldFilesAreCollected(t *testing.T) {
	tier.Slow(t)
	tabletest.OldFilesAreCollected(t, deltaTables)
}
func TestATableOfAnotherTopicIsKept(t *testing.T) {
	tabletest.ATableOfAnotherTopicIsKept(t, deltaTables)
}
func TestASchemaThatIsSetChangesTheTable(t *testing.T) {
	tabletest.ASchemaThatIsSetChangesTheTable(t, deltaTables)
}
func TestOnlyItsOwnFilesAreDeleted(t *testing.T) {
	tabletest.OnlyItsOwnFilesAreDeleted(t, deltaTables)
}
func TestUpkeepMakesTheTableRight(t *testing.T) {
	tabletest.UpkeepMakesTheTableRight(t, deltaTables)
}
func TestAnErasedBoundIsInNoObject(t *testing.T) {
	tabletest.AnErasedBoundIsInNoObject(t, deltaTables)
}
func TestCopyOnWriteRewritesOnlyWhatChanged(t *testing.T) {
	tabletest.CopyOnWriteRewritesOnlyWhatChanged(t, deltaTables)
}
func TestBoundsThatAnErasureHasLeftArePurged(t *testing.T) {
	tabletest.BoundsThatAnErasureHasLeftArePurged(t, deltaTables)
}
func TestDamageIsFoundAndRepaired(t *testing.T) {
	tabletest.DamageIsFoundAndRepaired(t, deltaTables)
}
func TestATableWithoutItsLogIsWrittenAgain(t *testing.T) {
	tabletest.ATableWithoutItsLogIsWrittenAgain(t, deltaTables)
}
func TestABusyTableIsNotDamaged(t *testing.T) {
	tabletest.ABusyTableIsNotDamaged(t, deltaTables)
}
func TestAnotherHistoryIsRefusedOrRepaired(t *testing.T) {
	tabletest.AnotherHistoryIsRefusedOrRepaired(t, deltaTables)
}
func TestAnotherHistoryOfAnEarlierReleaseIsRefused(t *testing.T) {
	tabletest.AnotherHistoryOfAnEarlierReleaseIsRefused(t, deltaTables)
}
func TestAPurgeComparesNoClocks(t *testing.T) {
	tabletest.APurgeComparesNoClocks(t, deltaTables)
}
func TestAnOvertakenRunLeavesNoErasedKey(t *testing.T) {
	tier.Slow(t)
	tabletest.AnOvertakenRunLeavesNoErasedKey(t, deltaTables)
}

func TestAFirstSnapshotMakesNoTableUntilItIsComplete(t *testing.T) {
	tabletest.AFirstSnapshotMakesNoTableUntilItIsComplete(t, deltaTables)
}

func TestATableHasOnlyStatesOfItsSource(t *testing.T) {
	tabletest.ATableHasOnlyStatesOfItsSource(t, deltaTables)
}

func TestAVersionRecordsItsSourcePosition(t *testing.T) {
	tabletest.AVersionRecordsItsSourcePosition(t, deltaTables)
}

func TestRowsOfOtherWritersArePublishedUnlessARepairIsUnderWay(t *testing.T) {
	tabletest.RowsOfOtherWritersArePublishedUnlessARepairIsUnderWay(t, deltaTables)
}

func TestMinLagStopsAtAPoint(t *testing.T) {
	tabletest.MinLagStopsAtAPoint(t, deltaTables)
}

func TestReplacedTypesAreThoseOfTheNextVersion(t *testing.T) {
	tabletest.ReplacedTypesAreThoseOfTheNextVersion(t, deltaTables)
}

func TestReplacedTypesWaitForTheirRows(t *testing.T) {
	tabletest.ReplacedTypesWaitForTheirRows(t, deltaTables)
}

func TestATableFromBeforeTheSnapshotCanBePurged(t *testing.T) {
	tabletest.ATableFromBeforeTheSnapshotCanBePurged(t, deltaTables)
}

func TestADamagedTableIsRepairedAtAPoint(t *testing.T) {
	tabletest.ADamagedTableIsRepairedAtAPoint(t, deltaTables)
}

func TestTimesWithoutAZoneKeepNone(t *testing.T) {
	tabletest.TimesWithoutAZoneKeepNone(t, deltaTables)
}

func TestAColumnNamedLikeOneOfSparkEndsTheVectors(t *testing.T) {
	topic, table := testtopic.New(t, "segment_bytes=1KiB", "max_dead_share=1"), new(mem.Store)
	padding := strings.Repeat("x", 400)
	for step, messages := range [][]string{
		{`0:0 a={"s":"` + padding + `"}`, `0:1 b={"s":"` + padding + `"}`, `0:2 c={"s":"` + padding + `"}`},
		{`0:3 a={"s":""}`},
		{`0:4 b={"_metadata":1}`},
	} {
		topic.Add(messages...)
		_, err := compactor.Run(t.Context(), topic.Topic, compactor.Job{})
		topic.Must(err)
		result, err := publish.Run(t.Context(), topic.Topic, table, publish.Options{})
		topic.Must(err)
		s, err := publish.NewDeltaLog(table).Latest(t.Context())
		topic.Must(err)
		hasVectors := slices.ContainsFunc(s.Files, func(f *publish.File) bool { return f.Deleted > 0 })
		if hasVectors != (step == 1) || result.Rows != 3 {
			t.Errorf("step %d: %d rows, vectors: %t", step, result.Rows, hasVectors)
		}
	}
}
