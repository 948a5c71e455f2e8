package program

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
)

// newLog returns the log for a value of --log-format. Without one, a terminal gets sentences.
func newLog(w io.Writer, format string, isTerminal bool, level slog.Level) (*slog.Logger, error) {
	options := &slog.HandlerOptions{Level: level}
	switch {
	case format == formatJSON:
		return slog.New(slog.NewJSONHandler(w, options)), nil
	case format == "" && isTerminal && level >= slog.LevelWarn: // whoever asks for more wants the times, too
		return slog.New(sentences{level: level, out: &sentenceWriter{w: w, said: make(map[string]time.Time)}}), nil
	case format == "", format == "text":
		return slog.New(slog.NewTextHandler(w, options)), nil
	}
	return nil, Usagef("unknown log format %q; use text or json", format)
}

// sentences is a log for a person:
//
//	warning: orders: the topic is suspect (doubt late_file)
//	  rows of 1.csv were added after those of 2.csv, which is a later file
//	  run `compact repair orders`
type sentences struct {
	level slog.Level
	attrs []slog.Attr
	out   *sentenceWriter
}

// sentenceWriter leaves out what it has just said, since sync --every meets the same problem in each cycle.
type sentenceWriter struct {
	w    io.Writer
	mu   sync.Mutex
	said map[string]time.Time
}

const (
	repeatAfter = time.Hour
	maxSaid     = 1000
)

// explanations are the attributes that get a line of their own.
var explanations = []string{"reason", "columns", "err", "remedy", "hint"}

func (h sentences) Enabled(_ context.Context, level slog.Level) bool { return level >= h.level }

func (h sentences) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = slices.Concat(h.attrs, attrs)
	return h
}

func (h sentences) WithGroup(string) slog.Handler { return h }

func (h sentences) Handle(_ context.Context, r slog.Record) error {
	first := "warning: "
	if r.Level >= slog.LevelError {
		first = "error: "
	}
	var details, lines []string
	for _, a := range slices.AppendSeq(slices.Clone(h.attrs), r.Attrs) {
		switch value := a.Value.Resolve().String(); {
		case value == "":
		case a.Key == "topic":
			first += value + ": "
		case slices.Contains(explanations, a.Key):
			for line := range strings.SplitSeq(value, "\n") {
				lines = append(lines, "  "+output.Escape(line))
			}
		default:
			details = append(details, strings.ReplaceAll(a.Key, "_", " ")+" "+value)
		}
	}
	first += r.Message
	if len(details) > 0 {
		first += " (" + strings.Join(details, ", ") + ")"
	}
	return h.out.say(strings.Join(append([]string{output.Escape(first)}, lines...), "\n"))
}

func (s *sentenceWriter) say(text string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.said[text]) < repeatAfter {
		return nil
	}
	if len(s.said) == maxSaid {
		clear(s.said)
	}
	s.said[text] = time.Now()
	_, err := fmt.Fprintln(s.w, fitted(s.w, text))
	return err
}

// logFailure is explain for a log of JSON lines.
func logFailure(log *slog.Logger, err error) {
	for _, err := range eachFailure(err) {
		p := ProblemOf(err)
		log.Error("failed", "exit_code", int(CodeOf(err)), "err", p.Error, "hint", p.Hint)
	}
}
