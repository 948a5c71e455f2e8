package program

import (
	"cmp"
	"context"
	"embed"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/manifest"
)

//go:embed completion
var scripts embed.FS

// completeWords is the command that the scripts call, with the words of the command line through the
// one that is being typed. It prints the words that can stand there, each with a tab and a
// description.
const completeWords = "__complete"

var shells = []string{"bash", "zsh", "fish", "powershell"}

func (p *Program) completionCommand() Command {
	return Command{
		Name:    "completion",
		Usage:   "print a shell completion script",
		Args:    "SHELL",
		NoStore: true,
		Detail: strings.ReplaceAll(`Add the line for your shell to its startup file:

  bash, zsh    source <(PROGRAM completion bash)
  fish         PROGRAM completion fish | source
  powershell   PROGRAM completion powershell | Out-String | Invoke-Expression

To complete topics, it lists those of --store or LEDGERFOLD_STORE.`, "PROGRAM", p.Name),
		Run: func(_ context.Context, s *Session) error {
			if !slices.Contains(shells, s.Args[0]) {
				return Unknown("shell", s.Args[0], shells)
			}
			script, err := scripts.ReadFile("completion/" + s.Args[0])
			if err != nil {
				return err
			}
			_, err = io.WriteString(s.Out, strings.ReplaceAll(string(script), "PROGRAM", p.Name))
			return err
		},
	}
}

// word is a word that can stand on the command line.
type word struct{ text, help string }

// complete prints the words that can be the last of words.
func (p *Program) complete(ctx context.Context, words []string, out *output.Writer) error {
	if len(words) == 0 {
		return nil
	}
	before, typed := words[:len(words)-1], words[len(words)-1]
	for _, w := range p.candidates(ctx, before, typed) {
		if !strings.HasPrefix(w.text, typed) || output.Escape(w.text) != w.text {
			continue
		}
		help, _, _ := strings.Cut(w.help, "\n")
		if _, err := fmt.Fprintf(out, "%s\t%s\n", w.text, help); err != nil {
			return err
		}
	}
	return nil
}

// candidates returns the words that can follow others. The beginning of the next one decides whether
// it is a flag.
func (p *Program) candidates(ctx context.Context, before []string, typed string) (list []word) {
	commands := p.cliCommands(nil)
	flags, args, err := splitFlags(before, commands)
	if err != nil { // the last word is a flag without its value
		return p.valuesOf(strings.TrimLeft(before[len(before)-1], "-"), args)
	}
	if len(args) == 0 {
		for _, c := range commands {
			list = append(list, word{c.Name, c.Usage})
		}
		return list
	}
	i := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.Name == args[0] })
	if i < 0 {
		return nil
	}
	if strings.HasPrefix(typed, "-") {
		for _, f := range commands[i].VisibleFlags() {
			list = append(list, word{"--" + f.Names()[0], f.(cli.DocGenerationFlag).GetUsage()})
		}
		return list
	}
	for _, name := range argsAt(commands[i].ArgsUsage, len(args)-1) {
		switch {
		case strings.Contains(name, "TOPIC"):
			list = append(list, topicWords(ctx, flags)...)
		case strings.Contains(name, "name=value"):
			list = append(list, settingWords()...)
		case name == "SHELL":
			list = append(list, plainWords(shells...)...)
		}
	}
	return list
}

// argsAt returns the names of the arguments that can be argument i of usage, as "TOPIC [FILE...]".
func argsAt(usage string, i int) (names []string) {
	repeated := false // an argument before this one takes any number of words
	for n, name := range strings.Fields(usage) {
		many := strings.Contains(name, "...")
		if n == i || repeated || many && n < i {
			names = append(names, name)
		}
		repeated = repeated || many
	}
	return names
}

// valuesOf returns the known values of a flag. The shell completes files where there are none.
func (p *Program) valuesOf(flag string, args []string) []word {
	switch flag {
	case "output", "o":
		formats := []string{formatTable, formatJSON}
		for _, c := range p.Commands {
			if len(args) > 0 && c.Name == args[0] {
				formats = append(formats, c.Formats...)
			}
		}
		return plainWords(formats...)
	case "log-level":
		return plainWords("debug", "info", "warn", "error")
	case "isolation":
		return plainWords("read-committed", "read-uncommitted")
	case "set":
		return settingWords()
	}
	return nil
}

func plainWords(texts ...string) (list []word) {
	for _, text := range texts {
		list = append(list, word{text, ""})
	}
	return list
}

func settingWords() (list []word) {
	for _, name := range manifest.SettingNames() {
		list = append(list, word{name + "=", ""})
	}
	return list
}

// topicWords returns the topics of the store. Nobody waits long for a completion, and an error is
// none of the user's business yet.
func topicWords(ctx context.Context, flags []string) (list []word) {
	address := os.Getenv("LEDGERFOLD_STORE")
	for i, f := range flags {
		name, value, joined := strings.Cut(strings.TrimLeft(f, "-"), "=")
		if name == "store" && !joined && i+1 < len(flags) {
			value = flags[i+1]
		}
		if name == "store" {
			address = value
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if address == "" {
		address, _ = defaultStore(ctx)
	}
	store, err := OpenStore(ctx, cmp.Or(address, "."), os.Getenv)
	if err != nil || address == "" {
		return nil
	}
	for name, err := range manifest.Names(ctx, store) {
		if err != nil {
			return nil
		}
		list = append(list, word{name, "topic"})
	}
	return list
}
