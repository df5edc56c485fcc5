package configfile

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
)

// isHidden reports whether a character looks like nothing, or like an ordinary space. Two names that differ in one would look the same.
func isHidden(r rune) bool {
	return r > unicode.MaxASCII && unicode.In(r, unicode.White_Space, unicode.Cf, unicode.Other_Default_Ignorable_Code_Point)
}

// checkVisible takes a value as the file has it, so an escape passes.
func checkVisible(line int, written string) error {
	runes := []rune(written)
	for i, r := range runes {
		// Persian, the scripts of India and emoji need these joiners between their own characters.
		isJoiner := r == '\u200c' || r == '\u200d'
		inScript := i > 0 && i+1 < len(runes) && min(runes[i-1], runes[i+1]) > unicode.MaxASCII
		if isHidden(r) && (!isJoiner || !inScript) {
			return hiddenError(line, r)
		}
	}
	return nil
}

func hiddenError(line int, r rune) error {
	return ErrorAt(line, "this line has the invisible character %U", r).
		Next("remove it, or write it as %s between double quotes if it belongs to the value", EscapeYAML(string(r)))
}

// NeedsQuotes reports whether [Parse] accepts a value only between double quotes, although YAML would not need them.
func NeedsQuotes(value string) bool {
	return hasTypographicQuotes(value) || strings.ContainsFunc(value, isHidden)
}

// EscapeYAML escapes the invisible characters of a document that has them only between double quotes.
func EscapeYAML(document string) string {
	return escapeHidden(document, func(r rune) string { return strings.Trim(fmt.Sprintf("%+q", r), "'") })
}

// EscapeJSON is EscapeYAML for JSON.
func EscapeJSON(document string) string {
	return escapeHidden(document, func(r rune) (escape string) {
		for _, unit := range utf16.AppendRune(nil, r) {
			escape += fmt.Sprintf(`\u%04x`, unit)
		}
		return escape
	})
}

func escapeHidden(document string, escape func(rune) string) string {
	var out strings.Builder
	for _, r := range document {
		if isHidden(r) {
			out.WriteString(escape(r))
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}
