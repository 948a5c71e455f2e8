package cases

import (
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/compact"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/cmd/internal/reader"
)

func TestTheManualPageHasEveryCommandAndFlag(t *testing.T) {
	t.Setenv("LEDGERFOLD_STORE", "")
	for _, p := range []*program.Program{compact.Program(), reader.Program()} {
		var page, errs strings.Builder
		if code := p.Run(t.Context(), []string{"man"}, program.Streams{Out: &page, Err: &errs}); code != program.Done {
			t.Fatalf("%s man: exit %d\n%s", p.Name, code, errs.String())
		}
		_, rest, _ := strings.Cut(page.String(), ".SH COMMANDS\n")
		for _, c := range p.Commands {
			var found bool
			if _, rest, found = strings.Cut(rest, ".SH "+c.Name+"\n"); !found {
				t.Errorf("%s has no section %s", p.Name, c.Name)
			}
			section, _, _ := strings.Cut(rest, ".SH ")
			for _, f := range c.Flags {
				if !strings.Contains(section, "\\fB--"+f.Names()[0]) {
					t.Errorf("the section %s %s does not have --%s", p.Name, c.Name, f.Names()[0])
				}
			}
		}
		if !strings.Contains(page.String(), `\fB--store`) {
			t.Errorf("%s does not have the flags of all commands", p.Name)
		}
	}
}

func TestEachProgramKnowsTheCommandsOfTheOther(t *testing.T) {
	c, r := compact.Program(), reader.Program()
	for _, pair := range [][2]*program.Program{{c, r}, {r, c}} {
		p, other := pair[0], pair[1]
		var want []string
		for _, command := range other.Commands {
			if !p.Has(command.Name) {
				want = append(want, command.Name)
			}
		}
		if p.Other != other.Name || !slices.Equal(p.OtherCommands, want) {
			t.Errorf("%s knows %q of %s, want %q", p.Name, p.OtherCommands, p.Other, want)
		}
	}
}

// A program separates flags from arguments before it knows the command.
func TestAFlagTakesAValueInAllCommandsOrInNone(t *testing.T) {
	for _, p := range []*program.Program{compact.Program(), reader.Program()} {
		takesValue := make(map[string]bool)
		for _, c := range p.Commands {
			for _, f := range c.Flags {
				name, takes := f.Names()[0], f.(cli.DocGenerationFlag).TakesValue()
				if other, isKnown := takesValue[name]; isKnown && other != takes {
					t.Errorf("--%s of %s %s differs from that of an earlier command", name, p.Name, c.Name)
				}
				takesValue[name] = takes
			}
		}
	}
}
