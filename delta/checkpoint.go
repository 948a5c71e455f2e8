package delta

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/snappy"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// writeCheckpoint writes the checkpoint of s.
func (t *Table) writeCheckpoint(ctx context.Context, s *State) error {
	body, rows, err := s.encodeCheckpoint()
	if err != nil && s.stored != nil { // a damaged row group cannot be copied
		body, rows, err = s.withAllRemoves().encodeCheckpoint()
	}
	if err != nil {
		return err
	}
	if err := t.Objects.Put(ctx, checkpointKey(s.Version), bytes.NewReader(body)); err != nil && !errors.Is(err, objstore.ErrExists) {
		return err
	}
	// The format wants one object to be replaced, which stores of this package can't do. Without
	// it, or with an older one, readers list more of the log.
	if err := t.Objects.Delete(ctx, lastKey); err != nil && !errors.Is(err, objstore.ErrDenied) {
		return err
	}
	last, err := json.Marshal(map[string]int64{"version": s.Version, "size": rows})
	if err != nil {
		return err
	}
	if err := t.Objects.Put(ctx, lastKey, bytes.NewReader(last)); err != nil && !errors.Is(err, objstore.ErrExists) {
		return err
	}
	s.checkpoint, s.checkpointed = s.Version, s.changed()
	return nil
}

// encodeCheckpoint returns the checkpoint of s, and how many actions it has. See removes.go for its row groups.
func (s *State) encodeCheckpoint() (_ []byte, rows int64, err error) {
	live := []action{{Protocol: s.protocol}, {Metadata: s.metadata}}
	for _, txn := range s.txns {
		live = append(live, action{Txn: txn})
	}
	for _, f := range s.Files {
		live = append(live, action{Add: f})
	}
	newest, oldest := maps.Clone(s.removed), int64(math.MaxInt64)
	var copied []parquet.RowGroup
	if s.stored != nil {
		if copied, err = groupsOf(s.stored); err != nil {
			return nil, 0, err
		}
		for last := len(copied) - 1; last >= 0 && copied[last].NumRows() < int64(max(openGroupRows, len(newest))); last-- {
			addRemoves(s, newest, copied[last:])
			copied = copied[:last]
		}
		oldest = s.stored.oldest
	}
	var removes []action
	for _, r := range s.neededRemoves(slices.Collect(maps.Values(newest))) {
		removes, oldest = append(removes, action{Remove: r}), min(oldest, r.Time)
	}

	var body bytes.Buffer
	// With the default encoding of parquet-go, Spark 3.5.6 can't open the table (SPARK-52240).
	w := parquet.NewGenericWriter[action](&body, parquet.Compression(&snappy.Codec{}),
		parquet.DataPageVersion(1), parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.Plain))
	if len(copied)+len(removes) > 0 {
		w.SetKeyValueMetadata(metaOldestRemove, strconv.FormatInt(oldest, 10))
	}
	_, err = w.Write(live)
	err = cmp.Or(err, w.Flush())
	rows = int64(len(live) + len(removes))
	for _, group := range copied {
		n, copyErr := w.WriteRowGroup(group)
		rows, err = rows+n, cmp.Or(err, copyErr)
	}
	_, removesErr := w.Write(removes)
	err = cmp.Or(err, removesErr, w.Close())
	return body.Bytes(), rows, err
}

// decodeCheckpoint returns the actions of a checkpoint. If that is a whole Parquet file of another engine
// that cannot be read here, the error is ErrUnsupported: it need not be damaged.
func decodeCheckpoint(body []byte) ([]action, error) {
	actions, _, err := decodeCheckpointPartly(body, true)
	return actions, err
}

// decodeCheckpointPartly is decodeCheckpoint. Unless isWhole is set, it returns the remove actions as they are stored if it can.
func decodeCheckpointPartly(body []byte, isWhole bool) (actions []action, stored *storedRemoves, err error) {
	file, err := parquet.OpenFile(bytes.NewReader(body), int64(len(body)), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, nil, err
	}
	groups := file.RowGroups()
	text, _ := file.Lookup(metaOldestRemove)
	if oldest, err := strconv.ParseInt(text, 10, 64); err == nil && len(groups) > 1 && !isWhole {
		groups, stored = groups[:1], &storedRemoves{body, oldest}
	}
	for _, group := range groups {
		some, err := readActions(group)
		if err != nil && !strings.Contains(file.Metadata().CreatedBy, "parquet-go") {
			err = fmt.Errorf("%w: %w", ErrUnsupported, err)
		}
		if err != nil {
			return nil, nil, err
		}
		actions = append(actions, some...)
	}
	return actions, stored, nil
}

func readActions(group parquet.RowGroup) ([]action, error) {
	reader := parquet.NewGenericRowGroupReader[action](group)
	defer reader.Close()
	actions := make([]action, group.NumRows())
	n, err := reader.Read(actions)
	if err == io.EOF {
		err = nil
	}
	return actions[:n], err
}
