package checked

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/doctor"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// careless is a store that ignores If-None-Match.
type careless struct{ objstore.Store }

func (c careless) Put(ctx context.Context, key string, body objstore.Body) error {
	if err := c.Store.Delete(ctx, key); err != nil {
		return err
	}
	return c.Store.Put(ctx, key, body)
}

// tested is store with the test of Open.
func tested(store objstore.Store) objstore.Store {
	return &testedStore{store, func(ctx context.Context, results objstore.Store) error {
		connect := func(context.Context) ([]objstore.Store, error) { return []objstore.Store{store}, nil }
		return doctor.Examination{}.Admit(ctx, results, connect)
	}}
}

func createIn(t *testing.T, store objstore.Store, name string) error {
	t.Helper()
	_, err := manifest.Create(t.Context(), store, manifest.NewTopic{Name: name}, manifest.Env{})
	return err
}

func TestNoTopicIsBegunInAStoreThatIsUnfit(t *testing.T) {
	store := careless{new(mem.Store)}
	if err := createIn(t, tested(store), "orders"); !errors.Is(err, doctor.ErrUnfit) {
		t.Errorf("got %v, want %v", err, doctor.ErrUnfit)
	}
	for e := range store.List(t.Context(), "", "") {
		t.Errorf("%s is left", e.Key)
	}
}

func TestNoTableIsBegunInABucketThatIsUnfit(t *testing.T) {
	for _, key := range []string{"_delta_log/00000000000000000000.json", "metadata/v1.metadata.json"} {
		for store, want := range map[objstore.Store]error{careless{new(mem.Store)}: doctor.ErrUnfit, new(mem.Store): nil} {
			if err := tested(store).Put(t.Context(), key, strings.NewReader("{}")); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", key, err, want)
			}
			for e := range store.List(t.Context(), "", "") {
				if e.Key != key || want != nil {
					t.Errorf("%s is left", e.Key)
				}
			}
		}
	}
}

// The first topic of a store costs ten requests more, each later one a request, and all
// else nothing.
func TestOnlyCreatingATopicIsTested(t *testing.T) {
	counted := count.New(new(mem.Store))
	cost := func(do func(objstore.Store) error) int64 {
		before := counted.Snapshot()
		if err := do(tested(counted)); err != nil {
			t.Error(err)
		}
		return counted.Snapshot().Sub(before).Requests()
	}
	create := func(name string) func(objstore.Store) error {
		return func(store objstore.Store) error { return createIn(t, store, name) }
	}
	first, second := cost(create("a")), cost(create("b"))
	if first != second+9 {
		t.Errorf("the first topic costs %d requests and the second %d, want 9 less", first, second)
	}
	if got := cost(func(store objstore.Store) error {
		return store.Put(t.Context(), "x/m/1", strings.NewReader(""))
	}); got != 1 {
		t.Errorf("another object costs %d requests, want its own", got)
	}
}

func TestBucketsAreTestedAndFoldersAreNot(t *testing.T) {
	folder, err := Open(t.Context(), t.TempDir(), os.Getenv)
	if _, isTested := folder.(*testedStore); err != nil || isTested {
		t.Errorf("a folder is a %T, %v", folder, err)
	}
	server := peers.S3(t)
	for _, address := range []string{server.PrefixURL("a"), server.MinioURL() + "/b"} {
		store, err := Open(t.Context(), address, server.Getenv)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"orders", "clients"} {
			if err := createIn(t, store, name); err != nil {
				t.Error(err)
			}
		}
		var left []string
		for e, err := range store.List(t.Context(), "doctor/", "") {
			if err != nil {
				t.Fatal(err)
			}
			left = append(left, e.Key)
		}
		if len(left) != 1 || !strings.HasSuffix(left[0], "-pass") {
			t.Errorf("below doctor/ there are %q, want one verdict", left)
		}
	}
}
