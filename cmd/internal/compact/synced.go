package compact

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
)

func syncFlag() cli.Flag {
	return stringFlag("sync", "sync file; requests can then start sync cycles")
}

// syncEvent is what a request can say of a cycle. The file names what is read, and where secrets are sent, so
// nothing of it comes from a request.
type syncEvent struct {
	Shard  string `json:"shard"`
	DryRun bool   `json:"dry_run"`
	Quiet  bool   `json:"quiet"` // answer only with failures: a state of Step Functions takes at most 256 KiB
}

// parseSyncEvent sets in e {"shard":...}, alone or as the member sync. Other members are ignored, so that the event of a
// schedule or a bucket can be used as it is, unless their sender may believe that they change the cycle.
func parseSyncEvent(body []byte, e syncEvent) (_ syncEvent, err error) {
	if len(bytes.TrimSpace(body)) == 0 {
		return e, nil
	}
	var members map[string]json.RawMessage
	if err = json.Unmarshal(body, &members); err == nil {
		err = json.Unmarshal(body, &e)
	}
	if err != nil {
		return e, program.Usagef(`want an event like {"sync":{"shard":"0/4"}}; the file comes from --sync`)
	}
	for _, name := range []string{"file", "store", "defaults", "sources", "from", "topics"} {
		if members[name] != nil {
			return e, program.Usagef("a request for a sync has no %q; the file comes from --sync", name)
		}
	}
	for name := range members {
		if strings.EqualFold(strings.ReplaceAll(name, "-", ""), "dryrun") {
			return e, program.Usagef("a request for a sync has no %q; did you mean dry_run?", name)
		}
	}
	if members["sync"] != nil {
		return parseSyncEvent(members["sync"], e)
	}
	return e, nil
}

// isSync reports whether an event of Lambda asks for a cycle. With a file, all do that ask for nothing else.
func (w *worker) isSync(body []byte) bool {
	var e event
	return json.Unmarshal(body, &e) == nil && (e.Sync != nil || w.syncer != nil && e.Topics == nil && !e.isPlanned())
}

// sync is do for a cycle of the file.
func (w *worker) sync(ctx, lifetime context.Context, body []byte) ([]any, *program.Failures) {
	env := pipeline.Env{Lifetime: lifetime}
	e, err := parseSyncEvent(body, syncEvent{})
	if w.syncer == nil {
		err = program.Missing(errors.New("there is no file to sync; name it with --sync or LEDGERFOLD_SYNC"))
	} else if env.DryRun = e.DryRun; err == nil {
		if env.Shard, err = pipeline.ParseShard(e.Shard); err != nil {
			err = program.Usagef("%w", err)
		}
	}
	if err != nil {
		w.s.Log.Error("failed", "exit_code", int(program.CodeOf(err)), "err", err)
		return refused(err)
	}
	return w.alone(ctx, func() ([]any, *program.Failures) {
		requests, stop := program.WithGrace(lifetime) // it goes on if the client disconnects
		defer stop()
		if end, ends := ctx.Deadline(); ends {
			var cancel func()
			requests, cancel = context.WithDeadline(requests, end)
			defer cancel()
		}
		all, fileErr := []any{}, w.syncer.reload(requests)
		answers, failures := w.syncer.cycle(requests, env, true)
		if failures.Add(fileErr); fileErr != nil {
			all, _ = refused(fileErr)
		}
		w.syncer.logFailures(failures.Unwrap()...)
		for _, a := range answers {
			if !e.Quiet || a.Err != nil {
				all = append(all, a)
			}
		}
		return all, failures
	})
}

// refused is the answer to a request that has failed as a whole.
func refused(err error) ([]any, *program.Failures) {
	failures := new(program.Failures)
	failures.Add(err)
	return []any{failure{State: "failed", Code: program.CodeOf(err), Error: program.Redact(err)}}, failures
}
