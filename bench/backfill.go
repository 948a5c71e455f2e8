package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
)

// runBackfill loads the same files by one cycle of sync, and by the tasks of a backfill, one after the other. The ratio is that of their
// CPU times.
func runBackfill(ctx context.Context, dir string, rows int) (report, error) {
	const files, tasks = 8, 16
	r := report{columns: []string{"input", "step", "processor", "share", "against sync", "peak memory"}}
	b, err := newJobBench(ctx, dir)
	if err != nil {
		return r, err
	}
	inbox, config := filepath.Join(dir, "inbox"), filepath.Join(dir, "sync.yaml")
	if err := os.WriteFile(config, fmt.Appendf(nil, "sources: [{from: %q, topic: t, key: id}]", inbox), 0o644); err != nil {
		return r, err
	}
	for _, shape := range changeShapes[:3] {
		if err := cmp.Or(os.RemoveAll(inbox), os.Mkdir(inbox, 0o755)); err != nil {
			return r, err
		}
		for i := range files {
			file, err := b.write(shape, i*rows/files, (i+1)*rows/files, rows/4)
			if err == nil {
				err = os.Rename(file, filepath.Join(inbox, fmt.Sprint(i, filepath.Ext(file))))
			}
			if err != nil {
				return r, err
			}
		}
		steps, err := b.backfillAndSync(config, tasks)
		if err != nil {
			return r, err
		}
		all, sync := steps["backfill"], steps["sync"]
		r.add(shape.name, "sync", sync.cpu, "", "", sync.peak)
		for _, name := range backfillSteps {
			u := steps[name]
			r.add(shape.name, name, u.cpu, fmt.Sprintf("%.1f %%", 100*float64(u.cpu)/float64(all.cpu)), ratio(u.cpu, sync.cpu), u.peak)
		}
		r.ratio = max(r.ratio, float64(ratio(all.cpu, sync.cpu)))
	}
	return r, nil
}

// backfillSteps are the parts of a backfill, and their sum.
var backfillSteps = []string{"plan", "import", "hash", "resolve", "write", "commit", "backfill"}

// backfillAndSync returns backfillSteps and "sync" of the round with the median ratio. All tables must have the same rows.
func (b *jobBench) backfillAndSync(config string, tasks int) (map[string]stepCost, error) {
	backfilled, synced := filepath.Join(b.dir, "store"), filepath.Join(b.dir, "synced")
	var rounds []map[string]stepCost
	var want string
	for range jobRounds {
		steps, err := b.backfillInTurnWithSync(backfilled, synced, config, tasks)
		if err != nil {
			return nil, err
		}
		for _, folder := range []string{backfilled, synced} {
			_, got, err := b.sql(fmt.Sprintf("from delta_scan('%s/tables/t') select count(*), sum(hash(id, seq::bigint, address))", folder), "delta")
			if err := cmp.Or(err, os.RemoveAll(folder)); err != nil {
				return nil, err
			}
			if want = cmp.Or(want, got); got != want {
				return nil, fmt.Errorf("one table has %s, and another %s", want, got)
			}
		}
		rounds = append(rounds, steps)
	}
	slices.SortFunc(rounds, func(x, y map[string]stepCost) int {
		return cmp.Compare(x["backfill"].cpu/x["sync"].cpu, y["backfill"].cpu/y["sync"].cpu)
	})
	return rounds[len(rounds)/2], nil
}

// backfillInTurnWithSync fills two stores. After each command of the backfill the sync gets a turn, so that both end at about the same time.
func (b *jobBench) backfillInTurnWithSync(backfilled, synced, config string, tasks int, env ...string) (map[string]stepCost, error) {
	const turnShare = 0.65 // of the command's time
	cmd := exec.CommandContext(b.ctx, b.compact, "sync", config, "--max-memory", "512MiB", "--store", synced, "--quiet")
	cmd.Env = append(os.Environ(), env...)
	sync, err := startPaused(cmd)
	if err != nil {
		return nil, err
	}
	giveTurn := func(u usage) { sync.runFor(time.Duration(turnShare * float64(u.wall) * float64(time.Second))) }
	steps, err := b.backfill(backfilled, config, tasks, giveTurn, env...)
	u, syncErr := sync.runToEnd()
	if err := cmp.Or(err, syncErr); err != nil {
		return nil, err
	}
	steps["sync"] = stepCost{usage: u}
	return steps, nil
}

// stepCost is what some processes have used, and their requests to the store.
type stepCost struct {
	usage
	compactor.Cost
}

func (s stepCost) plus(u usage, c compactor.Cost) stepCost {
	return stepCost{s.then(u), compactor.Cost{Gets: s.Gets + c.Gets, Puts: s.Puts + c.Puts, ReadBytes: s.ReadBytes + c.ReadBytes, WriteBytes: s.WriteBytes + c.WriteBytes}}
}

// backfill returns what each of backfillSteps has used. It calls after when a command has ended.
func (b *jobBench) backfill(folder, config string, tasks int, after func(usage), env ...string) (map[string]stepCost, error) {
	steps := make(map[string]stepCost)
	var out bytes.Buffer
	run := func(step string, args ...string) error {
		cmd := exec.CommandContext(b.ctx, b.compact, slices.Concat(args, []string{"--sync", config, "--store", folder, "--max-memory", "512MiB", "-o", "json"})...)
		out.Reset()
		cmd.Env, cmd.Stdout = append(os.Environ(), env...), &out
		u, err := finish(cmd)
		var answer struct{ Actual compactor.Cost }
		if err := cmp.Or(err, json.Unmarshal(out.Bytes(), &answer)); err != nil {
			return err
		}
		for _, name := range []string{step, "backfill"} {
			steps[name] = steps[name].plus(u, answer.Actual)
		}
		after(u)
		return nil
	}
	if err := run("plan", "plan", "t", "--backfill", "--tasks", strconv.Itoa(tasks)); err != nil {
		return nil, err
	}
	var saved savedPlan
	if err := json.Unmarshal(out.Bytes(), &saved); err != nil {
		return nil, fmt.Errorf("the answer of compact plan: %w", err)
	}
	for i, round := range saved.Rounds {
		for _, index := range round {
			if err := run(backfillSteps[1+i], "task", saved.Plan, strconv.Itoa(index)); err != nil {
				return nil, err
			}
		}
	}
	return steps, run("commit", "commit", saved.Plan)
}

// savedPlan is the answer of compact plan.
type savedPlan struct {
	Plan   string
	Rounds [][]int
}
