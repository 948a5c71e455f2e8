package program

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/wrap"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"

	"github.com/ledgerfold/ledgerfold/internal/source"
)

// Everyday is the group of the commands that the help of a large program lists without --all.
const Everyday = "Everyday commands"

const testOptions = "Options for tests"

// RareOptions is the group of the flags that few people need, apart from those for tests and dumps.
const RareOptions = "Rare options"

// isRare reports whether the help lists a section of flags only with --all.
func isRare(s Section) bool {
	return s.Title == testOptions || s.Title == RareOptions || s.Title == source.GroupPulsarFiles
}

// Group gives commands the heading under which the help lists them.
func Group(title string, commands ...Command) []Command {
	for i := range commands {
		commands[i].Group = title
	}
	return commands
}

// FlagGroup gives flags the heading under which the help lists them.
func FlagGroup(title string, flags ...cli.Flag) []cli.Flag {
	for _, flag := range flags {
		switch f := flag.(type) {
		case *cli.StringFlag:
			f.Category = title
		case *cli.BoolFlag:
			f.Category = title
		case *cli.Int64Flag:
			f.Category = title
		case *cli.StringSliceFlag:
			f.Category = title
		}
	}
	return flags
}

// Section is a list under a heading, in the help and in the reference pages.
type Section struct {
	Title string
	Items []Item
}

// Item is a command or a flag with its description.
type Item struct{ Name, Text string }

func addItem(sections []Section, title string, item Item) []Section {
	i := slices.IndexFunc(sections, func(s Section) bool { return s.Title == title })
	if i < 0 {
		return append(sections, Section{title, []Item{item}})
	}
	sections[i].Items = append(sections[i].Items, item)
	return sections
}

// CommandSections returns commands by their groups, in the order in which the groups first appear.
func CommandSections(commands []Command) (sections []Section) {
	for _, c := range commands {
		sections = addItem(sections, cmp.Or(c.Group, "Commands"), Item{c.Name, c.Usage})
	}
	return sections
}

// FlagSections returns the visible flags by their groups. Flags without a group come first.
func FlagSections(flags []cli.Flag) []Section {
	sections := []Section{{Title: "Options"}}
	for _, f := range flags {
		if f.(cli.VisibleFlag).IsVisible() {
			sections = addItem(sections, cmp.Or(f.(cli.CategorizableFlag).GetCategory(), "Options"), flagItem(f))
		}
	}
	return slices.DeleteFunc(sections, func(s Section) bool { return len(s.Items) == 0 })
}

func flagItem(flag cli.Flag) Item {
	f := flag.(cli.DocGenerationFlag)
	item := Item{"--" + strings.Join(f.Names(), ", -"), f.GetUsage()}
	if !f.TakesValue() {
		return item
	}
	item.Name += " VALUE"
	if _, isList := flag.(*cli.StringSliceFlag); isList {
		item.Text += " (repeatable)"
	}
	if preset := strings.Trim(f.GetDefaultText(), `"`); preset != "" {
		item.Text += " (default: " + preset + ")"
	}
	return item
}

const programHelp = `Commands find the store in --store, in LEDGERFOLD_STORE, or in ./ledgerfold.yaml.

Exit codes:
  0         success, or nothing to do
  1         other failure
  2         wrong usage, settings or credentials
  3         not found
  4         temporary failure; run the command again
  5         conflict with another writer, or the name is taken
  6         bad input or corrupt data
  130, 143  stopped by a signal`

// help returns the overview of a program.
func (p *Program) help(width int, all bool) string {
	const manyCommands = 20
	h := helpPage{width: width}
	h.prose(p.Name + ": " + p.Usage)
	h.prose("USAGE\n  " + p.Name + " COMMAND [arguments] [options]")
	h.prose(p.Detail)
	sections, hint := CommandSections(p.allCommands()), "Run `"+p.Name+" help COMMAND` for examples and options"
	if !all && len(p.Commands) > manyCommands {
		h.sections(slices.DeleteFunc(sections, func(s Section) bool { return s.Title != Everyday }))
		h.prose(hint + ", and `" + p.Name + " help --all` for the other commands and the exit codes.")
		return h.String()
	}
	h.sections(sections)
	h.prose(hint + ". " + programHelp)
	return h.String()
}

// help returns the help of a command of a program.
func (c *Command) help(program string, width int, all bool) string {
	name := program + " " + c.Name
	flags := c.allFlags()
	h := helpPage{width: width}
	h.prose(name + ": " + c.Usage)
	h.prose("USAGE\n  " + strings.TrimSpace(name+" "+c.Args) + " [options]")
	h.prose(c.Detail)
	sections := FlagSections(flags)
	if !all {
		sections = slices.DeleteFunc(sections, isRare)
	}
	h.sections(sections)
	variables := "Each option has an environment variable, such as LEDGERFOLD_LOG_LEVEL for --log-level"
	if len(c.Explicit) > 0 {
		variables += ", except --" + strings.Join(c.Explicit, ", --")
	}
	if !all {
		variables += ". `" + program + " help " + c.Name + " --all` also lists the rare options"
	}
	h.prose(variables + ".")
	return h.String()
}

// helpWidth returns the line length for a terminal with so many columns, or for a pipe if that is 0.
func helpWidth(columns int) int {
	const narrowest, inPipe, widest = 40, 80, 110
	if n, err := strconv.Atoi(os.Getenv("COLUMNS")); err == nil && n > 0 {
		return max(n, narrowest)
	}
	return min(max(cmp.Or(columns, inPipe), narrowest), widest)
}

// helpPage lays out blocks of text, with an empty line between them.
type helpPage struct {
	width int
	lines []string
}

func (h *helpPage) String() string { return strings.TrimSpace(strings.Join(h.lines, "\n")) + "\n" }

func (h *helpPage) sections(sections []Section) {
	longest := 0
	for _, s := range sections {
		for _, item := range s.Items {
			longest = max(longest, len(item.Name))
		}
	}
	for _, s := range sections {
		h.lines = append(h.lines, "", strings.ToUpper(s.Title))
		for _, item := range s.Items {
			h.hanging(fmt.Sprintf("  %-*s  ", longest, item.Name), item.Text)
		}
	}
}

// hanging adds a label with a wrapped text beside it, or below it if there is too little room.
func (h *helpPage) hanging(label, text string) {
	const leastRoom = 30
	if text == "" || h.width-len(label) < leastRoom {
		h.lines = append(h.lines, strings.TrimRight(label, " "))
		label = "      "
	}
	for _, line := range wrap.Lines(text, h.width-len(label)) {
		h.lines = append(h.lines, label+line)
		label = strings.Repeat(" ", len(label))
	}
}

// labelOfRow matches the first of two columns in an indented line.
var labelOfRow = lazy.Regexp(`^ +\S.*?  +`)

// prose adds a text in the form of Command.Detail.
func (h *helpPage) prose(text string) {
	if text == "" {
		return
	}
	h.lines = append(h.lines, "")
	for lines := strings.Split(text, "\n"); len(lines) > 0; {
		label := labelOfRow().FindString(lines[0])
		end := 1
		if indentOf(lines[0]) != 0 && label == "" {
			h.lines = append(h.lines, lines[0])
		} else {
			for end < len(lines) && indentOf(lines[end]) == len(label) {
				end++
			}
			h.hanging(label, strings.Join(lines[:end], " ")[len(label):])
		}
		lines = lines[end:]
	}
}

// indentOf returns the number of spaces before the text of a line, or -1 if it is blank.
func indentOf(line string) int {
	return strings.IndexFunc(line, func(r rune) bool { return r != ' ' })
}
