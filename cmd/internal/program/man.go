package program

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// manCommand prints the manual page.
func (p *Program) manCommand() Command {
	return Command{
		Name:    "man",
		Usage:   "print the manual page, with all commands and flags",
		NoStore: true,
		Detail: strings.ReplaceAll(`Examples:
  PROGRAM man | man -l -
  PROGRAM man > /usr/local/share/man/man1/PROGRAM.1`, "PROGRAM", p.Name),
		Run: func(_ context.Context, s *Session) error {
			app := p.app(s)
			app.Flags = CommonFlags() // once, not for each command
			for _, c := range app.Commands {
				c.UsageText = strings.TrimSpace(p.Name+" "+c.Name+" "+c.ArgsUsage) + "\n\n" + c.Description
				c.Flags = slices.DeleteFunc(c.Flags, func(f cli.Flag) bool {
					return slices.ContainsFunc(app.Flags, func(common cli.Flag) bool { return common.Names()[0] == f.Names()[0] && usageOf(common) == usageOf(f) })
				})
			}
			page, err := app.ToManWithSection(1)
			if err == nil {
				_, err = io.WriteString(s.Out, page)
			}
			return err
		},
	}
}

func usageOf(f cli.Flag) string { return f.(cli.DocGenerationFlag).GetUsage() }
