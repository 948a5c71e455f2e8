// Package names finds names in what people write and read: misspelt ones, patterns, and secrets.
//
// Where to find it:
//
//   - Masking secrets in messages: secrets.go.
package names

import (
	"regexp"
	"strings"

	"github.com/xrash/smetrics"
)

// Nearest returns the name that looks most like word, or "" if none does.
func Nearest(word string, names []string) (nearest string) {
	for _, name := range names { // in a short word, two swapped letters weigh too much for the measure below
		if len(word) > 2 && len(word) == len(name) && smetrics.WagnerFischer(word, name, 1, 1, 2) <= 2 {
			return name
		}
	}
	const alike = 0.8 // 1 is equal; "read" and "create" have 0.75
	best := alike
	for _, name := range names {
		if s := smetrics.JaroWinkler(strings.ToLower(word), strings.ToLower(name), 0.7, 4); s > best {
			nearest, best = name, s
		}
	}
	return nearest
}

// IsPattern reports whether a name has wildcards.
func IsPattern(name string) bool { return strings.ContainsAny(name, "*?") }

// Pattern returns the expression for whole names in which * is any text, and ? any character. Each * is a group.
func Pattern(text string) *regexp.Regexp {
	quoted := regexp.QuoteMeta(strings.ToValidUTF8(text, "\uFFFD"))
	return regexp.MustCompile("^(?s:" + strings.NewReplacer(`\\`, `\\`, `\*`, "(.*)", `\?`, ".").Replace(quoted) + ")$")
}
