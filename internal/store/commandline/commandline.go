// Package commandline writes the commands that advice tells users to run, so that they work when they are pasted.
//
// Advice is written as a template, such as "run `compact repair TOPIC`". TOPIC stands for the topic, FILE for the sync file, and
// ADDRESS for the address of the source.
// Sync.Fill adds the program, the sync file and the store. An error wraps its commands as values; see Run.
package commandline

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/shell"
)

// DefaultFile is the sync file that commands look for in the current folder.
const DefaultFile = "ledgerfold.yaml"

// Sync is how a topic is synced, and how a command finds its store. The zero value is compact with the default file.
type Sync struct {
	Program, File string

	Store        string // the address for --store; "": a sync file or the environment has it
	FileHasStore bool   // commands that read no source need File, too

	From string // the address of the source as a word for a shell, without secrets; "": it is not known

	isRemote bool
}

// Remote returns s for a reader in any folder.
func (s Sync) Remote() Sync {
	s.isRemote = true
	if _, err := os.Stat(s.File); err == nil {
		s.File, _ = filepath.Abs(s.File) // the folder exists
	}
	if _, err := os.Stat(s.Store); err == nil {
		s.Store, _ = filepath.Abs(s.Store)
	}
	return s
}

// IsDefaultFile reports whether a path is that of the default file of the current folder, and that is a regular file.
func IsDefaultFile(path string) bool {
	own, ownErr := os.Stat(path)
	usual, usualErr := os.Stat(DefaultFile)
	return ownErr == nil && usualErr == nil && usual.Mode().IsRegular() && os.SameFile(own, usual)
}

// readsSources has the commands that need the sync file. Each program for a table format has them, and publish.
var readsSources = []string{"sync", "repair", "audit", "plan", "task", "commit"}

// Command returns a command of compact for a topic, which can be empty. The further words must be quoted.
func (s Sync) Command(verb, topic string, words ...string) string {
	if topic != "" {
		words = slices.Insert(words, 0, "TOPIC")
	}
	return s.write("compact", verb, topic, words)
}

// Repair returns the command that repairs a topic, or all topics if that is "".
func (s Sync) Repair(topic string) string { return s.Command("repair", topic) }

// Cycle returns the command that runs a cycle.
func (s Sync) Cycle() string { return s.Command("sync", "") }

// write returns a command whose words can have the placeholder TOPIC.
func (s Sync) write(program, verb, topic string, words []string) string {
	needsFile := program == "compact" && slices.Contains(readsSources, verb)
	if needsFile || (program == "compact" && verb == "publish") {
		program = cmp.Or(s.Program, program)
	}
	line := []string{program, verb}
	var flags []string
	isDefault := s.File == "" || (!s.isRemote && (s.File == DefaultFile || IsDefaultFile(s.File)))
	switch {
	case isDefault:
	case verb == "sync":
		line = append(line, shell.Quote(s.File))
	case needsFile, s.FileHasStore && s.Store == "":
		flags = append(flags, "--sync", shell.Quote(s.File))
	}
	if s.Store != "" {
		flags = append(flags, "--store", shell.Quote(s.Store))
	}

	words = slices.DeleteFunc(slices.Clone(words), func(word string) bool { return word == "FILE" && verb == "sync" })
	if at := slices.Index(words, "ADDRESS"); at > 0 && words[at-1] == "--from" && s.From != "" {
		words[at] = s.From
	}
	at := slices.Index(words, "TOPIC")
	if at >= 0 && topic != "" {
		words[at] = shell.Quote(topic)
	}
	if at != 0 || !strings.HasPrefix(topic, "-") {
		return strings.Join(slices.Concat(line, words, flags), " ")
	}
	end := 1 // of the arguments, which must follow "--" so that the topic is no flag
	for end < len(words) && !strings.HasPrefix(words[end], "-") {
		end++
	}
	return strings.Join(slices.Concat(line, words[end:], flags, []string{"--"}, words[:end]), " ")
}

// Fill returns a template whose commands, which stand in backquotes, can be pasted. Without a topic, TOPIC stays.
func (s Sync) Fill(template, topic string) string {
	parts := strings.Split(template, "`")
	for i := 1; i < len(parts)-1; i += 2 {
		parts[i] = s.fill(parts[i], topic)
	}
	return strings.Join(parts, "`")
}

func (s Sync) fill(command, topic string) string {
	words := strings.Split(command, " ")
	isOurs := len(words) > 1 && (words[0] == "compact" || words[0] == "reader")
	if !isOurs || slices.Contains([]string{"init", "doctor", "help"}, words[1]) || slices.Contains(words, "--help") {
		return command
	}
	return s.write(words[0], words[1], topic, words[2:])
}
