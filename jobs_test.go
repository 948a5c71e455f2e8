package ledgerfold_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/readerlib/consume"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// shop is a store whose topic orders has messages of ann and bob, and a table.
type shop struct {
	*testing.T
	objects *mem.Store
	orders  *ledgerfold.Topic
}

var ann = [][]byte{[]byte("ann")}

func newShop(t *testing.T) *shop {
	s := &shop{T: t, objects: &mem.Store{Now: time.Now}}
	s.orders = s.topic(s.objects, "orders")
	s.put("ann", "ann@example")
	s.put("bob", "kept")
	return s
}

func (s *shop) ok(_ any, err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *shop) topic(objects objstore.Store, name string) *ledgerfold.Topic {
	env := manifest.Env{Pause: func(context.Context, int) error { return errors.New("no other try") }}
	t, err := ledgerfold.New(objects, env).OpenOrCreate(s.Context(), name, "compression=none", "publish=true", "retention=0s")
	s.ok(t, err)
	return t
}

func (s *shop) put(key, value string) {
	s.ok(nil, s.orders.Append(s.Context(), ledgerfold.Message{Key: []byte(key), Value: []byte(value)}))
	s.ok(s.orders.Compact(s.Context()))
}

// letter writes a dead letter of ann to a topic that has a table, and that neither its name nor a record
// leads to.
func (s *shop) letter(of *ledgerfold.Topic, value string) {
	dead := s.topic(s.objects, "dead")
	w := consume.LetterWriter{Topic: of.Manifest().Name(), TopicID: of.Manifest().ID(), Append: func(ctx context.Context, list []segments.Message) error {
		return dead.Append(ctx, list...)
	}}
	s.ok(nil, w.Write(s.Context(), []consume.Letter{{Message: segments.Message{Position: segments.At(0, 0), Key: ann[0], Value: []byte(value)}}}))
	s.ok(dead.Compact(s.Context()))
}

// with lists the objects below a prefix that have a text.
func (s *shop) with(prefix, text string) (keys []string) {
	for e, err := range s.objects.List(s.Context(), prefix, "") {
		s.ok(e, err)
		body, err := s.objects.Get(s.Context(), e.Key, e.Bytes)
		if strings.HasSuffix(e.Key, ".parquet") {
			rows, openErr := parquet.NewRows(bytes.NewReader(body), e.Bytes)
			s.ok(rows, openErr)
			body, err = io.ReadAll(rows)
		}
		if s.ok(body, err); bytes.Contains(body, []byte(text)) {
			keys = append(keys, e.Key)
		}
	}
	return keys
}

func TestCompactPublishesIfTheTopicWantsATable(t *testing.T) {
	if s := newShop(t); s.with("tables/orders/d/", "kept") == nil {
		t.Error("there is no table")
	}
}

func TestADryRunOfGCListsWhatGCDeletes(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	s.ok(nil, s.orders.Manifest().Pin(ctx, 1, "crashed"))
	s.put("ann", "later")
	s.ok(s.orders.Trim(ctx))
	list := func(o ledgerfold.GCOptions) (keys []string) {
		o.Each = func(g manifest.Garbage) error {
			keys = append(keys, g.Key)
			return nil
		}
		s.ok(s.orders.GC(ctx, o))
		return keys
	}
	before, now := s.with("", ""), new(ledgerfold.Ages)
	byDefault, planned := list(ledgerfold.GCOptions{}), list(ledgerfold.GCOptions{Ages: now, DryRun: true})
	if byDefault != nil || !slices.Equal(before, s.with("", "")) {
		t.Fatal("objects were deleted")
	}
	if deleted := list(ledgerfold.GCOptions{Ages: now}); !slices.Equal(planned, deleted) || s.with(string(s.orders.Manifest().ID()), "ann@example") != nil {
		t.Errorf("planned %q, deleted %q", planned, deleted)
	}
}

func TestARestoreIsNewUntilItIsCompacted(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	if _, err := s.orders.Restore(ctx, ledgerfold.RestoreOptions{}); err == nil {
		t.Error("no state is chosen, and there is no error")
	}
	s.ok(s.orders.Restore(ctx, ledgerfold.RestoreOptions{Version: readerlib.Numbered(1)}))
	_, getErr := s.orders.Get(ctx, []byte("bob"))
	if h, err := s.orders.Health(ctx); h.State != "new" || !errors.Is(getErr, ledgerfold.ErrKeyNotFound) {
		t.Errorf("health %v, %v; bob: %v", h, err, getErr)
	}
}

// Whichever request fails, neither Erase nor Verify says that the key is gone while an object has it, and the
// next call finishes the work.
func TestAnErasureThatFailsDoesNotLie(t *testing.T) {
	tier.Slow(t)
	first, ctx := newShop(t), t.Context()
	first.letter(first.orders, "ann@example")
	first.letter(first.topic(first.objects, "clients"), "of another topic")
	step := tier.Rounds(t, 87, 29, 1)
	for n, isHit := int64(0), true; isHit; n += int64(step) {
		for _, f := range []fault.Fault{fault.Before, fault.After} {
			s := &shop{T: t, objects: &mem.Store{Now: time.Now}}
			for e := range first.objects.List(ctx, "", "") {
				body, err := first.objects.Get(ctx, e.Key, e.Bytes)
				s.ok(nil, errors.Join(err, s.objects.Put(ctx, e.Key, bytes.NewReader(body))))
			}
			const toOpen = 2
			faulty := fault.New(s.objects, fault.At(toOpen+n, f))
			_, err := s.topic(faulty, "orders").Erase(ctx, ann, ledgerfold.EraseOptions{})
			isHit, s.orders = faulty.Calls() > toOpen+n, s.topic(s.objects, "orders")
			v, verifyErr := s.orders.Verify(ctx, ledgerfold.VerifyOptions{})
			if left := s.with("", "ann@example"); left != nil && (err == nil || v.Erased != nil && verifyErr == nil) || !isHit && err != nil {
				t.Fatalf("request %d: erase: %v, verify: %v; left in %q", n, err, verifyErr, left)
			}
			r, err := erase.Keys(ctx, s.orders.Manifest(), ann, erase.Settings{MinJob: s.orders.Manifest().NewJobID(nil)})
			if left := s.with("", "ann@example"); r.State != erase.Erased || left != nil || s.with("", "of another topic") == nil {
				t.Fatalf("request %d, again: %s, %+v, %v; left in %q", n, r.State, r.Held, err, left)
			}
			for _, name := range []string{"orders", "dead"} {
				s.ok(s.topic(s.objects, name).Verify(ctx, ledgerfold.VerifyOptions{}))
			}
		}
	}
}

func TestAnErasureWaitsForATableThatItCannotRead(t *testing.T) {
	for _, place := range []manifest.Place{{}, {Kind: manifest.PlaceIceberg, Address: "s3://lake/t", Catalog: "--catalog URL"}} {
		s, ctx, elsewhere := newShop(t), t.Context(), new(mem.Store)
		s.ok(publish.Run(ctx, s.orders.Manifest(), elsewhere, publish.Options{Place: place}))
		s.ok(s.orders.Erase(ctx, [][]byte{[]byte("nobody")}, ledgerfold.EraseOptions{}))
		r, err := erase.Keys(ctx, s.orders.Manifest(), ann, erase.Settings{})
		if r.State != erase.Waiting || len(r.Held) != 1 || !strings.Contains(r.Held[0].Command, "publish orders --purge "+place.Catalog) {
			t.Fatalf("%+v, %v", r, err)
		}
		if _, err := s.orders.Verify(ctx, ledgerfold.VerifyOptions{}); !errors.Is(err, ledgerfold.ErrHeld) {
			t.Errorf("verify: %v", err)
		}
		s.ok(publish.Run(ctx, s.orders.Manifest(), elsewhere, publish.Options{Place: place, Purge: true}))
		s.ok(s.orders.Verify(ctx, ledgerfold.VerifyOptions{}))
		s.ok(s.orders.Erase(ctx, ann, ledgerfold.EraseOptions{}))
	}
}

func TestAnErasureFindsAKeyThatWasNeverCommitted(t *testing.T) {
	s, ctx := newShop(t), t.Context()
	killed := fault.New(s.objects, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Delete || op.Verb == fault.Put && strings.Contains(op.Key, "/m/") {
			return fault.Before
		}
		return fault.None
	})
	cy := [][]byte{[]byte("cy")}
	if s.topic(killed, "orders").Append(ctx, ledgerfold.Message{Key: cy[0], Value: []byte("lost")}) == nil {
		t.Fatal("the message was committed")
	}
	if r, err := s.orders.Erase(ctx, cy, ledgerfold.EraseOptions{}); !errors.Is(err, ledgerfold.ErrHeld) || r.Held[0].By != "job" {
		t.Errorf("%+v, %v", r, err)
	}
}
