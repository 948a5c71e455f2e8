package scan

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Split is a part of a scan, as text that is safe in command lines, URLs and JSON. It has the version, the view, the columns and a
// range of positions, but neither the address of the store nor credentials.
type Split string

const splitFormat = 1

// splitBody is the JSON in a Split. It names positions and no objects, so it means the same rows if its version has to be replayed.
type splitBody struct {
	Format  int              `json:"format"`
	Topic   manifest.TopicID `json:"topic"`
	Name    string           `json:"name"`
	Version manifest.Version `json:"version"`
	View    readerlib.View   `json:"view"`
	Bounds  readerlib.Bounds `json:"bounds"`
	Table   string           `json:"table"`
	Choices []columns.Choice `json:"choices"`
	Start   Position         `json:"start"` // of the whole scan
}

// Splits divides the scan into at most n parts of about the same size, in order of position. There is at least one. Together they have
// each row exactly once, and all have the same schema. Topic.ScanSplit reads one, in any process.
//
// Splits pins the version, so that gc keeps it until Close is called, or for seven days by default. See Unpinned. A version
// that gc has already deleted cannot be pinned; each split replays it.
func (s *Scan) Splits(ctx context.Context, n int) ([]Split, error) {
	splits, err := s.divide(ctx, n)
	if err == nil {
		err = s.hold(ctx)
	}
	if err != nil {
		return nil, s.failed(err)
	}
	return splits, nil
}

func (s *Scan) divide(ctx context.Context, n int) (splits []Split, _ error) {
	if n < 1 {
		return nil, fmt.Errorf("%d splits were asked for, want at least 1", n)
	}
	if err := s.resolve(ctx); err != nil {
		return nil, err
	}
	parts, err := s.reader.Divide(ctx, s.bounds, n)
	if err != nil {
		return nil, err
	}
	for _, part := range parts {
		body, err := json.Marshal(splitBody{splitFormat, s.topic.ID(), s.topic.Name(), s.Version(), s.view, part, s.table.Encode(), s.choices, s.start})
		if err != nil {
			return nil, err
		}
		splits = append(splits, Split(base64.RawURLEncoding.EncodeToString(body)))
	}
	return splits, nil
}

func (s *Scan) hold(ctx context.Context) error {
	if s.isUnpinned || s.pin != "" || s.reader.IsReplayed() {
		return nil
	}
	id := string(s.topic.NewCommitID())
	err := s.topic.Pin(ctx, s.Version(), id)
	switch {
	case errors.Is(err, manifest.ErrVersionNotFound): // it has expired, so the splits replay it
		return nil
	case err != nil:
		return fmt.Errorf("pin the version of the splits (scan.Unpinned needs no permission to write): %w", err)
	}
	s.pin = id
	return nil
}

// Close removes the pin that Splits has made. Call it when all splits have been read: until then, the pin keeps erased and replaced
// data in the store. Other scans need no Close.
func (s *Scan) Close(ctx context.Context) error {
	if s.pin == "" {
		return nil
	}
	if err := s.topic.Unpin(ctx, s.Version(), s.pin); err != nil {
		return err
	}
	s.pin = ""
	return nil
}

// ScanSplit prepares the scan of a split of this topic. It writes nothing to the store.
func (t *Topic) ScanSplit(ctx context.Context, split Split) (*Scan, error) {
	s := &Scan{topic: t.topic}
	if err := s.openSplit(ctx, split); err != nil {
		return nil, s.failed(err)
	}
	return s, nil
}

func (s *Scan) openSplit(ctx context.Context, split Split) error {
	body, table, err := split.parse()
	if err != nil {
		return fmt.Errorf("%.40q is not a split: %w", split, err)
	}
	if body.Topic != s.topic.ID() {
		return fmt.Errorf("the split belongs to topic %q with the id %s, and this topic has the id %s", body.Name, body.Topic, s.topic.ID())
	}
	if err := s.open(ctx, body.View, readerlib.Recalled(body.Version)); err != nil {
		return err
	}
	s.bounds, s.table, s.choices = body.Bounds, s.table.WithColumnsOf(&table), body.Choices
	s.start = body.Start
	return s.finishBounds(ctx)
}

func (split Split) parse() (body splitBody, table columns.Schema, err error) {
	body.Start = segments.None // earlier releases have not written it
	text, err := base64.RawURLEncoding.DecodeString(string(split))
	if err == nil {
		err = json.Unmarshal(text, &body)
	}
	switch {
	case err != nil:
	case body.Format != splitFormat:
		err = fmt.Errorf("it has format %d, and this program reads format %d", body.Format, splitFormat)
	case len(body.Choices) == 0 || slices.ContainsFunc(body.Choices, func(c columns.Choice) bool { return !isChoosable(c.Type) }):
		err = errors.New("its columns are not valid")
	default:
		table, err = columns.Decode(body.Table)
	}
	return body, table, err
}
