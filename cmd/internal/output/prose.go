package output

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/ledgerfold/ledgerfold/cmd/internal/wrap"
)

// The methods of this file print for people. They escape their texts, and Flush returns their errors.

// Paragraph prints a label, and a text that is wrapped beside it to fit the terminal. A command in backquotes stays on one line, so
// that it can be pasted. An empty text prints nothing.
func (w *Writer) Paragraph(label, paragraph string) {
	const usualWidth, widest, longestIndent = 80, 100, 14
	const glue = "\x00" // no escaped text has it
	label = Escape(label)
	indent := strings.Repeat(" ", min(text.StringWidth(label), longestIndent))
	parts := strings.Split(Escape(paragraph), "`")
	for i := 1; i < len(parts)-1; i += 2 {
		parts[i] = strings.ReplaceAll(parts[i], " ", glue)
	}
	width := min(cmp.Or(w.Columns(), usualWidth), widest)
	for _, line := range wrap.Lines(strings.Join(parts, "`"), max(width-text.StringWidth(label), width/2)) {
		fmt.Fprintln(w, label+strings.ReplaceAll(line, glue, " "))
		label = indent
	}
}

// Highlight prints a label and a line, which is red on a terminal if it is an alarm.
func (w *Writer) Highlight(label, line string, isAlarm bool) {
	line = Escape(line)
	if isAlarm && w.terminal {
		line = text.FgRed.Sprint(line)
	}
	fmt.Fprintln(w, label+line)
}

// Command prints a label and a command to type, which is bold on a terminal.
func (w *Writer) Command(label, command string) {
	command = Escape(command)
	if w.terminal {
		command = text.Bold.Sprint(command)
	}
	fmt.Fprintln(w, label+command)
}
