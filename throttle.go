package ledgerfold

import (
	"log/slog"

	"github.com/ledgerfold/ledgerfold/internal/store/throttle"
)

// A store that throttles is reported to the default log, because a store outlives the jobs that have logs of their own.
func init() { throttle.WarnTo(slog.Warn) }
