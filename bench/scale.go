package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// scaleVariable makes TestScale measure with the options in it, as JSON.
const scaleVariable = "LEDGERFOLD_BENCH_SCALE"

type scaleOptions struct {
	Rows int
	File string // for the result, as JSON: a list of sharedRuns
}

// sharedRun is how long a number of machines took for each step of a run.
type sharedRun struct {
	Machines                           int
	Plan, Hash, Resolve, Write, Commit time.Duration
}

func (r sharedRun) total() seconds { return seconds(r.Plan + r.Hash + r.Resolve + r.Write + r.Commit) }

// runScale shares a plan between machines. The ratio is the efficiency of eight: the time of
// one machine, divided by eight times theirs.
//
// Time is simulated, since eight machines do not fit into one: each request has a connection
// of its own, and processors take no time. So this measures how evenly the tasks share the transfers, and
// what each of them does that others do too. Only tests can simulate time, so it starts one.
func runScale(ctx context.Context, dir string, rows int) (report, error) {
	r := report{columns: []string{"machines", "plan", "hash", "resolve", "write", "commit", "total", "efficiency"}}
	options := scaleOptions{rows, filepath.Join(dir, "result")}
	text, err := json.Marshal(options)
	if err != nil {
		return r, err
	}
	cmd := exec.CommandContext(ctx, "go", "test", "-count=1", "-timeout=0", "-run=^TestScale$", "./bench")
	cmd.Env = append(os.Environ(), scaleVariable+"="+string(text))
	if out, err := cmd.CombinedOutput(); err != nil {
		return r, fmt.Errorf("%w\n%s", err, out)
	}
	result, err := os.ReadFile(options.File)
	if err != nil {
		return r, err
	}
	var runs []sharedRun
	if err := json.Unmarshal(result, &runs); err != nil {
		return r, err
	}
	for _, shared := range runs {
		efficiency := ratio(runs[0].total(), shared.total()) / factor(shared.Machines)
		r.add(shared.Machines, seconds(shared.Plan), seconds(shared.Hash), seconds(shared.Resolve), seconds(shared.Write), seconds(shared.Commit), shared.total(), efficiency)
		r.ratio = float64(efficiency)
	}
	return r, nil
}
