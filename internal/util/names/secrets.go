package names

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// Masked is what a text shows in place of a password.
const Masked = "***"

// Hider replaces secrets in texts. It is safe for concurrent use.
type Hider struct {
	replacer *strings.Replacer
	words    map[string]bool // secrets that are masked only where they stand alone
	kept     []string        // texts that are shown as they are, although they may have such a word
}

var (
	plainWord = lazy.Regexp(`^[a-z]{4,10}$`)
	nameToken = lazy.Regexp(`%[0-7][[:xdigit:]]|[\w./-]*[\w/-](://)?`) // an escape, a word, a path, a flag or a scheme, without a full stop
	shortFlag = lazy.Regexp(`^-\w`)
)

// NewHider returns what replaces each key of secrets by its value, also where an address or a quoted text has it
// with escapes. Secrets of less than four bytes stay: they would hide parts of common words. For the same reason, a
// Masked secret that is a short plain word, such as "postgres", stays where it is a part of a path, a flag or a scheme.
func NewHider(secrets map[string]string) *Hider {
	h := &Hider{words: make(map[string]bool)}
	forms := make(map[string]string)
	for secret, shown := range secrets {
		switch {
		case len(secret) < 4:
			continue
		case shown == secret:
			h.kept = append(h.kept, secret)
			continue
		case shown == Masked && plainWord().MatchString(secret):
			h.words[secret] = true
			continue
		}
		quoted := strconv.Quote(secret)
		for _, form := range []string{secret, url.QueryEscape(secret), url.PathEscape(secret), quoted[1 : len(quoted)-1]} {
			forms[form] = shown
		}
	}
	// The first match is replaced, and a secret may begin with another one.
	var pairs []string
	for _, form := range slices.SortedFunc(maps.Keys(forms), func(a, b string) int { return len(b) - len(a) }) {
		pairs = append(pairs, form, forms[form])
	}
	h.replacer = strings.NewReplacer(pairs...)
	return h
}

// Replace returns a text without the secrets.
func (h *Hider) Replace(text string) string {
	for _, kept := range h.kept {
		if before, after, has := strings.Cut(text, kept); has {
			return h.Replace(before) + kept + h.Replace(after)
		}
	}
	text = h.replacer.Replace(text)
	if len(h.words) == 0 {
		return text
	}
	return nameToken().ReplaceAllStringFunc(text, func(token string) string {
		if flag := shortFlag().FindString(token); h.words[token[len(flag):]] {
			return flag + Masked
		}
		return token
	})
}
