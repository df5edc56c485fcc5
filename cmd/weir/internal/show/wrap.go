package show

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/weir-project/weir/cmd/weir/internal/terminal"
)

// Width is the number of columns that text output fits, unless the terminal is wider.
const Width = 120

// unbreakable matches a suggested command, which must stay on one line to be copied, or else a word.
var unbreakable = regexp.MustCompile("`[^`]*`[^ ]* *|weir [a-z](?:'[^']*'|[^,;. ]|[,;.][^ ]| )*[,;.]* *|[^ ]+ *| +")

func length(text string) int { return utf8.RuneCountInString(text) }

// wrap breaks text at spaces. A line exceeds the width only if it has a single word or command.
func wrap(text string, width int) (lines []string) {
	if length(text) <= width {
		return []string{text}
	}
	start, end := 0, 0
	for _, word := range unbreakable.FindAllStringIndex(text, -1) {
		if end > start && length(strings.TrimRight(text[start:word[1]], " ")) > width {
			lines = append(lines, strings.TrimRight(text[start:end], " "))
			start = end
		}
		end = word[1]
	}
	return append(lines, text[start:])
}

// continuation matches a line break before an indented line.
var continuation = regexp.MustCompile(`\r?\n[ \t]+`)

// OneLine joins the indented lines of an error, such as the attempts that pgx lists, which would otherwise be printed as escapes.
func OneLine(text string) string { return continuation.ReplaceAllString(text, " ") }

// Paragraph wraps text behind a label. It returns no line for empty text.
func Paragraph(label, text string) []string {
	if text == "" {
		return nil
	}
	lines := wrap(terminal.Escape(text), Width-length(label))
	for i := range lines {
		lines[i] = label + lines[i]
		label = strings.Repeat(" ", length(label))
	}
	return lines
}
