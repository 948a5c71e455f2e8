package cases

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/releasetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func TestTheStoreOfRelease020OpensWhole(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	releasetest.Unpack(t, "0.2.0").Replay()
}

func TestTheStoreOfRelease040OpensWhole(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	releasetest.Unpack(t, "0.4.0").Replay()
}

func TestTheStoreOfRelease050OpensWhole(t *testing.T) {
	t.Parallel()
	f := releasetest.Unpack(t, "0.5.0")
	f.WantFeatures("cargo", "column_checksums", "source_sums")
	f.WantFeatures("orders", "replay_base")
	f.WantFeatures("gauges", "replay_base")
	f.WantFinishedBackfill("cargo")
	f.WantFiles("store/sync/delta_table/cargo/*")
	f.Replay()
}

// A run replaces a locator that it cannot read, and gives the same answers. So the answers alone would not show that
// today's programs understand the locator.
func TestRunsUseTheLocatorOfRelease050(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	const locators = "store/*/x/*/*.locator"
	f := releasetest.Unpack(t, "0.5.0-locator")
	shards := f.WantFiles(locators)
	f.Replay()
	if now := f.WantFiles(locators); !slices.Equal(now, shards) {
		t.Errorf("the locator had the shards %q, and now has %q", shards, now)
	}

	// The locator has not stayed merely because runs ignore it: they notice when it is damaged.
	for _, shard := range shards {
		name := filepath.Join(f.Path, shard)
		body, err := os.ReadFile(name)
		clear(body)
		if err := errors.Join(err, os.WriteFile(name, body, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	f.Run(0, "compact", "ingest", "keys", "inputs/later.ndjson", "--source", "again")
	f.Run(0, "compact", "run", "keys")
	if now := f.WantFiles(locators); slices.Equal(now, shards) {
		t.Error("a run has not replaced the damaged locator")
	}
}

func TestTheStoresOfRelease010OpenWholeAfterAnUpgrade(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for archive, topic := range map[string]string{"0.1.0": "devices", "0.1.0-more": "copy"} {
		t.Run(archive, func(t *testing.T) {
			t.Parallel()
			f := releasetest.Unpack(t, archive)
			if out, _ := f.Run(0, "compact", "upgrade", "--all", "--dry-run"); !strings.Contains(out, "would_upgrade") {
				t.Errorf("the dry run prints %s", out)
			}
			for _, command := range []string{"compact run --all", "compact gc --all", "compact create " + topic, "reader read " + topic} {
				out, refusal := f.Run(1, strings.Fields(command)...)
				if out != "" || !strings.Contains(refusal, "compact upgrade") || strings.Contains(refusal, "corrupt") {
					t.Errorf("%s prints %s%s", command, out, refusal)
				}
			}
			f.Run(0, "compact", "upgrade", "--all")
			if out, _ := f.Run(0, "compact", "upgrade", "--all"); strings.Contains(out, "upgraded") {
				t.Errorf("the second upgrade prints %s", out)
			}
			f.Replay()
		})
	}
}

func TestAnUpgradedTopicIsPublishedErasedAndDeleted(t *testing.T) {
	t.Parallel()
	f := releasetest.Unpack(t, "0.1.0-more")
	for _, command := range []string{"upgrade --all", "publish work", "erase work --key k3", "verify work"} {
		f.Run(0, strings.Fields("compact "+command)...)
	}
	f.Run(3, "reader", "get", "work", "k3")
	f.Run(0, "reader", "get", "work", "k4")
	f.Run(0, "compact", "delete", "work")
	f.Run(0, "compact", "create", "work")
}

func TestAnUpgradeReportsATopicThatLostItsVersions(t *testing.T) {
	t.Parallel()
	f := releasetest.Unpack(t, "0.1.0")
	folders, _ := filepath.Glob(filepath.Join(f.Path, "store", "*", "m"))
	if err := os.RemoveAll(folders[0]); err != nil {
		t.Fatal(err)
	}
	out, failure := f.Run(6, "compact", "upgrade", "--all")
	if strings.Count(out, "upgraded") != len(folders)-1 || !strings.Contains(failure, "has no versions") {
		t.Errorf("of %d topics, the upgrade prints %s%s", len(folders), out, failure)
	}
}

func TestAnUpgradedSourceRefusesAnotherLog(t *testing.T) {
	t.Parallel()
	f := releasetest.Unpack(t, "0.1.0")
	f.Run(0, "compact", "upgrade", "kafka")
	for value, code := range map[string]int{"1": 0, "other": 6} {
		record := fmt.Appendf(nil, `{"topic":"t","partition":0,"offset":0,"ts":1772323200000,"key":"a","payload":%q}`+"\n", value)
		if err := os.WriteFile(filepath.Join(f.Path, "dump"), record, 0o600); err != nil {
			t.Fatal(err)
		}
		f.Run(code, "compact", "ingest", "kafka", "dump", "--format", "kcat", "--source", "partition-0")
	}
}

// Each store call of an upgrade, and of the collection after it, is in turn the last one of its process: it
// fails before or after it takes effect, or takes effect after the next process.
func TestAnUpgradeCanBeKilledAnywhere(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	files := releasetest.Files(t, "0.1.0")
	oldStore := func() objstore.Store {
		s := new(mem.Store)
		for name, file := range files {
			if key, ok := strings.CutPrefix(name, "store/"); ok {
				if err := s.Put(t.Context(), key, bytes.NewReader(file.Data)); err != nil {
					t.Fatal(err)
				}
			}
		}
		return s
	}
	for _, topic := range []string{"orders", "devices"} { // one has tags, and the other parts
		s := oldStore()
		counted := fault.New(s, nil)
		if _, err := manifest.Upgrade(t.Context(), counted, topic, manifest.Env{}, false); err != nil {
			t.Fatal(err)
		}
		want, ofUpgrade := keptIn(t, s, topic), counted.Calls()
		for _, f := range []fault.Fault{fault.Before, fault.After, fault.Late} {
			for n := int64(0); ; n++ {
				if n > ofUpgrade && n%tier.Depth[int64](t, 13, 1) != 0 {
					continue
				}
				s := oldStore()
				killed := fault.New(s, func(op fault.Op) fault.Fault {
					return []fault.Fault{fault.None, f, fault.Before}[1+cmp.Compare(op.N, n)]
				})
				if err := upgradeAndCollect(t.Context(), killed, topic); killed.Injected() == 0 && err == nil {
					t.Logf("%s: %d calls, %d of them of the upgrade", topic, killed.Calls(), ofUpgrade)
					break
				}
				err := upgradeAndCollect(t.Context(), s, topic)
				_ = killed.Deliver(t.Context()) // its object may exist by now
				if err != nil || keptIn(t, s, topic) != want {
					t.Fatalf("%s, fault %d of call %d: messages differ, or %v", topic, f, n, err)
				}
			}
		}
	}
}

func upgradeAndCollect(ctx context.Context, s objstore.Store, name string) error {
	env := manifest.Env{Pause: func(context.Context, int) error { return errors.New("no second try") }}
	if _, err := manifest.Upgrade(ctx, s, name, env, false); err != nil {
		return err
	}
	topic, err := manifest.Open(ctx, s, name, env)
	if err != nil {
		return err
	}
	later := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	c, err := topic.PlanCollection(ctx, manifest.Keep{Since: later, MinJob: manifest.FirstJobID(later), AllJobs: true})
	if err == nil {
		err = c.Commit(ctx, manifest.Change{})
	}
	if err != nil {
		return err
	}
	return c.Delete(ctx, func(manifest.Garbage) {})
}

// keptIn describes the segments of the latest version and of the tagged ones. All objects that they name must exist.
func keptIn(t *testing.T, s objstore.Store, name string) string {
	t.Helper()
	ctx := t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	topic, err := manifest.Open(ctx, s, name, manifest.Env{})
	must(err)
	latest, err := topic.Latest(ctx)
	must(err)
	versions, err := topic.Held(ctx)
	must(err)
	var kept []any
	for _, v := range append(versions, latest.Version) {
		m, err := topic.At(ctx, v)
		must(err)
		for object, err := range m.Objects(ctx) {
			must(cmp.Or(err, topic.Object(object).ReadAt(ctx, make([]byte, 1), 0)))
		}
		originals, err := manifest.Collect(m.Originals(ctx, manifest.All))
		must(err)
		compacted, err := manifest.Collect(m.Compacted(ctx, manifest.All))
		must(err)
		kept = append(kept, originals, compacted, m.MaxRead, m.Producers())
	}
	text, err := json.Marshal(kept)
	must(err)
	return string(text)
}

func TestProgramsOfRelease020TakeTurnsWithTodays(t *testing.T) {
	tier.Third(t)
	t.Parallel()
	old := releasetest.Build(t, "0.2.0", "compact", "reader")
	for _, turns := range [][]string{{"", old}, {old, ""}, {"", "", old}} {
		f := releasetest.Unpack(t, "0.2.0")
		f.Programs = turns
		f.Replay()

		run := func(command string) string {
			out, _ := f.Run(0, strings.Fields(command)...)
			return out
		}
		f.Programs = nil
		run("compact defaults layout=rows") // as the upgrade notes say
		f.Programs = turns
		run("compact create rows --set publish=true --set retention=0s")
		run("compact create log --set retention=1h")
		rows := "region,id,n\n"
		for n := range 8 { // 11 commands, so that each meets both programs
			rows += fmt.Sprintf("eu,%d,%d\n", n%2, n)
			record := fmt.Sprintf(`{"topic":"t","partition":0,"offset":%d,"ts":%d,"key":"k","payload":"%[1]d"}`+"\n", n, (n+1)*1e9)
			if err := errors.Join(os.WriteFile(filepath.Join(f.Path, "rows.csv"), []byte(rows), 0o600),
				os.WriteFile(filepath.Join(f.Path, "dump"), []byte(record), 0o600)); err != nil {
				t.Fatal(err)
			}
			for _, command := range []string{
				"ingest rows rows.csv --key region,id --source s", "ingest log dump --format kcat", "run rows", "run log",
				"trim rows log", "gc rows log --keep-age 0s", "verify rows", "verify log", "publish rows",
			} {
				run("compact " + command)
			}
			latest, last := run("reader read rows --latest"), run("reader last-message-id log")
			if strings.Count(latest, "\n") != min(n+1, 2) || !strings.Contains(last, fmt.Sprint("0:", n)) {
				t.Errorf("turn %d: %s%s", n, latest, last)
			}
		}
		f.Programs = nil
		run("compact set rows table_mode=copy-on-write")
		f.Programs = []string{old}
		if _, refusal := f.Run(1, "compact", "run", "rows"); !strings.Contains(refusal, "newer") {
			t.Errorf("a topic with a feature: %s", refusal)
		}
	}
}
