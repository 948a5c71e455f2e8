package open_test

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

const html = "<!DOCTYPE html><html><head><title>Console</title></head><body></body></html>"

// pages are what a console, a login or a filter answers, whatever it is asked.
var pages = map[string]answerer{
	"a page":            page200("text/html; charset=utf-8", html),
	"nothing":           page200("", ""),
	"a list of buckets": page200("application/xml", `<?xml version="1.0"?><ListAllMyBucketsResult><Buckets/></ListAllMyBucketsResult>`),
	"JSON":              page200("application/json", `{"error":"log in"}`),
	"a page with status 404": func(w http.ResponseWriter, _ *http.Request) bool {
		http.Error(w, html, http.StatusNotFound)
		return true
	},
	"a static page": func(w http.ResponseWriter, r *http.Request) bool {
		w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
		return page200("text/html", html)(w, r)
	},
}

func page200(kind, body string) answerer {
	return func(w http.ResponseWriter, _ *http.Request) bool {
		w.Header().Set("Content-Type", kind)
		fmt.Fprint(w, body)
		return true
	}
}

func TestAPageIsNoReplyOfAStore(t *testing.T) {
	tier.Slow(t)
	eachClient(t, func(t *testing.T, service *service, s objstore.Store) {
		for what, answer := range pages {
			for name, call := range calls {
				service.replace(answer)
				if err := call(t.Context(), s); !errors.Is(err, objstore.ErrNoStore) || errors.Is(err, objstore.ErrNotFound) {
					t.Errorf("%s that gets %s = %v, want ErrNoStore", name, what, err)
				}
				if !strings.HasSuffix(name, "Put") {
					continue
				}
				service.replace(onlyCreates(answer))
				if err := call(t.Context(), s); !errors.Is(err, objstore.ErrNoStore) {
					t.Errorf("%s that gets %s for its last request = %v, want ErrNoStore", name, what, err)
				}
			}
		}
	})
}

// A collection finds the tags by a listing. Any one of its requests gets a list of buckets.
func TestACollectionThatGetsAPageKeepsWhatATagNeeds(t *testing.T) {
	tier.Slow(t)
	ctx, service := t.Context(), newService(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store := ledgerfold.New(openAt(t, urls["aws"], env(service.url)), manifest.Env{})
	orders, err := store.Create(ctx, "orders", "retention=0s", "max_dead_share=0")
	check(err)
	topic := orders.Manifest()
	for _, value := range []string{"old", "new", "newest"} {
		check(orders.Append(ctx, ledgerfold.Message{Key: []byte("a"), Value: []byte(value)}))
		result, err := orders.Compact(ctx)
		check(err)
		if value == "old" {
			check(topic.Tag(ctx, "first", result.Version, false))
		}
	}
	_, err = compactor.Trim(ctx, topic, compactor.Job{})
	check(err)

	later := time.Now().Add(time.Hour)
	collect := func() error {
		c, err := topic.PlanCollection(ctx, manifest.Keep{Since: later, MinJob: manifest.FirstJobID(later)})
		if err == nil {
			err = c.Commit(ctx, manifest.Change{})
		}
		if err == nil {
			err = c.Delete(ctx, func(manifest.Garbage) {})
		}
		return err
	}
	before := maps.Clone(service.objects)
	for nth, requests := int64(1), new(atomic.Int64); requests.Load() >= nth-1; nth++ {
		service.objects = maps.Clone(before)
		requests.Store(0)
		service.replace(func(w http.ResponseWriter, r *http.Request) bool {
			return requests.Add(1) == nth && pages["a list of buckets"](w, r)
		})
		err := collect()
		service.replace(nil)
		r, openErr := readerlib.Open(ctx, topic, readerlib.Options{Version: readerlib.Tagged("first")})
		check(openErr)
		if m, _, getErr := r.Get(ctx, []byte("a")); getErr != nil || string(m.Value) != "old" {
			t.Fatalf("request %d got a page, and the collection returned %v: the tag has %q, %v", nth, err, m.Value, getErr)
		}
		if requests.Load() < nth && (err != nil || len(service.objects) >= len(before)) {
			t.Errorf("a collection leaves %d of %d objects, %v", len(service.objects), len(before), err)
		}
	}
}
