package throttle

import (
	"sync"
	"time"
)

const warnEvery = time.Minute

// warnings belong to the process: a job may open one bucket several times, through public functions that take no log.
var warnings = struct {
	sync.Mutex
	log  func(message string, attrs ...any)
	last map[string]time.Time // by the name of the store
}{last: make(map[string]time.Time)}

// WarnTo sets the log for the warnings of all limiters. log is a method such as slog.Logger.Warn, or nil.
func WarnTo(log func(message string, attrs ...any)) {
	warnings.Lock()
	defer warnings.Unlock()
	warnings.log = log
	clear(warnings.last)
}

// warn tells the user that a store throttles, unless it has just done so.
func warn(store string, refusal *Refusal) {
	warnings.Lock()
	defer warnings.Unlock()
	if warnings.log == nil || time.Since(warnings.last[store]) < warnEvery {
		return
	}
	warnings.last[store] = time.Now()
	warnings.log("the store throttles requests, so the job slows down", "store", store, "reason", refusal.Answer)
}
