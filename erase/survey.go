package erase

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"
	"golang.org/x/sync/errgroup"

	topicnames "github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib/consume"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Survey knows which topics of a store have dead letters or rejects, and of which topics. Not every writer
// records that, so it reads the first and the last message of each topic, and all of those topics where one
// of the two is a dead letter or a reject. It does so once, at its first use.
//
// The zero value is ready to use. It is for one store, and not safe for concurrent use.
type Survey struct {
	names   []string
	origins []map[string]manifest.PlaceKind // for each of names
	tables  []*manifest.Database            // likewise; nil unless the topic is a database table

	// Unread has the topics that could not be read, because they are damaged, denied or of another format.
	Unread []string
}

// side is a topic that may have dead letters or rejects of another one.
type side struct {
	manifest.Place
	isGuess bool // by its name only: orders-eu-mail-DLQ may be of orders or of orders-eu
}

// sidesOf returns the side topics of t. A topic of rejects is its own, because most rejects have no key
// by which its indexes could find them.
func (s *Survey) sidesOf(ctx context.Context, t *manifest.Topic, recorded []manifest.Place) (sides []side, err error) {
	if err := s.read(ctx, t); err != nil {
		return nil, err
	}
	add := func(kind manifest.PlaceKind, name string, isGuess bool) {
		if !slices.ContainsFunc(sides, func(other side) bool { return other.Address == name }) {
			sides = append(sides, side{manifest.Place{Kind: kind, Address: name}, isGuess})
		}
	}
	for _, p := range recorded {
		if p.Kind == manifest.PlaceRejects || p.Kind == manifest.PlaceLetters {
			add(p.Kind, p.Address, false)
		}
	}
	for i, name := range s.names {
		switch kind := s.origins[i][t.Name()]; {
		case kind != "":
			add(kind, name, false)
		case name == t.Name() && slices.Contains(slices.Collect(maps.Values(s.origins[i])), manifest.PlaceRejects):
			add(manifest.PlaceRejects, name, true)
		case strings.HasPrefix(name, t.Name()+"-") && strings.HasSuffix(name, consume.LetterSuffix):
			add(manifest.PlaceLetters, name, len(s.origins[i]) > 0)
		}
	}
	return sides, nil
}

func (s *Survey) read(ctx context.Context, t *manifest.Topic) error {
	if s.names != nil {
		return nil
	}
	var names []string
	for name, err := range manifest.Names(ctx, t.Objects()) {
		if err != nil {
			return err
		}
		names = append(names, name)
	}
	origins, errs := make([]map[string]manifest.PlaceKind, len(names)), make([]error, len(names))
	tables := make([]*manifest.Database, len(names))
	var g errgroup.Group
	g.SetLimit(maxScans)
	for i, name := range names {
		g.Go(func() error {
			sibling, m, err := latestOf(ctx, t, name)
			if err == nil {
				tables[i] = m.Database()
				origins[i], err = originsIn(ctx, sibling, m)
			}
			errs[i] = err
			return nil
		})
	}
	_ = g.Wait()
	lasting := []error{segments.ErrCorrupt, manifest.ErrMissing, manifest.ErrDamaged, manifest.ErrUnsupported, manifest.ErrUpgrade,
		objstore.ErrNotFound, objstore.ErrRange, objstore.ErrDenied}
	var unread []string
	for i, err := range errs {
		switch {
		case err == nil || errors.Is(err, manifest.ErrTopicNotFound):
		case slices.ContainsFunc(lasting, func(target error) bool { return errors.Is(err, target) }):
			unread = append(unread, names[i])
		default:
			return fmt.Errorf("look for dead letters and rejects: %w", err)
		}
	}
	s.names, s.origins, s.tables, s.Unread = names, origins, tables, unread
	return nil
}

// TopicsOfSameTable returns the other topics of a topic's database table: those that it had before it was renamed, and the ones
// that follow it now or may have followed it. The first use of a survey reads the latest version of each topic of the store.
func (s *Survey) TopicsOfSameTable(ctx context.Context, t *manifest.Topic) (former, present []string, _ error) {
	if err := s.read(ctx, t); err != nil {
		return nil, nil, err
	}
	i := slices.Index(s.names, t.Name())
	if i < 0 || s.tables[i] == nil {
		return nil, nil, nil
	}
	own := s.tables[i]
	for j, other := range s.tables {
		isOfSameTable := j != i && own.IsOfSameTable(other) && other.Slot == own.Slot
		switch {
		case own.MayBeRenamedTo(other), other.MayBeRenamedTo(own):
			present = append(present, s.names[j])
		case !isOfSameTable:
		case wasRenamed(other):
			former = append(former, s.names[j])
		case wasRenamed(own):
			present = append(present, s.names[j])
		}
	}
	return former, present, nil
}

func wasRenamed(cursor *manifest.Database) bool {
	return slices.ContainsFunc(cursor.Notes, topicnames.IsRenameNote)
}

func latestOf(ctx context.Context, sibling *manifest.Topic, name string) (*manifest.Topic, *manifest.Manifest, error) {
	t, err := sibling.Sibling(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	m, err := t.Latest(ctx)
	return t, m, err
}

// originsIn returns the topics of which a version of a topic has dead letters or rejects.
func originsIn(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (map[string]manifest.PlaceKind, error) {
	files, err := filesOf(ctx, m, manifest.All)
	if err != nil || len(files) == 0 {
		return nil, err
	}
	origins := make(map[string]manifest.PlaceKind)
	add := func(_ uint32, m *segments.Message) error {
		for _, o := range originsOf(m) {
			origins[o.topic] = o.kind
		}
		return nil
	}
	byPosition := func(a, b *hit) int { return a.segment().Range.Through.Compare(b.segment().Range.Through) }
	first, last := slices.MinFunc(files, byPosition).segment(), slices.MaxFunc(files, byPosition).segment()
	err = errors.Join(eachRow(ctx, t, first, roaring.BitmapOf(0), add), eachRow(ctx, t, last, roaring.BitmapOf(uint32(last.Info.Counts.Rows()-1)), add))
	for _, h := range files {
		if len(origins) > 0 && err == nil {
			err = eachRow(ctx, t, h.segment(), allRows(h.segment()), add)
		}
	}
	return origins, err
}
