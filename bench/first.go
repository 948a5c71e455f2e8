package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/objstore/file"
)

// runFirst measures how the CPU time of a first compaction grows with its keys, and with the tasks that share it. A quarter of the
// keys change once more. The ratio is that of ten times the keys.
func runFirst(ctx context.Context, dir string, rows int) (report, error) {
	r := report{columns: []string{"keys", "--max-memory", "tasks", "processor", "against the row above", "peak memory"}}
	program, err := build(ctx, dir, "cmd/compact")
	if err != nil {
		return r, err
	}
	keys := max(40, rows)
	pairs := [][2]firstCompaction{
		{{keys / 10, "64MiB", 0}, {keys, "64MiB", 0}},
		{{keys, "512MiB", 1}, {keys, "512MiB", 8}},
	}
	for i, pair := range pairs {
		var used [2]usage
		for k, c := range pair {
			if used[k], err = c.measure(ctx, program, dir); err != nil {
				return r, err
			}
			r.add(c.keys, c.memory, c.tasks, used[k].cpu, ratio(used[k].cpu, used[0].cpu), used[k].peak)
		}
		if i == 0 {
			r.ratio = float64(ratio(used[1].cpu, used[0].cpu))
		}
	}
	return r, nil
}

type firstCompaction struct {
	keys   int
	memory string
	tasks  int // of a saved plan; 0: compact run
}

// measure returns the medians of three runs.
func (c firstCompaction) measure(ctx context.Context, program, dir string) (usage, error) {
	filled, folder := filepath.Join(dir, "filled"), filepath.Join(dir, "store")
	defer os.RemoveAll(filled)
	store, err := file.Open(filled)
	if err != nil {
		return usage{}, err
	}
	t, err := newTopic(ctx, store)
	if err != nil {
		return usage{}, err
	}
	if err := t.fill(ctx, messages{rows: c.keys + c.keys/4, keyOf: eachThenAtRandom(c.keys, c.keys/4), valueBytes: 16}); err != nil {
		return usage{}, err
	}
	var runs []usage
	for range 3 {
		if err := os.CopyFS(folder, os.DirFS(filled)); err != nil {
			return usage{}, err
		}
		u, err := c.once(ctx, program, folder, t.Name())
		if err != nil {
			return usage{}, err
		}
		runs = append(runs, u)
		if err := os.RemoveAll(folder); err != nil {
			return usage{}, err
		}
	}
	return medianUsage(runs), nil
}

// once adds up the processes of one compaction.
func (c firstCompaction) once(ctx context.Context, program, folder, topic string) (all usage, _ error) {
	var out bytes.Buffer
	run := func(args ...string) error {
		cmd := exec.CommandContext(ctx, program, append(args, "--store", folder, "--max-memory", c.memory, "-o", "json")...)
		out.Reset()
		cmd.Stdout = &out
		u, err := finish(cmd)
		all = usage{max(all.peak, u.peak), all.wall + u.wall, all.cpu + u.cpu}
		return err
	}
	if c.tasks == 0 {
		err := run("run", topic)
		return all, err
	}
	if err := run("plan", topic, "--save", "--tasks", strconv.Itoa(c.tasks)); err != nil {
		return all, err
	}
	var saved savedPlan
	if err := json.Unmarshal(out.Bytes(), &saved); err != nil {
		return all, fmt.Errorf("the answer of compact plan: %w", err)
	}
	for _, index := range slices.Concat(saved.Rounds...) {
		if err := run("task", saved.Plan, strconv.Itoa(index)); err != nil {
			return all, err
		}
	}
	err := run("commit", saved.Plan)
	return all, err
}
