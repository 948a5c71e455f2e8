// Package checked opens stores for programs: requests are repeated, and a bucket is tested before it gets
// its first topic or table.
package checked

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/doctor"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/objstore/open"
	"github.com/ledgerfold/ledgerfold/objstore/retry"
)

// Open opens the store at a URL, as package open does. getenv looks up the variables with
// credentials and settings. Requests are repeated for about ten seconds, or for as long as they are throttled. A
// bucket is tested before its first topic is created, which takes ten requests: a topic
// would lose messages in a store that ignores the conditions of commits. The same holds for the first commit of a table at the URL.
func Open(ctx context.Context, url string, getenv func(string) string) (objstore.Store, error) {
	store, err := open.Open(ctx, url, getenv)
	if err != nil {
		return nil, err
	}
	objects := retry.New(store, nil)
	if _, isFolder := store.(*file.Store); isFolder {
		return objects, nil
	}
	return &testedStore{objects, func(ctx context.Context, results objstore.Store) error {
		connect := func(ctx context.Context) ([]objstore.Store, error) { return Connect(ctx, url, getenv) }
		return doctor.Examination{Now: time.Now(), Writer: "ledgerfold"}.Admit(ctx, results, connect)
	}}, nil
}

// Connect opens a store four times, for package doctor. Each has its own
// connections: a service may order the requests of a single one.
func Connect(ctx context.Context, url string, getenv func(string) string) ([]objstore.Store, error) {
	stores := make([]objstore.Store, 4)
	for i := range stores {
		store, err := open.Open(ctx, url, getenv)
		if err != nil {
			return nil, err
		}
		stores[i] = retry.New(store, nil)
	}
	return stores, nil
}

// testedStore calls test before a topic or a table is created. All other requests go straight through.
type testedStore struct {
	objstore.Store
	test func(ctx context.Context, results objstore.Store) error
}

// firstCommits are the keys that create a table of Delta Lake or Iceberg in its own folder.
var firstCommits = []string{"_delta_log/00000000000000000000.json", "metadata/v1.metadata.json"}

// Put puts an object. The first object of a topic is its first version.
func (s *testedStore) Put(ctx context.Context, key string, body objstore.Body) error {
	var err error
	if strings.HasSuffix(key, "/m/00000000000000000000") {
		err = s.test(ctx, s.Store)
	} else if slices.Contains(firstCommits, key) {
		err = s.test(ctx, new(mem.Store)) // the folder of a table keeps no result
	}
	if err != nil {
		return err
	}
	return s.Store.Put(ctx, key, body)
}
