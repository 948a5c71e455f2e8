package program

import (
	"fmt"
	"io"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	trim "github.com/jedib0t/go-pretty/v6/text"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
)

// Unit is what a progress bar counts.
type Unit int

// The units.
const (
	Steps Unit = iota
	Bytes
)

// Bar shows on a terminal how far work has come. A nil Bar shows nothing.
type Bar struct {
	console *console
	name    string
	total   int64
	unit    Unit
	began   time.Time

	// Protected by the mutex of console.
	done  int64
	shown time.Time
}

// NewBar starts a bar for total steps or bytes; 0 means that the total is unknown. It returns
// nil if standard error is not a terminal.
func (s *Session) NewBar(name string, total int64, unit Unit) *Bar {
	if !s.Progress {
		return nil
	}
	return &Bar{console: s.console, name: output.Escape(name), total: total, unit: unit, began: time.Now()}
}

// Add counts n more. It can be called from several goroutines.
func (b *Bar) Add(n int64) {
	if b == nil {
		return
	}
	b.console.mu.Lock()
	defer b.console.mu.Unlock()
	b.done += n
	if time.Since(b.shown) < 100*time.Millisecond {
		return
	}
	b.shown = time.Now()
	text := b.text(b.shown.Sub(b.began))
	if n := b.console.columns(); n > 0 {
		text = trim.Trim(text, n-1) // a bar of two lines could not be cleared
	}
	fmt.Fprint(b.console.w, clearLine+text)
	b.console.hasBar = true
}

// text says how far the work is after some time. A rate needs a second to mean anything.
func (b *Bar) text(elapsed time.Duration) string {
	var parts []string
	hasRate := elapsed >= time.Second && b.done > 0
	perSecond := float64(b.done) / elapsed.Seconds()
	size := func(n int64) string { return humanize.IBytes(uint64(n)) }
	switch {
	case b.unit == Steps && b.total > 0:
		parts = append(parts, fmt.Sprintf("%d%%", min(100, 100*b.done/b.total)))
	case b.unit == Steps:
		parts = append(parts, humanize.Comma(b.done))
	case b.total > 0:
		parts = append(parts, size(b.done)+" of "+size(b.total))
	case b.done > 0:
		parts = append(parts, size(b.done))
	}
	if hasRate && b.unit == Bytes {
		parts = append(parts, size(int64(perSecond))+"/s")
	}
	if hasRate && b.total > b.done {
		left := time.Duration(math.Ceil(float64(b.total-b.done)/perSecond)) * time.Second
		parts = append(parts, left.String()+" left")
	}
	return strings.TrimSpace(b.name + "  " + strings.Join(parts, ", "))
}

// Close removes the bar from the terminal.
func (b *Bar) Close() {
	if b != nil {
		_, _ = b.console.Write(nil)
	}
}

// clearLine is the command of terminals that deletes the line of the cursor.
const clearLine = "\r\x1b[K"

// console is standard error. A log line or an error replaces the progress bar, which appears
// again below it.
type console struct {
	w io.Writer

	mu     sync.Mutex
	hasBar bool // the last line is a bar
}

func (c *console) columns() int { return output.Columns(c.w) }

func (c *console) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasBar {
		fmt.Fprint(c.w, clearLine)
		c.hasBar = false
	}
	return c.w.Write(p)
}
