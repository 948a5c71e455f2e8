package azure_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/store/azure"
	"github.com/ledgerfold/ledgerfold/internal/store/storeaddr"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
)

func init() { tier.FixSeed() }

// acceptWrites stands for an account that stores nothing, and so has no folders either.
var acceptWrites = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	status, isWrite := map[string]int{http.MethodPut: http.StatusCreated, http.MethodDelete: http.StatusAccepted}[r.Method]
	if !isWrite {
		peers.RefuseAsAzure(w, http.StatusNotFound, "BlobNotFound")
		return
	}
	w.Header().Set("X-Ms-Request-Id", "test")
	w.WriteHeader(status)
})

// serve returns the store below the prefix "s" of a handler, and the number of its requests.
func serve(t rapid.TB, cleanup func(func()), h http.Handler) (objstore.Store, *atomic.Int64) {
	requests := new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		h.ServeHTTP(w, r)
	}))
	cleanup(server.Close)
	cloud := peers.AzureAt(server.URL)
	a, err := storeaddr.Parse(cloud.URL("s"))
	if err != nil {
		t.Fatal(err)
	}
	s, err := azure.Open(a, cloud.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	return s, requests
}

func putAll(t *testing.T, s objstore.Store, keys ...string) {
	t.Helper()
	for _, key := range keys {
		if err := s.Put(t.Context(), key, strings.NewReader("x")); err != nil {
			t.Fatal(err)
		}
	}
}

func TestATreeIsListedInTheOrderOfBytes(t *testing.T) {
	tier.Slow(t)
	key := rapid.StringMatching(`[ab]([-.]?[ab0])?(/[ab]([-.]?[ab0])?){0,2}`)
	rapid.Check(t, func(r *rapid.T) {
		s, _ := serve(r, r.Cleanup, peers.NewNamespace(acceptWrites, rapid.IntRange(1, 6).Draw(r, "page")))
		var keys []string
		for _, k := range rapid.SliceOfNDistinct(key, 1, 30, rapid.ID).Draw(r, "keys") {
			if !slices.ContainsFunc(keys, func(other string) bool { return strings.HasPrefix(k, other+"/") || strings.HasPrefix(other, k+"/") }) {
				keys = append(keys, k)
			}
		}
		putAll(t, s, keys...)
		slices.Sort(keys)
		beginning := func(label string) string {
			k := rapid.SampledFrom(keys).Draw(r, label)
			return k[:rapid.IntRange(0, len(k)).Draw(r, label+" length")]
		}
		for range 10 {
			prefix, after := beginning("prefix"), beginning("after")
			want := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return !strings.HasPrefix(k, prefix) || k <= after })
			var got []string
			for e, err := range s.List(t.Context(), prefix, after) {
				if err != nil {
					r.Fatal(err)
				}
				got = append(got, e.Key)
			}
			if !slices.Equal(got, want) {
				r.Fatalf("List(%q, %q) = %q, want %q", prefix, after, got, want)
			}
		}
	})
}

// The newest version of a topic is found so.
func TestTheBeginningOrTheEndOfAFolderTakesOneRequest(t *testing.T) {
	s, requests := serve(t, t.Cleanup, peers.NewNamespace(acceptWrites, 2))
	putAll(t, s, "m/1", "m/2", "m/3", "m/4", "m/5", "m/6.json", "m/7.json")
	for after, want := range map[string]string{"": "m/1", "m/6.json": "m/7.json"} {
		requests.Store(0)
		got := ""
		for e := range s.List(t.Context(), "m/", after) {
			got = e.Key
			break
		}
		if got != want || requests.Load() != 1 {
			t.Errorf("the first key after %q is %q and took %d requests, want %q and 1", after, got, requests.Load(), want)
		}
	}
}

func TestAFailedPageIsRequestedAgainAlone(t *testing.T) {
	for code, status := range map[string]int{"ServerBusy": http.StatusServiceUnavailable, "InternalError": http.StatusInternalServerError} {
		tree := peers.NewNamespace(acceptWrites, 2)
		var hasRefused atomic.Bool
		s, requests := serve(t, t.Cleanup, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("marker") && !hasRefused.Swap(true) {
				peers.RefuseAsAzure(w, status, code)
				return
			}
			tree.ServeHTTP(w, r)
		}))
		putAll(t, s, "d/1", "d/2", "d/3")
		requests.Store(0)
		listed := 0
		for _, err := range s.List(t.Context(), "", "") {
			if err != nil {
				t.Fatal(err)
			}
			listed++
		}
		if listed != 3 || requests.Load() != 3 {
			t.Errorf("%s: %d keys in %d requests, want 3 keys in two pages and a refusal", code, listed, requests.Load())
		}
	}
}

func TestAFlatListingWaitsForNoPageAndHasNoFolderMarks(t *testing.T) {
	const time = "<Properties><Last-Modified>Thu, 01 Jan 2026 00:00:00 GMT</Last-Modified></Properties>"
	s, requests := serve(t, t.Cleanup, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Ms-Request-Id", "test")
		fmt.Fprintf(w, `<EnumerationResults><Blobs><Blob><Name>s/d</Name>%[1]s<Metadata><Hdi_isfolder>true</Hdi_isfolder></Metadata></Blob>
			<Blob><Name>s/d/1</Name>%[1]s</Blob></Blobs><NextMarker>n</NextMarker></EnumerationResults>`, time)
	}))
	var first objstore.Entry
	for first = range s.List(t.Context(), "", "") {
		break
	}
	if first.Key != "d/1" || requests.Load() != 1 {
		t.Errorf("the first key is %q after %d requests", first.Key, requests.Load())
	}
}

func TestDeletionsLeaveOnlyTheTopFolders(t *testing.T) {
	tree := peers.NewNamespace(acceptWrites, 10)
	s, _ := serve(t, t.Cleanup, tree)
	putAll(t, s, "topic/d/job1/a", "topic/d/job1/b", "topic/d/job2/a", "tables/orders/d/job/a")
	if _, err := s.Get(t.Context(), "topic/d", 10); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("Get of a folder = %v, want ErrNotFound", err)
	}
	for _, key := range []string{"topic/d/job1/a", "topic/d/job2/a", "tables/orders/d/job/a", "topic/d"} {
		if err := s.Delete(t.Context(), key); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{"s", "s/tables", "s/topic", "s/topic/d", "s/topic/d/job1", "s/topic/d/job1/b"}
	if got := tree.Paths(); !slices.Equal(got, want) {
		t.Errorf("the container has %q, want %q", got, want)
	}
}

func TestAFlatAccountIsAskedAboutFoldersOnce(t *testing.T) {
	s, requests := serve(t, t.Cleanup, acceptWrites)
	for range 3 {
		if err := s.Delete(t.Context(), "topic/d/job/a"); err != nil {
			t.Fatal(err)
		}
	}
	if requests.Load() != 4 {
		t.Errorf("three deletions took %d requests, want 4", requests.Load())
	}
}

func TestANameThatEndsWithADotIsNotWritten(t *testing.T) {
	s, requests := serve(t, t.Cleanup, acceptWrites)
	for _, key := range []string{"orders.", "tables/orders./x"} {
		for _, err := range []error{s.Put(t.Context(), key, strings.NewReader("x")), s.Delete(t.Context(), key)} {
			if !errors.Is(err, objstore.ErrInvalid) || requests.Load() != 0 {
				t.Errorf("%q: %v after %d requests, want ErrInvalid", key, err, requests.Load())
			}
		}
	}
}
