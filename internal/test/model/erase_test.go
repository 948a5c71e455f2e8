package model_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// typedKeys has keys for each type of the column _key. Some share a cell, some differ only by blanks, and some do not fit.
var typedKeys = map[string][]string{
	"string":        {"ann", "ann ", " ann", "ann,bob", "Ann", "", "0", "-0"},
	"binary":        {"ann", "ann\t", "0"},
	"long":          {"17", "17 ", "017", "-0", "9007199254740993", "ann"},
	"double":        {"1.5", "1.50", "100000001", "100000002", "1e3", "NaN", "ann"},
	"boolean":       {"true", "yes", "N", "0", "ann"},
	"date":          {"2026-01-02", "2.1.2026", "2026/1/3", "0001-01-01", "ann"},
	"date(d)":       {"20000", "2026-01-02", "ann"},
	"timestamp":     {"2026-01-02T03:04:05Z", "2026-01-03 03:04", "2026-01-04", "ann"},
	"timestamp(ms)": {"1700000000000", "1700000000001", "2026-01-02T03:04:05Z"},
	"decimal(9,2)":  {"12.50", "12.5", "13", "-0.01", "1.234"},
	"decimal(30,0)": {"123456789012345678901234567890", "17", "-1"},
}

// twins are the keys that share a cell with another key in some type. An old row of the other key counts as a row of theirs.
var twins = []string{"0", "-0", "N", "true", "yes", "1.5", "1.50", "12.5", "12.50", "2026-01-02", "2.1.2026"}

// TestAnErasureSucceedsExactlyWhenNoTableHasTheKey leads short histories in which the type of the keys changes, and the topic is
// deleted or created again. Each value names its key, so the test needs no knowledge of cells to find a key in a file.
func TestAnErasureSucceedsExactlyWhenNoTableHasTheKey(t *testing.T) {
	count := cmp.Or(*histories, tier.Rounds(t, 10, 40, 200))
	for seed := *firstSeed; seed < *firstSeed+uint64(count); seed++ {
		h := &erasureHistory{Rand: rand.New(rand.NewPCG(seed, 0))}
		if failure := h.lead(); failure != "" {
			t.Fatalf("seed %d:\n%s\n%s\nto see it again: go test ./internal/test/model -run %s -histories 1 -seed %d", seed, strings.Join(h.story, "\n"), failure, t.Name(), seed)
		}
	}
}

// erasureHistory keeps its table in the folder of Iceberg. An erasure only searches that folder, whatever the format of
// its log, so the rows stay until the history purges them.
type erasureHistory struct {
	*rand.Rand
	*product
	keys  []string
	story []string
}

func (h *erasureHistory) tell(format string, args ...any) {
	h.story = append(h.story, fmt.Sprintf(format, args...))
}

func (h *erasureHistory) lead() (failure mismatch) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case mismatch:
			failure = r
		default:
			panic(r)
		}
	}()
	h.product = newProduct([]string{"max_dead_share=0.01"})
	h.keys = h.setKeyType()
	h.addAndPublish(1 + h.IntN(3))
	if h.IntN(4) == 0 {
		h.setKeyType()
		h.addAndPublish(h.IntN(2))
	}
	key := h.keys[h.IntN(len(h.keys))]
	if h.IntN(3) == 0 {
		h.tell("delete the topic")
		must(h.Delete(ctx, manifest.Change{}))
		if h.IntN(2) == 0 {
			h.eraseInOrphan(key)
			return ""
		}
		h.tell("create it again")
		var err error
		h.Topic.Topic, err = manifest.Create(ctx, h.Store, manifest.NewTopic{Name: h.Name(), Settings: manifest.DefaultSettings()}, manifest.Env{})
		must(err)
	}
	h.eraseInTopic(key)
	return ""
}

func (h *erasureHistory) setKeyType() (keys []string) {
	types := slices.Sorted(maps.Keys(typedKeys))
	keyType := types[h.IntN(len(types))]
	h.tell("set _key %s", keyType)
	h.Set("schema=_key " + keyType + ", *")
	return typedKeys[keyType]
}

func ownerOf(key string) string { return fmt.Sprintf("owner-%x-", key) }

func (h *erasureHistory) addAndPublish(times int) {
	for range times {
		for _, key := range h.keys {
			if h.IntN(3) > 0 {
				h.tell("add %q", key)
				line, err := json.Marshal(map[string]any{"key": key, "value": map[string]any{"owner": ownerOf(key), "_key": "a field"}})
				must(err)
				_, _, err = h.ingest(string(line)+"\n", "")
				must(err)
			}
		}
		h.publish(false)
	}
}

func (h *erasureHistory) folder() objstore.Store {
	return objstore.Below(h.Store, manifest.TableFolder(manifest.PlaceIceberg, h.Name()))
}

func (h *erasureHistory) publish(purge bool) {
	h.tell("publish, purge %v", purge)
	j := jobs.Runner{Tables: jobs.TableFormat{Kind: manifest.PlaceIceberg}}
	_, err := j.Publish(ctx, h.Topic.Topic, jobs.PublishOptions{Purge: purge})
	must(err)
}

func (h *erasureHistory) tableHas(key string) bool {
	for _, e := range collect(h.folder().List(ctx, "d/", "")) {
		body, err := h.folder().Get(ctx, e.Key, e.Bytes)
		must(err)
		rows, err := parquet.NewRows(bytes.NewReader(body), e.Bytes)
		must(err)
		text, err := io.ReadAll(rows)
		must(err)
		if bytes.Contains(text, []byte(ownerOf(key))) {
			return true
		}
	}
	return false
}

// wantHeld checks that a job has come to ErrHeld if the table has the key, and else to no error.
func wantHeld(job string, err error, key string, has bool) {
	isHeld := errors.Is(err, erase.ErrHeld)
	if err != nil && !isHeld || has && !isHeld || isHeld && !has && !slices.Contains(twins, key) {
		fail("%s came to %v; the table has the key: %v", job, err, has)
	}
}

func (h *erasureHistory) otherKeys(key string) (keys []string) {
	r, err := readerlib.Open(ctx, h.Topic.Topic, readerlib.Options{View: readerlib.Raw})
	must(err)
	for m, err := range r.Messages(ctx) {
		must(err)
		if string(m.Key) != key {
			keys = append(keys, string(m.Key))
		}
	}
	return keys
}

func (h *erasureHistory) eraseInTopic(key string) {
	h.tell("erase %q", key)
	t, others, has := h.Topic.Topic, h.otherKeys(key), h.tableHas(key)
	_, err := h.jobs.Erase(ctx, t, [][]byte{[]byte(key)}, jobs.EraseOptions{})
	wantHeld("erase", err, key, has)
	if left := h.otherKeys("no key"); !slices.Equal(left, others) {
		fail("the topic has the keys %q, want %q", left, others)
	}
	_, err = h.jobs.Erase(ctx, t, nil, jobs.EraseOptions{Finish: true})
	wantHeld("finish", err, key, has)
	_, err = h.jobs.Verify(ctx, t, jobs.VerifyOptions{})
	wantHeld("verify", err, key, has)

	// A purge always finishes the erasure. Later messages of the key, and old files of other keys, do not undo that.
	h.publish(true)
	if h.tableHas(key) {
		fail("the table has the key after a purge")
	}
	_, err = h.jobs.Erase(ctx, t, [][]byte{[]byte(key)}, jobs.EraseOptions{})
	must(err)
	h.keys = []string{key, "ann", "17"}
	h.addAndPublish(2)
	_, err = h.jobs.Verify(ctx, t, jobs.VerifyOptions{})
	wantHeld("a later verify", err, key, false)
	h.publish(true)
	_, err = h.jobs.Verify(ctx, t, jobs.VerifyOptions{})
	must(err)
}

func (h *erasureHistory) eraseInOrphan(key string) {
	h.tell("erase %q in all topics", key)
	orphans := h.jobs.Orphans(h.Store, func(string) bool { return true }, false)
	count := func(o jobs.EraseOptions) int {
		found, err := jobs.SearchOrphans(ctx, orphans, [][]byte{[]byte(key)}, o)
		must(err)
		return len(found)
	}
	if h.tableHas(key) && (count(jobs.EraseOptions{}) != 1 || count(jobs.EraseOptions{Finish: true}) != 1) {
		fail("the table has the key, and is not reported")
	}
	for _, e := range collect(h.folder().List(ctx, "", "")) {
		must(h.folder().Delete(ctx, e.Key))
	}
	if count(jobs.EraseOptions{}) != 0 || count(jobs.EraseOptions{Finish: true}) != 0 {
		fail("a deleted table is reported")
	}
}
