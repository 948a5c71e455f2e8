package surface

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// facts is a set of lines. Each says as little as it can, so that a compatible change only adds some.
type facts map[string]bool

func (f facts) add(format string, args ...any) { f[fmt.Sprintf(format, args...)] = true }

var (
	commandList = regexp.MustCompile(`(?m)^[A-Z ]+\n(?:  .*\n)+`)
	commandLine = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*)  `)
	usageLine   = regexp.MustCompile(`USAGE\n  \S+ \S+(.*) \[options\]`)
	flagLine    = regexp.MustCompile(`(?m)^  (--[\w-]+)(?:, (-[\w-]+))?( VALUE)?  .*?( \(repeatable\))?(?: \(default: ([\w.:/-]+)\))?$`)
	variables   = regexp.MustCompile(`Each option has an environment variable, such as (\w+)LOG_LEVEL for --log-level(.*)\.`)
	settingLine = regexp.MustCompile(`(?m)^  ([a-z_]+)=(\S+)`)
	keyLine     = regexp.MustCompile("(?m)^\\| `([a-z.-]+)` \\|")
	metricType  = regexp.MustCompile(`(?m)^# TYPE (.*)`)
	series      = regexp.MustCompile(`(?m)^(\w+(?:\{.*\})?) `)
)

// commandsOf returns the commands that the help of a program lists.
func commandsOf(help string) (names []string) {
	list := strings.Join(commandList.FindAllString(help, -1), "")
	for _, m := range commandLine.FindAllStringSubmatch(list, -1) {
		names = append(names, m[1])
	}
	return names
}

// addHelp adds the arguments and flags in the help of a command.
func (f facts) addHelp(command, help string) {
	if m := usageLine.FindStringSubmatch(help); m != nil {
		f.addArguments(command, m[1])
	}
	rule := variables.FindStringSubmatch(help)
	variableOf := func(flag string) string {
		if rule == nil || strings.Contains(rule[2]+",", flag+",") {
			return ""
		}
		return "$" + rule[1] + strings.ToUpper(strings.ReplaceAll(flag[2:], "-", "_"))
	}
	help, common, _ := strings.Cut(help, "GLOBAL OPTIONS")
	program, _, _ := strings.Cut(command, " ")
	f.addFlags(command, help, variableOf)
	f.addFlags(program, common, variableOf)
}

// addArguments adds the place of each argument, and each number of arguments that the command takes.
func (f facts) addArguments(command, usage string) {
	names := strings.Fields(usage)
	for i, name := range names {
		for choice := range strings.SplitSeq(strings.Trim(name, "[]."), "|") {
			f.add("arguments %s: %d is %s", command, i+1, choice)
		}
	}
	for n := len(names) - strings.Count(usage, "["); n <= len(names); n++ {
		f.add("arguments %s: takes %d", command, n)
	}
	if strings.Contains(usage, "...") {
		f.add("arguments %s: takes more", command)
	}
}

func (f facts) addFlags(command, help string, variableOf func(flag string) string) {
	for _, m := range flagLine.FindAllStringSubmatch(help, -1) {
		name, alias, value, repeated, preset := m[1], m[2], strings.ToLower(m[3]), m[4], m[5]
		f.add("flag %s %s", command, strings.TrimSpace(name+value+" "+variableOf(name)))
		if alias != "" {
			f.add("flag %s %s is also %s", command, name, alias)
		}
		if repeated != "" {
			f.add("flag %s %s repeats", command, name)
		}
		if preset != "" {
			f.add("flag %s %s defaults to %s", command, name, preset)
		}
	}
}

func (f facts) addSettings(help string) {
	for _, m := range settingLine.FindAllStringSubmatch(help, -1) {
		for choice := range strings.SplitSeq(m[2], "|") {
			f.add("setting %s=%s", m[1], choice)
		}
	}
}

// addKeys adds the keys in the reference of the sync file. Its first table has those of the file, and the others those of a source.
func (f facts) addKeys(page string) {
	_, tables, _ := strings.Cut(page, "\n| key |")
	ofFile, ofSource, _ := strings.Cut(tables, "\n| key |")
	for place, table := range map[string]string{"file": ofFile, "source": ofSource} {
		for _, m := range keyLine.FindAllStringSubmatch(table, -1) {
			f.add("key of a sync %s: %s", place, m[1])
		}
	}
}

// addMetrics adds the type of each metric, and each series with its labels.
func (f facts) addMetrics(place, text string) {
	for _, pattern := range []*regexp.Regexp{metricType, series} {
		for _, m := range pattern.FindAllStringSubmatch(text, -1) {
			f.add("metric %s %s", place, m[1])
		}
	}
}

// addJSON adds the path and the type of each field in a sequence of JSON values.
func (f facts) addJSON(source, text string) error {
	for d := json.NewDecoder(strings.NewReader(text)); d.More(); {
		var v any
		if err := d.Decode(&v); err != nil {
			return err
		}
		f.addValue("json "+source+" ", v)
	}
	return nil
}

func (f facts) addValue(path string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for name, member := range v {
			f.addValue(path+"."+name, member)
		}
	case []any:
		f.add("%s list", path)
		for _, element := range v {
			f.addValue(path+"[]", element)
		}
	case nil:
		f.add("%s null", path)
	case float64:
		f.add("%s number", path)
	default:
		// Scripts compare states with words, and rely on the default settings.
		if strings.HasSuffix(path, ".state") || strings.Contains(path, ".settings.") {
			f.add("%s %#v", path, v)
		} else {
			f.add("%s %T", path, v)
		}
	}
}
