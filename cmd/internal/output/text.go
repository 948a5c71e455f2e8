package output

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Text returns a value as people read it. JSON has the exact form.
func Text(v any) string {
	switch v := v.(type) {
	case time.Time:
		if v.IsZero() {
			return "never"
		}
		return v.UTC().Format(time.RFC3339)
	case segments.Position:
		if v.IsNone() {
			return "none"
		}
	case segments.Range:
		if v.After.IsNone() {
			return "through " + Text(v.Through)
		}
		return fmt.Sprintf("after %s through %s", v.After, v.Through)
	}
	return fmt.Sprint(v)
}

// Ago returns how long before now a time was, as in "3 hours ago".
func Ago(t, now time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return humanize.RelTime(t, now, "ago", "from now")
}

// TimeAndAge returns a time as Text shows it, followed by how long before now it was.
func TimeAndAge(t, now time.Time) string { return Text(t) + ", " + Ago(t, now) }

// textOf returns the text of a string in JSON: that of a time or position is as Text shows it. With
// a time it also says how long before now it was.
func textOf(value string, now time.Time) string {
	if t, err := time.Parse(time.RFC3339Nano, value); err == nil {
		if now.IsZero() {
			return Text(t)
		}
		return TimeAndAge(t, now)
	}
	if value == segments.None.String() {
		return Text(segments.None)
	}
	return value
}
