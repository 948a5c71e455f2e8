// Package eventtime reads times as files spell them. It reads what has one meaning, and for the
// rest its error names the format that decides. A time without a zone is in UTC.
//
// Where to find it:
//
//   - The unit of numeric event times: unit.go; internal/append/reading/timeunit.go.
package eventtime

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/ncruces/go-strftime"

	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The formats that are neither a unit nor a pattern.
const (
	dayFirst   = "day-first"
	monthFirst = "month-first"
	excel      = "excel"
)

// Parser reads the times of a column. It is for one goroutine.
type Parser struct {
	// Format decides what has several meanings. Times that it does not describe are read as without it.
	Format string

	layout   int // of common, the one that has fitted last
	zone     *time.Location
	lastDate [len(time.DateOnly)]byte // of the last usual time
	midnight int64                    // of that date, in seconds
}

// Check returns an error if there is no such format.
func Check(format string) error {
	if _, isUnit := units[format]; isUnit || format == "" || format == dayFirst || format == monthFirst || format == excel {
		return nil
	}
	if !strings.Contains(format, "%") {
		return fmt.Errorf("time format is %q, want %s, %s, %s, s, ms, us, ns, or a pattern as '%%d/%%m/%%y %%H:%%M'", format, dayFirst, monthFirst, excel)
	}
	if strings.Contains(format, "%Z") || strings.Contains(format, "%+") {
		return fmt.Errorf("time format %q: the name of a zone can mean several offsets; %%z reads an offset", format)
	}
	sample := time.Date(2026, 11, 22, 0, 0, 0, 0, time.UTC)
	t, err := strftime.Parse(format, strftime.Format(format, sample))
	if err != nil {
		return fmt.Errorf("time format %q: %w", format, err)
	}
	if t.Year() != sample.Year() {
		return fmt.Errorf("time format %q has no year", format)
	}
	return nil
}

// Time is what a text says.
type Time struct {
	At segments.Instant

	// IsNumber says that the text is a number. Its meaning can depend on the topic, so At is preliminary, and
	// Numbers.Read has the last word.
	IsNumber bool

	// Former is the number as earlier releases have it in their fingerprints: rounded to milliseconds, and in the unit
	// that the format names or that its own size suggests.
	Former segments.Millis

	number number
	form   form
}

// Earlier returns the time that release 0.3.0 has stored for the text, unless its file had a version counter.
func (t *Time) Earlier() segments.Millis {
	if t.IsNumber && t.form != digitDate && t.form != spreadsheet {
		return t.Former
	}
	return t.At.Millis
}

// common are the layouts that are read without allocating.
var common = []string{
	time.RFC3339, "2006-01-02T15:04:05", time.DateTime, time.DateOnly, "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05Z07",
	"2006-01-02T15:04:05Z0700", "2006-01-02 15:04:05 Z0700", "2006-01-02 15:04:05 UTC", "2006-01-02 15:04",
}

// longest is more bytes than any time has.
const longest = 128

// Parse reads a time.
func (p *Parser) Parse(text []byte) (Time, error) {
	if text = bytes.TrimSpace(text); len(text) > longest {
		return Time{}, p.notATime(string(text[:longest]))
	}
	hasPattern := strings.Contains(p.Format, "%")
	if hasPattern {
		if t, err := strftime.Parse(p.Format, string(text)); err == nil {
			return timeOf(t), nil
		}
	}
	if at, ok := p.parseUsual(text); ok {
		return Time{At: at}, nil
	}
	if isNumber(text) {
		if hasPattern {
			return Time{}, p.notATime(string(text))
		}
		return p.number(text)
	}
	for range common {
		if t, err := time.ParseInLocation(common[p.layout], string(text), time.UTC); err == nil {
			return timeOf(t), nil
		}
		p.layout = (p.layout + 1) % len(common)
	}
	if at, err := segments.ParseInstant(text); err == nil { // with years of more digits
		return Time{At: at}, nil
	}
	if hasPattern {
		return Time{}, p.notATime(string(text))
	}
	t, err := p.spelled(string(text))
	return timeOf(t), err
}

func timeOf(t time.Time) Time { return Time{At: segments.InstantOf(t)} }

func (p *Parser) notATime(text string) error {
	if p.Format != "" {
		return fmt.Errorf("%.64q is not a time of the format %q", text, p.Format)
	}
	return option.Errorf("%.64q is not a time (want one as 2026-01-02T03:04:05.678Z, or a pattern, as in {time-format '%%d/%%m/%%y %%H:%%M'})", text)
}
