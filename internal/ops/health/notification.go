package health

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Notification returns the body of a message about the changes of a store, in the form that the service at an address takes.
func Notification(address, store string, changes []Change) []byte {
	host, path := "", ""
	if u, err := url.Parse(address); err == nil {
		host, path = "."+strings.ToLower(u.Hostname()), u.Path
	}
	isAt := func(domains ...string) bool {
		return slices.ContainsFunc(domains, func(domain string) bool { return strings.HasSuffix(host, "."+domain) })
	}
	type object = map[string]any
	var message any
	switch {
	case isAt("discord.com", "discordapp.com") && !strings.HasSuffix(path, "/slack"):
		const mostCharacters, withoutEmbeds = 2000, 4
		message = object{"content": textOf(store, changes, asCode, mostCharacters), "allowed_mentions": object{"parse": []string{}}, "flags": withoutEmbeds}
	case isAt("chat.googleapis.com"): // it refuses other members, and knows no escapes
		noMention := strings.NewReplacer("<", "‹", ">", "›")
		message = object{"text": noMention.Replace(textOf(store, changes, asCode, 4000))}
	case isAt("webhook.office.com", "logic.azure.com", "api.powerplatform.com"): // Teams
		var body []object
		for line := range strings.SplitSeq(textOf(store, changes, oneLine, 4000), "\n") {
			body = append(body, object{"type": "RichTextBlock", "inlines": []object{{"type": "TextRun", "text": line}}}) // it has no Markdown
		}
		card := object{"$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2", "body": body}
		message = object{"type": "message", "attachments": []object{{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}}}
	default: // Slack ignores the other members
		escapes := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
		message = object{"text": escapes.Replace(textOf(store, changes, asCode, 4000)), "store": store, "changes": changes}
	}
	body, _ := json.Marshal(message) // it has only plain values
	return body
}

// textOf returns a line for each change, in so many characters at most. Topics of one source that have changed alike share a line.
// quote gets each text that can come from users.
func textOf(store string, changes []Change, quote func(string) string, most int) string {
	const mostLines, roomForRest, mostInCause = 10, 60, 400
	var lines []string
	for len(changes) > 0 && len(lines) < mostLines {
		first := changes[0]
		isAlike := func(c Change) bool {
			return c.Topic != "" && c.Source == first.Source && c.Cause == first.Cause && c.predicate == first.predicate && c.lostColumn == first.lostColumn
		}
		others := changes[1:]
		if first.Topic != "" {
			others = slices.DeleteFunc(slices.Clone(others), isAlike)
		}
		line := "Ledgerfold: " + quote(Subject{first.Topic, first.Source, first.Hold, first.File}.Name()) + " " + first.predicate
		if first.Cause != "" {
			line += ": " + quote(shorten(first.Cause, mostInCause))
		}
		line += "."
		if first.lostColumn != "" {
			line += " It has also lost a column: " + quote(shorten(first.lostColumn, mostInCause)) + "."
		}
		if more := len(changes) - len(others) - 1; more > 0 {
			line += fmt.Sprintf(" The same holds for %d more.", more)
		}
		if first.Command != "" {
			line += " Run " + code(first.Command) + "."
		}
		if first.caveat != "" {
			line += " But " + quote(first.caveat) + "."
		}
		if len(lines) == 0 && store != "" {
			line += " Store: " + quote(store)
		}
		most -= utf8.RuneCountInString(line) + 1
		if most < roomForRest && len(lines) > 0 {
			break
		}
		lines, changes = append(lines, line), others
	}
	if len(changes) > 0 {
		lines = append(lines, fmt.Sprintf("The health of %d more has changed. Run `compact status`.", len(changes)))
	}
	return strings.Join(lines, "\n")
}

func shorten(text string, most int) string {
	if runes := []rune(text); len(runes) > most {
		return string(runes[:most]) + "…"
	}
	return text
}

// oneLine replaces the characters that a chat would not show as they are.
func oneLine(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}

func code(text string) string { return "`" + strings.ReplaceAll(oneLine(text), "`", "'") + "`" }

// asCode marks a text as code, in which chats make no links, mentions or styles, unless it has only plain words.
func asCode(text string) string {
	isSpecial := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(" ,;'-", r)
	}
	if strings.ContainsFunc(text, isSpecial) {
		return code(text)
	}
	return text
}
