//go:build unix

package cases

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func TestTheSecondDayFitsATerminal(t *testing.T) {
	t.Parallel()
	p, dir := newPrograms(t), t.TempDir()
	p.env = append(p.env, "NO_COLOR=1")
	put := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	start := func(words ...string) *terminal {
		cmd := p.command(words...)
		cmd.Dir = dir
		return openTerminal(t, 80, cmd)
	}
	want := func(pattern string, mostLines int, words ...string) {
		t.Helper()
		s := start(words...)
		s.await("")
		if got := s.screen(); !regexp.MustCompile(pattern).MatchString(got) || strings.Count(got, "\n") > mostLines {
			t.Errorf("%v: want %s in at most %d lines, got:\n%s", words, pattern, mostLines, got)
		}
	}
	long := strings.Repeat("x", 40)
	put("orders.csv", "id,amount,a,b,c,d\n1,5,"+strings.Repeat(long+",", 3)+"d\n2,6,a,b,c,d\n")
	put("ledgerfold.yaml", "sources: [{from: orders.csv, key: id}]")
	put("wide.yaml", "{store: other, sources: [{from: orders.csv, key: id, topic: orders-of-a-shop-in-2026}]}")
	want(`orders +synced`, 2, "compact", "sync")
	want(`(?s)health +ok\nrows +2\n.*last error +none`, 14, "compact", "status")
	want(`max_read_position`, 120, "compact", "status", "--details")
	want(`\(\d of 8 columns.*\n_KEY +ID +AMOUNT`, 4, "reader", "read", "orders", "--latest")
	want(`(?s)repair .*help --all`, 25, "compact", "help")

	want(`the key of this topic is the column id`, 4, "reader", "get", "orders", `{"id":1,"a":2}`)
	want(`1 topic: nothing to repair`, 4, "compact", "repair", "--verify")
	want(`^orders: nothing to acknowledge`, 1, "compact", "acknowledge", "orders")
	want(`-2026 +synced .*… +ok`, 2, "compact", "sync", "wide.yaml")

	put("long.yaml", "{store: long, sources: [{from: orders.csv, key: id, history: true, set: {retention: 30d}, topic: warehouse.order-items-of-a-shop}]}")
	want(`-shop_history +planned`, 3, "compact", "sync", "long.yaml", "--dry-run")
	want(`-shop_history +synced`, 3, "compact", "sync", "long.yaml")
	want(`-shop_history +2 .*ok`, 3, "compact", "topics", "--store", "long")
	want(`-shop_history +2 .*stale`, 12, "compact", "status", "--store", "long", "--now", time.Now().Add(72*time.Hour).Format(time.RFC3339))

	put("ledgerfold.yaml", "sources: [{from: orders.csv, key: id, delete-when: amount=6}, {from: none.csv, key: id}]")
	want(`failed`, 20, "compact", "sync")
	want(`(?s)health +failing.*Next: compact repair orders\n\nnone.csv: A source fails.*Next: compact repair\n`, 24, "compact", "status")
	for _, answer := range []string{"no", "yes"} {
		s := start("compact", "repair", "orders")
		s.await("deletes 1 row,")
		s.write(answer + "\n")
		s.await("")
		if isRepaired := strings.Contains(s.screen(), "repaired"); isRepaired != (answer == "yes") {
			t.Errorf("after %s:\n%s", answer, s.screen())
		}
	}
}

func TestStatusSaysWhatABackfillWaitsFor(t *testing.T) {
	t.Parallel()
	p, dir := newPrograms(t), t.TempDir()
	file := filepath.Join(dir, "f.yaml")
	p.env = append(p.env, "NO_COLOR=1", "LEDGERFOLD_SYNC="+file)
	for name, text := range map[string]string{"f.yaml": "sources: [{from: t.csv, key: id}]", "t.csv": "id\n1\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var saved struct{ Plan string }
	if err := json.Unmarshal([]byte(p.run("", "compact", "plan", "t", "--backfill", "--tasks", "3")), &saved); err != nil {
		t.Fatal(err)
	}
	wantAfter := func(tasks, want string) {
		t.Helper()
		for _, task := range strings.Fields(tasks) {
			p.run("", "compact", "task", saved.Plan, task)
		}
		s := openTerminal(t, 80, p.command("compact", "status", "t"))
		s.await("")
		if got := strings.Join(strings.Fields(s.screen()), " "); !strings.Contains(got, want) || !strings.Contains(got, saved.Plan) {
			t.Errorf("want the plan and %q, got:\n%s", want, s.screen())
		}
	}
	wantAfter("1", "1 of 3 import tasks are done; left: 0 2")
	wantAfter("0 2 6 7 8 9 10 11", "Next: compact commit "+saved.Plan+" --sync /")
}

func TestLogsAndErrorsCanBeJSON(t *testing.T) {
	t.Parallel()
	out, _ := newPrograms(t).command("compact", "verify", "--all", "none", "--log-format", "json").CombinedOutput()
	var line struct {
		Level, Err string
		Code       int `json:"exit_code"`
	}
	if err := json.Unmarshal(out, &line); err != nil || line.Level != "ERROR" || line.Code != 2 || line.Err == "" {
		t.Errorf("got %s: %v", out, err)
	}
}

func TestProgramsPrintTheVersionOfTheChangelog(t *testing.T) {
	t.Parallel()
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	first := regexp.MustCompile(`(?m)^## (\d\S+)`).FindSubmatch(changelog) // a section "Unreleased" may come before
	if got := newPrograms(t).run("", "compact", "version"); string(first[1]) != program.Release || !strings.Contains(got, `"version":"`+program.Release+`"`) {
		t.Errorf("the changelog begins with %s, and the program says %s", first[1], got)
	}
}

func TestTheCheckFailsForADeletedTableWhoseAddressHasAVariable(t *testing.T) {
	t.Parallel()
	p, dir := newPrograms(t), t.TempDir()
	p.env = append(p.env, "LAKE="+filepath.Join(dir, "lake"))
	for name, text := range map[string]string{"f.yaml": "sources: [{from: t.csv, key: id, to: '${LAKE}/t'}]", "t.csv": "id\n1\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	p.run("", "compact", "sync", filepath.Join(dir, "f.yaml"))
	p.run("", "compact", "status", "--check")
	if err := os.RemoveAll(filepath.Join(dir, "lake")); err != nil {
		t.Fatal(err)
	}
	if out, err := p.command("compact", "status", "--check").CombinedOutput(); err == nil || !strings.Contains(string(out), "t is damaged") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestTheCheckFollowsEditsOfTheSyncFile(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	p, dir := newPrograms(t), t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "t.csv"), []byte("id\n1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	run := func(source string, words ...string) (string, error) {
		t.Helper()
		text := "store: " + filepath.Join(dir, "store") + "\nsources: [" + source + "]"
		if err := os.WriteFile(filepath.Join(dir, "ledgerfold.yaml"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		cmd := p.command(append(words, "--store", filepath.Join(dir, "store"))...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := run("{from: t.csv, key: id}", "compact", "sync"); err != nil {
		t.Fatal(out, err)
	}
	// An edit is undone. Its failure ends with a repair, and returns if it is made again.
	for range 2 {
		_, _ = run("{from: t.csv, key: id}, {from: none.csv, key: id}", "compact", "sync")
		if out, err := run("{from: t.csv, key: id}", "compact", "status", "--check"); err == nil {
			t.Errorf("a source without a topic fails, and the check says:\n%s", out)
		}
		for _, words := range [][]string{{"compact", "repair"}, {"compact", "status", "--check"}} {
			if out, err := run("{from: t.csv, key: id}", words...); err != nil {
				t.Errorf("%v after the edit was undone: %v\n%s", words, err, out)
			}
		}
	}
	for source, isWrong := range map[string]bool{
		"{from: t.csv, key: id}":                   false,
		"{from: '${ONLY_CRON_HAS_IT}', key: id}":   false,
		"{from: t.csv, kye: id}":                   true,
		"{from: t.csv, key: '${NOT_SET}', kye: 1}": true,
		"{from: t.csv":                             true,
	} {
		out, err := run(source, "compact", "status", "--check")
		if (err != nil) != isWrong || strings.Contains(out, `"cause":"wrong_file"`) != isWrong {
			t.Errorf("%s: %v\n%s", source, err, out)
		}
	}
}

// inFolder returns functions that write a file into a folder, and that run compact there with the store in that folder.
func inFolder(t *testing.T, dir string) (write func(name, text string), run func(fails bool, want string, words ...string)) {
	p := newPrograms(t)
	write = func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	run = func(fails bool, want string, words ...string) {
		t.Helper()
		cmd := p.command(append(append([]string{"compact"}, words...), "--store", filepath.Join(dir, "store"))...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); (err != nil) != fails || !strings.Contains(string(out), want) {
			t.Fatalf("%v: %v, want %q in:\n%s", words, err, want, out)
		}
	}
	return write, run
}

func TestAHistoryIsAsFreshAsItsMainTopic(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	write, run := inFolder(t, dir)
	sync := func(fails bool, options string) {
		t.Helper()
		write("ledgerfold.yaml", "store: "+filepath.Join(dir, "store")+"\nsources: [{from: '*.csv', key: id, "+options+"}]")
		run(fails, "", "sync")
	}
	later := time.Now().Add(72 * time.Hour).Format(time.RFC3339)
	write("1.csv", "id\n1\n")
	sync(false, "topic: t, history: true")
	run(false, `"history_of":"t"`, "status", "t_history", "--check")
	run(true, "compact acknowledge t stale", "status", "t_history", "--check", "--now", later)

	write("2.csv", "id\n2,too many\n")
	sync(true, "topic: t, history: true")
	run(true, "has failed: t is failing", "status", "t_history", "--check")
	run(true, "run `compact repair t --store "+filepath.Join(dir, "store")+"`, because", "repair", "t_history")
	write("2.csv", "id\n2\n")
	run(false, "", "repair", "t")
	run(false, "", "status", "--check")

	// The advice for its text columns has the whole schema, so following it undoes no earlier one.
	for i, wrong := range []string{"many,many,1,1", "1,1,many,many"} {
		schema := []string{"schema=a long, b long, *", "schema=c long, d long, a long, b long, *"}[i]
		for j, row := range []string{"1,1,1,1", wrong, "2,2,2,2"} {
			write(fmt.Sprintf("3%d%d.csv", i, j), "id,a,b,c,d\n3,"+row+"\n")
			sync(false, "topic: t, history: true")
			if row == wrong {
				run(true, "into _rest, run `compact set t '"+schema+"'", "status", "t", "--check")
				run(true, "check each type before you run one", "status", "t", "--check")
			}
		}
		run(false, "compact set t '"+schema+"'", "repair", "t")
		run(false, "t: nothing to repair", "repair", "t", "-o", "table")
		run(false, "", "set", "t", schema)
		run(false, `"topic":"t_history","source":"*.csv","steps":[],"health":"ok"}`, "repair", "t")
	}

	sync(false, "topic: t, history: false")
	run(false, `"switched_off":true`, "status", "t_history", "--check", "--now", later)
	sync(false, "topic: t, history: true")
	run(true, "has failed: t is stale", "status", "t_history", "--check", "--now", later)

	sync(false, "topic: renamed")
	run(true, "The sync file no longer has this topic", "status", "t_history", "--check")
	run(false, "compact acknowledge t stale", "acknowledge", "t_history", "stale")
	run(false, "", "acknowledge", "t", "stale")
	run(false, "", "status", "--check")

	// A history outlives its main topic, and has nothing to do with the next one of that name.
	sync(false, "topic: t, history: true")
	run(false, "", "delete", "t")
	run(false, `"switched_off":true`, "status", "t_history", "--check", "--now", later)
	sync(false, "topic: t")
	sync(true, "topic: t, history: true")
	run(true, "The cause: the history cannot be kept", "status", "t", "--check")
	run(false, `"switched_off":true`, "status", "t_history", "--check", "--now", later)
}

func TestTheCheckFailsUntilAMistakeIsReallyUndone(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	write, run := inFolder(t, dir)
	sync := func(options, want string) {
		t.Helper()
		write("ledgerfold.yaml", "store: "+filepath.Join(dir, "store")+"\nsources: [{from: '*.jsonl', key: id, "+options+"}]")
		run(false, want, "sync")
	}
	write("1.jsonl", `{"id":1,"n":1}`+"\n")
	sync("topic: orders", "")
	sync("topic: ordrs", "the sync file no longer has the topic")
	run(true, "orders is stale", "status", "--check")
	sync("topic: orders", "compact delete ordrs")
	run(false, "", "delete", "ordrs")
	run(false, "", "status", "--check")

	sync("topic: orders, set: {fold: first}", "")
	write("2.jsonl", `{"id":1,"n":2}`+"\n")
	sync("topic: orders", "fold: last")
	run(true, `"steps":[]`, "repair", "--yes")
	sync("topic: orders, set: {fold: last}", "")
	run(false, "", "repair")
	run(false, "", "status", "--check")

	write("2b.jsonl", `{"id":2,"n":2,"zip":"01001"}`+"\n")
	sync("topic: orders, set: {schema: 'zip long, *'}", "")
	sync("topic: orders, set: {schema: inferred}", "")
	run(false, "", "status", "--check")

	write("3.jsonl", `{"id":1,"n":"many"}`+"\n")
	sync("topic: orders", "")
	run(true, "does not fit its table", "status", "--check")
	write("4.jsonl", `{"id":1,"n":4}`+"\n")
	run(false, "", "repair")
	run(false, "", "status", "--check")

	write("ledgerfold.yaml", "store: "+filepath.Join(dir, "store")+"\nsources: [{from: '*.jsonl', key: [id, n], topic: orders}]")
	run(true, "read with another `key`", "sync")
	run(true, "is a mistake, undo it first", "status", "--check")
	run(true, "another `key`; if that change is a mistake, undo it", "repair")
	sync("topic: orders", "")
	run(false, "", "status", "--check")

	write("staging.json", `{"id":9,"n":9}`+"\n")
	write("ledgerfold.yaml", "store: "+filepath.Join(dir, "store")+"\nsources: [{from: staging.json, key: id, topic: orders}]")
	run(false, "other_source", "sync")
	write("ledgerfold.yaml", "store: "+filepath.Join(dir, "store")+"\nsources: [{from: '*.jsonl', key: id, topic: orders}]")
	run(true, "Another source has filled orders", "repair")
	run(true, "Another source has filled orders", "repair", "orders", "--missing", "keep")
	run(true, "--missing delete", "repair", "--yes")
	run(false, "", "repair", "orders", "--missing", "delete", "--yes")
	run(false, "", "status", "--check")
}

func TestTheCheckFailsWhileAValueIsNoObject(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for _, value := range []string{`7`, `"seven"`, `true`, `[7]`} {
		dir := t.TempDir()
		write, run := inFolder(t, dir)
		write("ledgerfold.yaml", "store: "+filepath.Join(dir, "store")+"\nsources: [{from: t.lines, format: ndjson, topic: t}]")
		var lines string
		add := func(key, value string) {
			lines += fmt.Sprintf(`{"key":%q,"value":%s}`+"\n", key, value)
			write("t.lines", lines)
			run(false, "", "sync")
		}
		add("a", `{"n":1}`)
		for _, other := range []string{`{"n":3}`, `{"n":3,"Value":3}`} {
			lines += fmt.Sprintf(`{"key":"b","value":%s}`+"\n", other)
			add("a", value)
			run(true, "does not fit its table", "status", "--check")
			run(true, `the key \"a\" are null`, "repair")
			add("a", `{"n":2}`)
			run(false, "", "repair")
			run(false, "", "status", "--check")
		}
	}
}
