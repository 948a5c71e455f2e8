// Package lazy has regular expressions that are compiled on first use. A short command uses few of the expressions in
// the program, and compiling the large ones at startup would be a noticeable part of its CPU time.
package lazy

import (
	"regexp"
	"sync"
)

// Regexp returns a function that compiles an expression once. That function panics if the expression is invalid.
func Regexp(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}
