package iceberg

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/iceberg-go"

	"github.com/ledgerfold/ledgerfold/cmd/internal/compact"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs/icebergmeta"
	"github.com/ledgerfold/ledgerfold/internal/test/tabletest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

var icebergTables = tabletest.Format{
	Name: "iceberg", Folder: "iceberg", Catalog: compact.Catalog,
	Log: func(folder objstore.Store, address string) publish.Log {
		return &Log{Objects: folder, Location: address, Catalog: &Folder{Objects: folder, Location: address}}
	},
	Checked: func(folder objstore.Store) publish.Salvager { return &icebergmeta.Reader{Objects: folder} },
	Bounds: func(key string, body []byte) (all []byte) {
		entries, _ := iceberg.ReadManifest(iceberg.NewManifestFile(3, key, 0, 0, 0).Build(), bytes.NewReader(body), false) // or it is no manifest
		for _, e := range entries {
			for _, bounds := range []map[int][]byte{e.DataFile().LowerBoundValues(), e.DataFile().UpperBoundValues()} {
				all = fmt.Appendf(all, "%q", slices.Collect(maps.Values(bounds)))
			}
		}
		return all
	},
	Vectors: func(ctx context.Context, folder objstore.Store, s *publish.Snapshot) (map[string]*roaring64.Bitmap, error) {
		vectors := make(map[string]*roaring64.Bitmap)
		l := &Log{Location: tabletest.Address}
		for _, e := range s.Own.(*state).vectors {
			v := e.DataFile()
			body, err := folder.Get(ctx, l.key(v.FilePath()), 1<<20)
			if err != nil {
				return nil, err
			}
			rows := roaring64.New()
			vectors[l.key(referenced(e))] = rows
			if err := rows.UnmarshalBinary(body[*v.ContentOffset()+8:][:*v.ContentSizeInBytes()-12]); err != nil {
				return nil, err
			}
		}
		return vectors, nil
	},
}

// TestEnginesReadWhatReadersRead compares DuckDB and pyiceberg with the reader. They find the table
// by its address, and in the catalog of compact serve.
func TestEnginesReadWhatReadersRead(t *testing.T) { tabletest.Compare(t, icebergTables) }
func TestTheTableIsACompactedVersion(t *testing.T) {
	tier.Slow(t)
	tabletest.TheTableIsACompactedVersion(t, icebergTables)
}
func TestOldFilesAreCollected(t *testing.T) {
	tier.Slow(t)
	tabletest.OldFilesAreCollected(t, icebergTables)
}
func TestATableOfAnotherTopicIsKept(t *testing.T) {
	tabletest.ATableOfAnotherTopicIsKept(t, icebergTables)
}
func TestAnEventTableHasARowForEachMessage(t *testing.T) {
	tabletest.AnEventTableHasARowForEachMessage(t, icebergTables)
}
func TestASchemaThatIsSetChangesTheTable(t *testing.T) {
	tabletest.ASchemaThatIsSetChangesTheTable(t, icebergTables)
}
func TestOnlyItsOwnFilesAreDeleted(t *testing.T) {
	tabletest.OnlyItsOwnFilesAreDeleted(t, icebergTables)
}
func TestUpkeepMakesTheTableRight(t *testing.T) {
	tabletest.UpkeepMakesTheTableRight(t, icebergTables)
}
func TestAnErasedBoundIsInNoObject(t *testing.T) {
	tabletest.AnErasedBoundIsInNoObject(t, icebergTables)
}
func TestCopyOnWriteRewritesOnlyWhatChanged(t *testing.T) {
	tabletest.CopyOnWriteRewritesOnlyWhatChanged(t, icebergTables)
}
func TestDamageIsFoundAndRepaired(t *testing.T) {
	tier.Slow(t)
	tabletest.DamageIsFoundAndRepaired(t, icebergTables)
}
func TestATableWithoutItsLogIsWrittenAgain(t *testing.T) {
	tabletest.ATableWithoutItsLogIsWrittenAgain(t, icebergTables)
}
func TestABusyTableIsNotDamaged(t *testing.T) {
	tabletest.ABusyTableIsNotDamaged(t, icebergTables)
}
func TestAnotherHistoryIsRefusedOrRepaired(t *testing.T) {
	tabletest.AnotherHistoryIsRefusedOrRepaired(t, icebergTables)
}
func TestAnotherHistoryOfAnEarlierReleaseIsRefused(t *testing.T) {
	tabletest.AnotherHistoryOfAnEarlierReleaseIsRefused(t, icebergTables)
}
func TestAPurgeComparesNoClocks(t *testing.T) {
	tabletest.APurgeComparesNoClocks(t, icebergTables)
}
func TestAnOvertakenRunLeavesNoErasedKey(t *testing.T) {
	tier.Slow(t)
	tabletest.AnOvertakenRunLeavesNoErasedKey(t, icebergTables)
}

func TestAFirstSnapshotMakesNoTableUntilItIsComplete(t *testing.T) {
	tabletest.AFirstSnapshotMakesNoTableUntilItIsComplete(t, icebergTables)
}

func TestATableHasOnlyStatesOfItsSource(t *testing.T) {
	tier.Slow(t)
	tabletest.ATableHasOnlyStatesOfItsSource(t, icebergTables)
}

func TestAVersionRecordsItsSourcePosition(t *testing.T) {
	tabletest.AVersionRecordsItsSourcePosition(t, icebergTables)
}

func TestRowsOfOtherWritersArePublishedUnlessARepairIsUnderWay(t *testing.T) {
	tabletest.RowsOfOtherWritersArePublishedUnlessARepairIsUnderWay(t, icebergTables)
}

func TestMinLagStopsAtAPoint(t *testing.T) {
	tabletest.MinLagStopsAtAPoint(t, icebergTables)
}

func TestReplacedTypesAreThoseOfTheNextVersion(t *testing.T) {
	tabletest.ReplacedTypesAreThoseOfTheNextVersion(t, icebergTables)
}

func TestReplacedTypesWaitForTheirRows(t *testing.T) {
	tabletest.ReplacedTypesWaitForTheirRows(t, icebergTables)
}

func TestATableFromBeforeTheSnapshotCanBePurged(t *testing.T) {
	tabletest.ATableFromBeforeTheSnapshotCanBePurged(t, icebergTables)
}

func TestADamagedTableIsRepairedAtAPoint(t *testing.T) {
	tabletest.ADamagedTableIsRepairedAtAPoint(t, icebergTables)
}

func TestTimesWithoutAZoneKeepNone(t *testing.T) {
	tabletest.TimesWithoutAZoneKeepNone(t, icebergTables)
}
