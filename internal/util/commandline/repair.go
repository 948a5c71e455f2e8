package commandline

import (
	"cmp"
	"errors"
	"os"
	"regexp"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// DefaultFile is the sync file that commands look for in the current folder.
const DefaultFile = "ledgerfold.yaml"

// ErrResync is in the chain of each error that a resync can end. So "compact repair" knows what to do without a list of such errors.
var ErrResync = errors.New("`compact repair TOPIC`")

// Resync returns an ErrResync for the verb %w. Its text is the command that repairs a topic, in backquotes.
func Resync(topic string) error { return resyncOf(topic) }

type resyncOf string

func (topic resyncOf) Error() string { return "`" + Sync{}.Repair(string(topic)) + "`" }
func (resyncOf) Unwrap() error       { return ErrResync }

// Sync is how a topic is synced. The zero value is compact with the default file, or a topic without a sync file.
type Sync struct{ Program, File string }

// ProgramFor returns the program that writes a kind of table.
func ProgramFor(kind manifest.PlaceKind) string {
	if kind == manifest.PlaceIceberg {
		return "compact-iceberg"
	}
	return "compact"
}

// file returns the sync file as a command must name it, which is "" for the default file.
func (s Sync) file() string {
	if s.File == "" || s.File == DefaultFile || IsDefaultFile(s.File) {
		return ""
	}
	return shell.Quote(s.File)
}

// Repair returns the command that repairs a topic, or all topics if that is "".
func (s Sync) Repair(topic string) string {
	if topic == "" {
		return s.Command("repair")
	}
	return s.Command("repair " + shell.Quote(topic))
}

// Command returns a command of the program that takes the sync file as a flag. Its words are quoted already.
func (s Sync) Command(words string) string {
	command := cmp.Or(s.Program, "compact") + " " + words
	if file := s.file(); file != "" {
		command += " --sync " + file
	}
	return command
}

// Cycle returns the command that runs a cycle.
func (s Sync) Cycle() string {
	return strings.TrimSpace(cmp.Or(s.Program, "compact") + " sync " + s.file())
}

var placeholders = regexp.MustCompile("`compact [^`]*\\bTOPIC\\b[^`]*`")

// Complete returns a text whose commands can be pasted. They get the topic in place of TOPIC, the program and the sync file.
func (s Sync) Complete(text, topic string) string {
	name := "TOPIC"
	if topic != "" {
		name = shell.Quote(topic)
	}
	text = placeholders.ReplaceAllStringFunc(text, func(command string) string { return strings.Replace(command, " TOPIC", " "+name, 1) })
	repair := "`compact repair " + name
	return strings.NewReplacer(
		repair+"`", "`"+s.Repair(topic)+"`",
		repair+" --missing", "`"+s.Repair(topic)+" --missing",
		"`compact sync FILE", "`"+s.Cycle(),
	).Replace(text)
}

// IsDefaultFile reports whether a path is that of the default file of the current folder, and that is a regular file.
func IsDefaultFile(path string) bool {
	own, ownErr := os.Stat(path)
	usual, usualErr := os.Stat(DefaultFile)
	return ownErr == nil && usualErr == nil && usual.Mode().IsRegular() && os.SameFile(own, usual)
}
