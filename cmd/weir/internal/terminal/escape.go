// Package terminal makes text from users, databases and servers safe to print. Every writer of terminal output and logs
// passes such text through it, so that a name cannot move the cursor, reorder the line or forge another line.
package terminal

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape replaces control characters (C0, DEL, C1), bidirectional controls, line separators and invalid UTF-8 by Go escape
// sequences. Backslashes are kept, so escaping twice changes nothing.
func Escape(text string) string { return replace(text, "", goEscape) }

// EscapeLines is Escape for preformatted text: it keeps newlines and tabs.
func EscapeLines(text string) string { return replace(text, "\n\t", goEscape) }

// EscapeJSON escapes the control characters that encoding/json leaves in a document. The decoded values do not change.
func EscapeJSON(document string) string {
	return replace(document, "\n", func(char string) string {
		r, _ := utf8.DecodeRuneInString(char)
		return fmt.Sprintf(`\u%04x`, r)
	})
}

func goEscape(char string) string { return strings.Trim(strconv.QuoteToASCII(char), `"`) }

func mayNeedEscape[Char byte | rune](c Char) bool { return c < ' ' || c > '~' }

func replace(text, keep string, escape func(char string) string) string {
	if !strings.ContainsFunc(text, mayNeedEscape) {
		return text
	}
	var out strings.Builder
	out.Grow(len(text))
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		char := text[:size]
		invalid := r == utf8.RuneError && size == 1
		if invalid || isControl(r) && !strings.ContainsRune(keep, r) {
			char = escape(char)
		}
		out.WriteString(char)
		text = text[size:]
	}
	return out.String()
}

func isControl(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Lines marks an argument of [Sprintf] as preformatted text, whose newlines and tabs are kept.
type Lines string

// Sprintf is fmt.Sprintf with every formatted argument escaped. The format itself is trusted.
func Sprintf(format string, args ...any) string {
	wrapped := make([]any, len(args))
	for i, arg := range args {
		wrapped[i] = escaped{arg}
	}
	return fmt.Sprintf(format, wrapped...)
}

type escaped struct{ value any }

// Format implements fmt.Formatter.
func (e escaped) Format(f fmt.State, verb rune) {
	escape := Escape
	if _, ok := e.value.(Lines); ok {
		escape = EscapeLines
	}
	_, _ = io.WriteString(f, escape(fmt.Sprintf(fmt.FormatString(f, verb), e.value))) // f is a buffer
}

// continuation starts a further line of a log record or error. The indentation tells it from a new record.
const continuation = "\n  "

// EscapeRecord is Escape for a log record or an error: it keeps the final newline and those before an indented line.
func EscapeRecord(record string) string {
	body := strings.TrimSuffix(record, "\n")
	lines := strings.Split(body, continuation)
	for i, line := range lines {
		lines[i] = Escape(line)
	}
	return strings.Join(lines, continuation) + record[len(body):]
}

// LogWriter escapes the output of a logger that writes one whole record per call, as hclog does.
func LogWriter(w io.Writer) io.Writer { return logWriter{w} }

type logWriter struct{ w io.Writer }

// Write implements io.Writer.
func (l logWriter) Write(record []byte) (int, error) {
	if !slices.ContainsFunc(bytes.TrimSuffix(record, []byte("\n")), mayNeedEscape) {
		return l.w.Write(record)
	}
	if _, err := io.WriteString(l.w, EscapeRecord(string(record))); err != nil {
		return 0, err
	}
	return len(record), nil
}
