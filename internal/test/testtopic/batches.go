package testtopic

import (
	"runtime"
	"strings"
)

// IsAfterBatch reports whether the report of progress that calls it follows a column batch.
//
// Batches change no result, so nothing that a run returns or stores proves that it has taken one. But the appender reports its
// progress after each batch, on the same goroutine, so the call stack does. If the function in the appender gets another name, the
// tests count no batches and fail.
func IsAfterBatch() bool {
	var callers [16]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for {
		frame, hasMore := frames.Next()
		if strings.HasSuffix(frame.Function, "/appender.(*Appender).passBatch") {
			return true
		}
		if !hasMore {
			return false
		}
	}
}
