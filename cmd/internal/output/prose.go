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
	const usualWidth, longestIndent = 80, 14
	label = Escape(label)
	indent := strings.Repeat(" ", min(text.StringWidth(label), longestIndent))
	width := min(cmp.Or(w.Columns(), usualWidth), widestProse)
	if text.StringWidth(label) > width/2 {
		fmt.Fprintln(w, Fit(label+Escape(paragraph), width))
		return
	}
	for _, line := range proseLines(Escape(paragraph), width-text.StringWidth(label)) {
		fmt.Fprintln(w, label+line)
		label = indent
	}
}

// widestProse is the most columns that a line of text takes, however wide the terminal is.
const widestProse = 100

// proseLines wraps an escaped text, and keeps each command in backquotes on one line.
func proseLines(escaped string, width int) []string {
	const glue = "\x00" // no escaped text has it
	parts := strings.Split(escaped, "`")
	for i := 1; i < len(parts)-1; i += 2 {
		parts[i] = strings.ReplaceAll(parts[i], " ", glue)
	}
	lines := wrap.Lines(strings.Join(parts, "`"), width)
	for i := range lines {
		lines[i] = strings.ReplaceAll(lines[i], glue, " ")
	}
	return lines
}

// Fit wraps the escaped lines of a message that are wider than a terminal, and indents what it moves to the next line. With 0 columns, it
// returns the message as it is.
func Fit(message string, columns int) string {
	const indent = "  "
	width := min(columns, widestProse)
	lines := strings.Split(message, "\n")
	for i, line := range lines {
		if width > len(indent) && text.StringWidthWithoutEscSequences(line) > width {
			words := strings.TrimSpace(line)
			before, after, _ := strings.Cut(line, words)
			lines[i] = before + strings.Join(proseLines(words, width-len(indent)-len(after)), "\n"+indent) + after
		}
	}
	return strings.Join(lines, "\n")
}

// Highlight prints a label and a line, which is red on a terminal if it is an alarm.
func (w *Writer) Highlight(label, line string, isAlarm bool) {
	line = Fit(Escape(line), w.Columns()-len(label))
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
