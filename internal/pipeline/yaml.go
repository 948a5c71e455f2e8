package pipeline

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ledgerfold/ledgerfold/internal/decode/textfile"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
)

// ErrFile says that the file of a pipeline is wrong. The error has a line for each mistake. Nothing was done.
var ErrFile = errors.New("bad sync file")

// document reads the YAML of a file, and collects its mistakes.
//
// Variables are replaced in parsed values, so no secret can change the structure of the file. But YAML allows neither
// ${VAR} nor the ? of an address between braces. So the parser sees private-use characters in their places.
type document struct {
	name     string
	getenv   func(string) string
	secrets  map[string]string // the reference to a variable, by its value
	mistakes []mistake

	items, bytes int  // read so far; see spend
	hasGivenUp   bool // a limit is exceeded, and the rest of the file is not read
}

// The limits of a file, which docs/reference/sync.md states. They bound the time and the memory for reading it.
const (
	maxFileBytes  = 1 << 20
	maxSources    = 10_000
	maxListValues = 5000 // of one key of a source
	maxMistakes   = 100

	// An alias or a default counts each time that it is used.
	maxExpandedItems = 250_000 // keys and values
	maxExpandedBytes = 8 << 20
	maxMergeDepth    = 32
)

// spend counts a key or a value with so many bytes, and reports whether the file is still within its limits.
// A few lines of anchors that merge each other can stand for billions of keys.
func (d *document) spend(line, bytes int) bool {
	d.items++
	d.bytes += bytes
	if d.items > maxExpandedItems || d.bytes > maxExpandedBytes {
		d.giveUp(line, "with its anchors, defaults and variables expanded, the file has more than %d keys and values, or more than %d MiB",
			maxExpandedItems, maxExpandedBytes>>20)
	}
	return !d.hasGivenUp
}

// giveUp notes the last mistake. Later ones would only be consequences of the unread rest.
func (d *document) giveUp(line int, format string, args ...any) {
	if !d.hasGivenUp {
		d.mistakes = append(d.mistakes, mistake{line, fmt.Sprintf(format, args...)})
	}
	d.hasGivenUp = true
}

type mistake struct {
	line int
	text string
}

var (
	reference = regexp.MustCompile(`\$?\$\{([^{}\n]*)\}`)
	variable  = regexp.MustCompile(`^([A-Za-z_]\w*)(:-(.*))?$`)
	notYAML   = regexp.MustCompile(reference.String() + `|\?`)
	mask      = strings.NewReplacer("{", "\U0010FF00", "}", "\U0010FF01", "?", "\U0010FF02", ",", "\U0010FF03")
	unmask    = strings.NewReplacer("\U0010FF00", "{", "\U0010FF01", "}", "\U0010FF02", "?", "\U0010FF03", ",")
	yamlLine  = regexp.MustCompile(`^yaml: (?:line (\d+): )?`)
)

// parse returns the root of the document, or nil after a mistake.
func (d *document) parse(body []byte) *yaml.Node {
	if len(body) > maxFileBytes {
		d.wrong(0, "it is larger than %d MiB, the limit of a sync file", maxFileBytes>>20)
		return nil
	}
	in, err := textfile.Decode(bufio.NewReader(bytes.NewReader(body)), "", nil)
	if err == nil {
		body, err = io.ReadAll(in)
	}
	var first, second yaml.Node
	decoder := yaml.NewDecoder(strings.NewReader(notYAML.ReplaceAllStringFunc(string(body), mask.Replace)))
	if err == nil {
		if err = decoder.Decode(&first); err == io.EOF {
			d.wrong(1, "the file is empty")
			return nil
		}
	}
	for err == nil {
		if err = decoder.Decode(&second); err == nil && !isNull(second.Content[0]) {
			d.wrong(second.Line, "a second document begins; put all sources into one list")
		}
	}
	if err == io.EOF {
		return first.Content[0]
	}
	text, line := err.Error(), 0
	if m := yamlLine.FindStringSubmatch(text); m != nil {
		text = text[len(m[0]):]
		line, _ = strconv.Atoi(m[1])
	}
	d.wrong(line, "invalid YAML: %s. Indent with spaces, and quote values that begin with a character such as * or %%", text)
	return nil
}

// wrong notes a mistake in a line, or in none if that is 0.
func (d *document) wrong(line int, format string, args ...any) {
	m := mistake{line, fmt.Sprintf(format, args...)}
	switch {
	case d.hasGivenUp, slices.Contains(d.mistakes, m):
	case len(d.mistakes) == maxMistakes:
		d.giveUp(line, "there are more than %d mistakes; the others are not shown", maxMistakes)
	default:
		d.mistakes = append(d.mistakes, m)
	}
}

// unknown notes a key that is none of the known ones.
func (d *document) unknown(e entry, kind string, known []string) {
	if d.hasGivenUp {
		return
	}
	const longestShown = 100
	if len(e.key) > longestShown {
		e.key = e.key[:longestShown] + "..."
	}
	advice := "docs/reference/sync-file.md lists them"
	if nearest := names.Nearest(e.key, known); nearest != "" {
		advice = "did you mean " + nearest + "?"
	}
	if slices.Contains(namesOf(FileKeys), e.key) {
		advice = "it belongs at the top of the file, beside sources"
	}
	if isNull(e.value) && e.value.Value == "" {
		advice += " (between braces, write a value with commas as [a, b] or in quotes)"
	}
	d.wrong(e.line, "unknown %s %q; %s", kind, e.key, advice)
}

func (d *document) err() error {
	if len(d.mistakes) == 0 {
		return nil
	}
	slices.SortStableFunc(d.mistakes, func(a, b mistake) int { return a.line - b.line })
	var lines strings.Builder
	for _, m := range d.mistakes {
		fmt.Fprintf(&lines, "\n%s: %s", place(d.name, m.line), m.text)
	}
	return fmt.Errorf("%w:%s", ErrFile, lines.String())
}

func place(file string, line int) string {
	if line == 0 {
		return file
	}
	return fmt.Sprintf("%s, line %d", file, line)
}

// entry is a key of a mapping with its value.
type entry struct {
	key   string
	line  int
	value *yaml.Node
}

func resolved(n *yaml.Node) *yaml.Node { return cmp.Or(n.Alias, n) }

func isNull(n *yaml.Node) bool { return n.Tag == "!!null" }

// items returns the elements of a list. Any other value is a list of one.
func items(n *yaml.Node) (list []*yaml.Node) {
	if n.Kind != yaml.SequenceNode {
		return []*yaml.Node{n}
	}
	for _, item := range n.Content {
		list = append(list, resolved(item))
	}
	return list
}

// entries returns those of a mapping, with those that << merges into it. outer are the mappings that merge this one.
func (d *document) entries(n *yaml.Node, what string, outer ...*yaml.Node) (own []entry) {
	switch {
	case !d.spend(n.Line, 0), isNull(n):
		return nil
	case n.Kind != yaml.MappingNode:
		d.wrong(n.Line, "%s must be a YAML mapping, such as {name: value}", what)
		return nil
	case slices.Contains(outer, n):
		d.wrong(n.Line, "%s contains itself", what)
		return nil
	case len(outer) > maxMergeDepth:
		d.giveUp(n.Line, "<< is nested more than %d deep", maxMergeDepth)
		return nil
	}
	var merges [][]entry
	lines := make(map[string]int) // of own, by key
	for pair := range slices.Chunk(n.Content, 2) {
		e := entry{unmask.Replace(pair[0].Value), pair[0].Line, resolved(pair[1])}
		if !d.spend(e.line, len(e.key)) {
			return nil
		}
		if e.key == "<<" {
			for _, item := range items(e.value) {
				merges = append(merges, d.entries(item, "what << merges", append(outer, n)...))
			}
		} else if first, isTwice := lines[e.key]; isTwice {
			d.wrong(e.line, "%s is given twice, first in line %d; write several values as [a, b]", e.key, first)
		} else {
			own = append(own, e)
			lines[e.key] = e.line
		}
	}
	slices.Reverse(merges) // the first one wins
	return overlay(append(merges, own)...)
}

func lookUp(list []entry, key string) (entry, bool) {
	if i := slices.IndexFunc(list, func(e entry) bool { return e.key == key }); i >= 0 {
		return list[i], true
	}
	return entry{}, false
}

// overlay returns the entries of all layers in order, without those whose keys a later layer has.
func overlay(layers ...[]entry) (list []entry) {
	topmost := make(map[string]int)
	for i, layer := range layers {
		for _, e := range layer {
			topmost[e.key] = i
		}
	}
	for i, layer := range layers {
		for _, e := range layer {
			if topmost[e.key] == i {
				list = append(list, e)
			}
		}
	}
	return list
}

// written returns the value of an entry with its variables not replaced.
func (e entry) written() string {
	var texts []string
	for _, n := range items(e.value) {
		texts = append(texts, unmask.Replace(n.Value))
	}
	return strings.Join(texts, ", ")
}

// text returns the one value of an entry, or "" after a mistake.
func (d *document) text(e entry) string {
	if !d.spend(e.line, len(e.value.Value)) {
		return ""
	}
	if e.value.Kind != yaml.ScalarNode {
		d.wrong(e.line, "%s takes one value", e.key)
		return ""
	}
	isComplete := true
	text := reference.ReplaceAllStringFunc(e.written(), func(ref string) string {
		value, err := d.expand(ref)
		if err != nil {
			d.wrong(e.line, "%s: %v", e.key, err)
			isComplete = false
		}
		if !d.spend(e.line, len(value)) {
			isComplete = false
			return ""
		}
		return value
	})
	switch {
	case !isComplete:
	case text == "":
		d.wrong(e.line, "%s has no value", e.key)
	case isNull(e.value):
		d.wrong(e.line, "%s has no value, because YAML reads %s as null; for the text, write '%[2]s'", e.key, text)
	default:
		return text
	}
	return ""
}

// texts returns the values of an entry that can have several, without the wrong ones.
func (d *document) texts(e entry) (list []string) {
	if len(e.value.Content) > maxListValues {
		d.giveUp(e.line, "%s has more than %d values", e.key, maxListValues)
		return nil
	}
	for _, e.value = range items(e.value) {
		if text := d.text(e); text != "" {
			list = append(list, text)
		}
	}
	return list
}

// expand returns what ${NAME} or ${NAME:-default} stands for. $${ is the text ${.
func (d *document) expand(ref string) (string, error) {
	if strings.HasPrefix(ref, "$$") {
		return ref[1:], nil
	}
	m := variable.FindStringSubmatch(ref[2 : len(ref)-1])
	if m == nil {
		return "", errors.New("write a variable as ${NAME} or ${NAME:-default}, and the text ${ as $${")
	}
	value := strings.TrimRight(d.getenv(m[1]), "\r\n") // a secret from a file ends in a newline
	switch {
	case value != "":
		d.secrets[value] = "${" + m[1] + "}"
	case m[2] == "":
		return "", fmt.Errorf("the variable %s is not set, or is empty", m[1])
	}
	return cmp.Or(value, m[3]), nil
}
