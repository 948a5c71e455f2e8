package program

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// ListFlag returns a flag that can be repeated. Its values are exactly what was typed. By default urfave/cli
// trims them, which would turn the key "ann " into the key of another customer.
func ListFlag(name, usage string) *cli.StringSliceFlag {
	return &cli.StringSliceFlag{Name: name, Usage: usage, KeepSpace: true}
}

// namesOf is flag.Names, which runs a regular expression for each name. A program has about a thousand flags.
func namesOf(flag cli.Flag) []string {
	switch f := flag.(type) {
	case *cli.StringFlag:
		return append([]string{f.Name}, f.Aliases...)
	case *cli.BoolFlag:
		return append([]string{f.Name}, f.Aliases...)
	}
	return flag.Names()
}

// For each value that it looks up, urfave/cli asks all flags of the command for their names. These types answer quickly. They
// embed the concrete flags, because urfave/cli also looks for optional methods.
type (
	quickStringFlag struct{ *cli.StringFlag }
	quickBoolFlag   struct{ *cli.BoolFlag }
)

func (f quickStringFlag) Names() []string { return namesOf(f.StringFlag) }

func (f quickBoolFlag) Names() []string { return namesOf(f.BoolFlag) }

// withQuickNames returns flags for the command that runs.
func withQuickNames(flags []cli.Flag) (quick []cli.Flag) {
	for _, flag := range flags {
		switch f := flag.(type) {
		case *cli.StringFlag:
			flag = quickStringFlag{f}
		case *cli.BoolFlag:
			flag = quickBoolFlag{f}
		}
		quick = append(quick, flag)
	}
	return quick
}

// variableOf returns the name of the environment variable of a flag.
func variableOf(flag string) string {
	return "LEDGERFOLD_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// withVariable lets a flag be set by its environment variable, too. An empty variable is
// not set.
func withVariable(flag cli.Flag) cli.Flag {
	name := variableOf(namesOf(flag)[0])
	if text, set := os.LookupEnv(name); set && text == "" {
		return flag
	}
	switch f := flag.(type) {
	case *cli.StringFlag:
		f.EnvVars = []string{name}
	case *cli.BoolFlag:
		f.EnvVars = []string{name}
	case *cli.Int64Flag:
		f.EnvVars = []string{name}
	case *cli.StringSliceFlag:
		f.EnvVars = []string{name}
	default:
		panic(fmt.Sprintf("flag %s of type %T has no variable", namesOf(flag)[0], flag))
	}
	return flag
}

// allFlags returns the flags of c and those of all commands, with their variables.
func (c *Command) allFlags() []cli.Flag {
	isSync := func(f cli.Flag) bool { return namesOf(f)[0] == "sync" }
	common, readsSyncFile := CommonFlags(), slices.ContainsFunc(c.Flags, isSync)
	if readsSyncFile {
		common = slices.DeleteFunc(common, isSync)
	}
	flags := slices.Concat(c.Flags, common)
	for i, flag := range flags {
		if f, ok := flag.(*cli.BoolFlag); ok {
			f.DisableDefaultText = true
		}
		onlyFindsStore := isSync(flag) && !readsSyncFile // LEDGERFOLD_SYNC must not give such commands another store
		if !slices.Contains(c.Explicit, namesOf(flag)[0]) && !onlyFindsStore {
			flags[i] = withVariable(flag)
		}
	}
	return flags
}

// checkExplicit warns of the variables that c ignores. It also refuses a second value for one of the
// Explicit flags that is no list, because that value would silently replace the first.
func (s *Session) checkExplicit(c *Command) error {
	for _, flag := range c.Flags {
		name := namesOf(flag)[0]
		if !slices.Contains(c.Explicit, name) {
			continue
		}
		count := s.timesTyped(name)
		if _, isSingle := flag.(*cli.StringFlag); isSingle && count > 1 {
			return Usagef("--%s is given %d times, and takes one value", name, count).WithHint("run the command once for each. Nothing was done")
		}
		if variable := variableOf(name); count == 0 && os.Getenv(variable) != "" {
			s.Log.Warn("a variable is ignored, because only the command line says what is destroyed", "variable", variable, "flag", "--"+name)
		}
	}
	return nil
}

// timesTyped returns how often the command line has a flag.
func (s *Session) timesTyped(name string) (count int) {
	for _, typed := range s.typed {
		if typed == name {
			count++
		}
	}
	return count
}

// flagNames returns the names of the flags that splitFlags has found. The value of a flag is no name, even
// if it looks like one, as the key "-h" does.
func flagNames(flags []string, commands []*cli.Command) (names []string) {
	for i := 0; i < len(flags); i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(flags[i], "-"), "=")
		names = append(names, name)
		if !hasValue && takesValue(name, commands) {
			i++
		}
	}
	return names
}
