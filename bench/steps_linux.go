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
	"strings"
)

// stepBench is a series of steps against a database, in each of which some programs read the same rows once, one after the other. After an
// error the methods do nothing, so only the end of a series checks err.
type stepBench struct {
	*jobBench
	memory     size           // that compact may take
	serverTime func() seconds // the processor time of the server so far

	report report
	err    error

	step        string
	first, last programCost // of the programs in the step
}

// programCost is what a program has used.
type programCost struct {
	usage
	server            seconds // processor time
	requests, commits int64   // of the topics of a cycle
}

func newStepBench(ctx context.Context, dir string, memory size, serverTime func() seconds) (_ *stepBench, err error) {
	b := &stepBench{memory: memory, serverTime: serverTime}
	b.report.columns = []string{"step", "program", "time", "against the first", "processor", "of the server", "memory", "requests", "commits"}
	b.jobBench, err = newJobBench(ctx, dir)
	return b, err
}

// begin begins a step. Its first program is the one that the others are compared with.
func (b *stepBench) begin(step string) {
	b.step = step
	b.first = programCost{}
}

// measure runs a program other than compact sync, and reports it.
func (b *stepBench) measure(program string, run func() (usage, error)) {
	b.run(run)
	b.add(program, "", "")
}

func (b *stepBench) run(run func() (usage, error)) {
	if b.err != nil {
		return
	}
	b.last = programCost{}
	before := b.serverTime()
	b.last.usage, b.err = run()
	b.last.server = b.serverTime() - before
	b.first = cmp.Or(b.first, b.last)
}

func (b *stepBench) add(program string, requests, commits any) {
	c := b.last
	b.report.add(b.step, program, c.wall, ratio(c.wall, b.first.wall), c.cpu, c.server, c.peak, requests, commits)
}

// versions counts the versions of all topics in the store of sync.
func (b *stepBench) versions() int64 {
	files, _ := filepath.Glob(filepath.Join(b.dir, "sync", "*", "m", "*")) // the pattern is valid
	return int64(len(files))
}

// runCompact runs a command that must add a number of messages. Its store is a folder with the name of the command.
func (b *stepBench) runCompact(messages int, command string, arguments ...string) {
	arguments = append(arguments, "--store", filepath.Join(b.dir, command), "--max-memory", fmt.Sprint(int64(b.memory>>20), "MiB"), "--output", "json")
	if folder := os.Getenv("LEDGERFOLD_BENCH_PROFILES"); folder != "" {
		arguments = append(arguments, "--cpuprofile", filepath.Join(folder, command+"-"+strings.ReplaceAll(b.step, " ", "-")+".pprof"))
	}
	var out bytes.Buffer
	b.run(func() (usage, error) {
		cmd := exec.CommandContext(b.ctx, b.compact, append([]string{command}, arguments...)...)
		cmd.Stdout = &out
		return finish(cmd)
	})
	b.report.atMost(fmt.Sprintf("peak memory of %s (%s)", command, b.step), int64(b.last.peak), int64(b.memory))
	added := 0
	for answers := json.NewDecoder(&out); b.err == nil && answers.More(); {
		var answer struct {
			Messages int
			Actual   struct{ Gets, Puts int64 }
		}
		b.err = answers.Decode(&answer)
		added += answer.Messages
		b.last.requests += answer.Actual.Gets + answer.Actual.Puts
	}
	if b.err == nil && added != messages {
		b.err = fmt.Errorf("%s (%s) has added %d messages, want %d", command, b.step, added, messages)
	}
}

// runSync measures a whole cycle of one entry of a sync file.
func (b *stepBench) runSync(entry string, messages int) {
	file := filepath.Join(b.dir, "sync.yaml")
	b.err = cmp.Or(b.err, os.WriteFile(file, []byte("sources: ["+entry+"]\n"), 0o600))
	before := b.versions()
	b.runCompact(messages, "sync", file)
	b.last.commits = b.versions() - before
	b.add("compact sync", b.last.requests, b.last.commits)
}
