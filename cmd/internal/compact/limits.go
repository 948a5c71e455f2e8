package compact

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/heap/hugepages"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// limitFlags limit the time and the memory of commands that compact topics.
func limitFlags() []cli.Flag {
	return program.FlagGroup("Limits",
		&cli.StringFlag{Name: "max-duration", Value: "forever", Usage: "time limit, such as 90s or 15m; work that is finished by then is committed"},
		memoryFlag(),
	)
}

func memoryFlag() cli.Flag {
	return stringFlag("max-memory", "memory limit, such as 256MiB or 2GiB (default: the limit of the container or Lambda function)")
}

// limits returns what limitFlags set.
func limits(s *program.Session) (maxMemory int64, maxDuration manifest.Duration, err error) {
	if maxMemory, err = memory(s); err != nil {
		return 0, 0, err
	}
	if s.Flags.Value("max-duration") == nil { // the commands of a backfill have none
		return maxMemory, manifest.Forever, nil
	}
	if maxDuration, err = duration(s, "max-duration"); err == nil && maxDuration <= 0 {
		err = program.Usagef("--max-duration leaves no time; use 90s, 15m, or forever")
	}
	return maxMemory, maxDuration, err
}

// duration returns the value of a flag.
func duration(s *program.Session, flag string) (manifest.Duration, error) {
	d, err := manifest.ParseDuration(s.Flags.String(flag))
	if err != nil {
		return 0, program.Usagef("--%s: %w", flag, err)
	}
	return d, nil
}

// coreMemory is the memory for each core that is used, in bytes. Each has its own batches and codecs.
const coreMemory = 64 << 20

// codeMemory bounds how much of the program file is resident, in bytes. The Go runtime does not count it.
// RssFile in /proc/PID/status reaches 45 MiB in a sync from Postgres.
const codeMemory = 50 << 20

// leastHeap is what the Go runtime needs for a large job, in bytes. With less it collects all the time, and the process is no smaller.
const leastHeap = 56 << 20

// memory returns how much memory the process may use: --max-memory, or the limit of AWS Lambda
// or of the container, or 0 for no limit. It also sets the limit of the Go runtime, unless
// GOMEMLIMIT is set: nine tenths of the memory, because the runtime does not count all of it.
func memory(s *program.Session) (int64, error) {
	text := s.Flags.String("max-memory")
	if mib := os.Getenv("AWS_LAMBDA_FUNCTION_MEMORY_SIZE"); text == "" && mib != "" {
		text = mib + "MiB"
	}
	var n int64
	var err error
	if text != "" {
		if n, err = jobs.ParseMemory(text); err != nil {
			return 0, program.Usagef("--max-memory: %w", err)
		}
	} else if limit, err := memlimit.FromCgroup(); err != nil || limit > math.MaxInt64 {
		return 0, nil // no limit, or not on Linux
	} else {
		n = int64(limit)
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		heapBytes := min(n-n/10, max(n-codeMemory, leastHeap)) // of little memory, the code takes more than a tenth
		debug.SetMemoryLimit(heapBytes)
		hugepages.Limit(heapBytes)
	}
	if n < 2*coreMemory {
		s.Log.Warn("a limit of memory below 128 MiB holds only for small inputs or a small segment_bytes", "max_memory", n)
	}
	if cores := max(2, n/coreMemory); cores < int64(runtime.GOMAXPROCS(0)) {
		runtime.GOMAXPROCS(int(cores))
	}
	return n, nil
}
