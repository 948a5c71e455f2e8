// Package shell quotes the words of commands that a hint suggests.
package shell

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Quote returns a word that a POSIX shell reads as text. Characters that a terminal would not show
// as they are become escapes.
func Quote(text string) string {
	isSpecial := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-.,/:=+@%", r)
	}
	isHidden := func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }
	switch {
	case text != "" && text[0] != '=' && !strings.ContainsFunc(text, isSpecial): // zsh expands =name
		return text
	case !strings.ContainsFunc(text, isHidden):
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	word := []byte("$'")
	for _, b := range []byte(text) {
		if b < ' ' || b > '~' || b == '\'' || b == '\\' {
			word = fmt.Appendf(word, `\%03o`, b)
		} else {
			word = append(word, b)
		}
	}
	return string(word) + "'"
}

// QuoteWithVariables is Quote for a text of a sync file. The shell inserts each ${NAME} in it.
func QuoteWithVariables(text string) string {
	before, rest, hasVariable := strings.Cut(text, "${")
	name, after, isClosed := strings.Cut(rest, "}")
	isNoName := func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	if !hasVariable || !isClosed || strings.ContainsFunc(name, isNoName) {
		return Quote(text)
	}
	word := `"${` + name + `}"`
	if before != "" {
		word = Quote(before) + word
	}
	if after != "" {
		word += QuoteWithVariables(after)
	}
	return word
}
