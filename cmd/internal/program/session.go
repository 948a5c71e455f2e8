package program

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/store/throttle"
	"github.com/ledgerfold/ledgerfold/internal/util/blocking"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Session has everything that a command needs: its arguments and flags, the streams, the clock,
// and the log. Its methods open stores and topics.
type Session struct {
	Program string
	Args    []string
	Flags   *cli.Context
	In      io.Reader
	Out     *output.Writer
	Err     io.Writer // removes secrets
	Log     *slog.Logger
	Format  string // of the output: table, json, or one of Command.Formats

	// Interactive is true if a person can answer a question: standard input and Err are terminals.
	Interactive bool

	// Progress is true if Err is a terminal, and shows progress bars.
	Progress bool

	// MaxMemory is the limit in bytes for the topics that are opened from now on; 0: none.
	MaxMemory int64

	console     *console
	hasReadSync bool      // for its store
	topic       string    // the one that the arguments name, or ""
	typed       []string  // names of the flags on the command line
	now         time.Time // of --now, or zero
}

// Now is the time of --now, or of the clock. Retention, lag and versions use it.
func (s *Session) Now() time.Time {
	if !s.now.IsZero() {
		return s.now
	}
	return time.Now().UTC()
}

// The formats that every command has.
const (
	formatTable = "table"
	formatJSON  = "json"
)

// JSON reports whether the output format is JSON.
func (s *Session) JSON() bool { return s.Format == formatJSON }

// Answer prints the answer of a command: as JSON, or as a list of its fields.
func (s *Session) Answer(v any) error {
	if s.JSON() {
		return s.Out.JSON(v)
	}
	l := output.NewList(s.Out).At(s.Now())
	if err := l.AddFields(v); err != nil {
		return err
	}
	return l.Close()
}

// Ask asks a question on the terminal, and returns the line that was typed. The end of the input, and that of
// ctx, are an empty answer.
func (s *Session) Ask(ctx context.Context, question string) string {
	fmt.Fprint(s.Err, fitted(s.Err, output.Escape(question)))
	line, _ := blocking.Call(ctx, func() (string, error) { return bufio.NewReader(s.In).ReadString('\n') })
	if !strings.HasSuffix(line, "\n") { // the next message needs a line of its own
		fmt.Fprintln(s.Err)
	}
	return strings.TrimSpace(line)
}

// begin reads the flags that all commands have.
func (s *Session) begin(cc *cli.Context, c *Command) error {
	s.Program, s.Args, s.Flags = cc.App.Name, cc.Args().Slice(), cc
	if takesTopic := strings.HasPrefix(strings.TrimPrefix(c.Args, "["), "TOPIC"); takesTopic && len(s.Args) == 1 && !names.IsPattern(s.Args[0]) {
		s.topic = s.Args[0]
	}
	for _, name := range cc.LocalFlagNames() {
		// An unset variable of a script must not turn --tag "$TAG" into the newest version.
		if cc.String(name) == "" && name != "key-prefix" && name != "key" { // every key has the empty prefix
			return Usagef("--%s has an empty value", name).WithHint("is a variable not set? Nothing was done")
		}
	}
	var err error
	if s.Format, err = format(cc.String("output"), c.Formats, c.Text || s.Out.IsTerminal()); err != nil {
		return err
	}
	if text := cc.String("now"); text != "" {
		if s.now, err = parseTime(text, time.Now()); err != nil {
			return Usagef("--now: %w", err)
		}
		if s.now.Year() > 9999 {
			return Usagef("--now is %s, want a year up to 9999", text)
		}
	}
	level := slog.LevelWarn
	switch text := cc.String("log-level"); {
	case text != "":
		if err := level.UnmarshalText([]byte(text)); err != nil {
			return Usagef("unknown log level %q; use debug, info, warn or error", text)
		}
	case cc.Bool("quiet"):
		level = slog.LevelError
	}
	s.Progress = s.Progress && !cc.Bool("quiet")
	s.Log, err = newLog(s.Err, cc.String("log-format"), output.IsTerminal(s.console.w), level)
	if err != nil {
		return err
	}
	throttle.WarnTo(s.Log.Warn)
	if !c.NoStore {
		if _, err := s.StoreAddress(cc.Context); err != nil {
			return err
		}
	}
	return s.checkExplicit(c)
}

// Commands says how the commands that this one advises find the same store.
func (s *Session) Commands() commandline.Sync {
	var c commandline.Sync
	if s.IsTyped("store") {
		c.Store = Address(s.Flags.String("store"))
	}
	if s.IsTyped("sync") {
		c.File, c.FileHasStore = s.Flags.String("sync"), true
	}
	return c
}

// withCommands completes the commands in the messages and hints of a failure.
func (s *Session) withCommands(err error) error {
	if s.Flags == nil {
		return err
	}
	failures, areSeveral := errors.AsType[*Failures](err)
	if !areSeveral {
		return s.Commands().Complete(err, s.topic)
	}
	for i, one := range failures.errs {
		failures.errs[i] = s.Commands().Complete(one, s.topic)
	}
	return err
}

// IsTyped reports whether the command line itself has a flag.
func (s *Session) IsTyped(name string) bool { return s.timesTyped(name) > 0 }

// Prefer gives values to flags in place of their variables and defaults. What the command line says stays.
func (s *Session) Prefer(values map[string]string) (err error) {
	for name, value := range values {
		if !s.IsTyped(name) {
			err = errors.Join(err, s.Flags.Set(name, value))
		}
	}
	return err
}

// format returns the format of the output that --output asks for.
func format(text string, more []string, terminal bool) (string, error) {
	formats := append([]string{formatTable, formatJSON}, more...)
	switch {
	case text == "" && terminal:
		return formatTable, nil
	case text == "", text == "ndjson":
		return formatJSON, nil
	case slices.Contains(formats, text):
		return text, nil
	}
	return "", Usagef("this command has no output %q; use %s", text, strings.Join(formats, ", "))
}

// TimeHelp lists what ParseTime reads.
const TimeHelp = "2026-01-02T15:04:05Z, or 2h for two hours ago"

// ParseTime reads a time that a user types.
func (s *Session) ParseTime(text string) (time.Time, error) { return parseTime(text, s.Now()) }

func parseTime(text string, now time.Time) (time.Time, error) {
	if t, err := segments.ParseMillis([]byte(text)); err == nil {
		return t.Time().UTC(), nil
	}
	for _, layout := range []string{time.DateTime + "Z07:00", time.DateTime + "Z07"} { // as psql and DuckDB print times
		if t, err := time.Parse(layout, text); err == nil {
			return t.Truncate(time.Millisecond).UTC(), nil
		}
	}
	if ago, err := manifest.ParseDuration(text); err == nil && ago != manifest.Forever {
		return now.Add(-time.Duration(ago)).UTC(), nil
	}
	if t, ok := likelyTime(text, now); ok {
		return time.Time{}, fmt.Errorf("%q is not exact; write %s", text, t.Format(time.RFC3339))
	}
	return time.Time{}, fmt.Errorf("%q is not a time (want %s)", text, TimeHelp)
}

// likelyTime returns the time that a text without a time zone probably means. A script must say
// which it wants, so it is only suggested.
func likelyTime(text string, now time.Time) (time.Time, bool) {
	today := now.UTC().Truncate(24 * time.Hour)
	switch text {
	case "now":
		return now.UTC(), true
	case "today":
		return today, true
	case "yesterday":
		return today.AddDate(0, 0, -1), true
	case "tomorrow":
		return today.AddDate(0, 0, 1), true
	}
	for _, layout := range []string{time.DateOnly, "2006-01-02T15:04", "2006-01-02T15:04:05", "2006-01-02 15:04", time.DateTime} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	if t, err := time.Parse("15:04", text); err == nil {
		return today.Add(time.Duration(t.Hour())*time.Hour + time.Duration(t.Minute())*time.Minute), true
	}
	return time.Time{}, false
}

// profile writes a CPU profile to a file until stop is called.
func profile(file string) (stop func(), err error) {
	if file == "" {
		return func() {}, nil
	}
	f, err := os.Create(file)
	if err != nil {
		return nil, err
	}
	return func() {
		pprof.StopCPUProfile()
		f.Close()
	}, pprof.StartCPUProfile(f)
}

// Key reads a key from the command line, which is base64 with the flag --key-base64.
func (s *Session) Key(text string) ([]byte, error) {
	if !s.Flags.Bool("key-base64") {
		return []byte(text), nil
	}
	key, err := base64.StdEncoding.Strict().DecodeString(text)
	if err != nil {
		return nil, Usagef("%q is not base64", text)
	}
	return key, nil
}
