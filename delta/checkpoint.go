package delta

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/snappy"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// writeCheckpoint writes the checkpoint of s. Of the removed files, it has those that are kept.
func (t *Table) writeCheckpoint(ctx context.Context, s *State, kept []*removed) error {
	actions := []action{{Protocol: s.protocol}, {Metadata: s.metadata}}
	for _, txn := range s.txns {
		actions = append(actions, action{Txn: txn})
	}
	for _, r := range kept {
		actions = append(actions, action{Remove: r})
	}
	for _, f := range s.Files {
		actions = append(actions, action{Add: f})
	}
	var body bytes.Buffer
	// With the default encoding of parquet-go, Spark 3.5.6 can't open the table (SPARK-52240).
	w := parquet.NewGenericWriter[action](&body, parquet.Compression(&snappy.Codec{}),
		parquet.DataPageVersion(1), parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.Plain))
	if _, err := w.Write(actions); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	if err := t.Objects.Put(ctx, checkpointKey(s.Version), bytes.NewReader(body.Bytes())); err != nil && !errors.Is(err, objstore.ErrExists) {
		return err
	}
	// The format wants one object to be replaced, which stores of this package can't do. Without
	// it, or with an older one, readers list more of the log.
	if err := t.Objects.Delete(ctx, lastKey); err != nil && !errors.Is(err, objstore.ErrDenied) {
		return err
	}
	last, err := json.Marshal(map[string]int64{"version": s.Version, "size": int64(len(actions))})
	if err != nil {
		return err
	}
	if err := t.Objects.Put(ctx, lastKey, bytes.NewReader(last)); err != nil && !errors.Is(err, objstore.ErrExists) {
		return err
	}
	s.checkpoint = s.Version
	return nil
}

// decodeCheckpoint returns the actions of a checkpoint. If that is a whole Parquet file of another engine
// that cannot be read here, the error is ErrUnsupported: it need not be damaged.
func decodeCheckpoint(body []byte) (actions []action, err error) {
	file, err := parquet.OpenFile(bytes.NewReader(body), int64(len(body)), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, err
	}
	actions, err = readActions(file)
	if err != nil && !strings.Contains(file.Metadata().CreatedBy, "parquet-go") {
		err = fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	if err != nil {
		return nil, err
	}
	return actions, nil
}

// readActions is parquet.Read for a file that is already open.
func readActions(file *parquet.File) ([]action, error) {
	reader := parquet.NewGenericReader[action](file)
	defer reader.Close()
	actions := make([]action, file.NumRows())
	n, err := reader.Read(actions)
	if err == io.EOF {
		err = nil
	}
	return actions[:n], err
}
