package fsm

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

// quoteUnicode is part of the format: it is the version of Unicode in the Go releases that built Weir 0.6.0 and earlier.
const quoteUnicode = "15.0.0"

// quote is [strconv.Quote], but gives the same text with every release of Go.
//
// A verdict is retained and hashed with its text. strconv.Quote escapes the characters that its Go release does not know, so two
// builds of Weir would otherwise compute different states from one log.
func quote(text string) string {
	known := rangetable.Assigned(quoteUnicode)
	var out strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		quoted := strconv.QuoteToASCII(text[:size])
		if unicode.Is(known, r) {
			quoted = strconv.Quote(text[:size])
		}
		out.WriteString(quoted[1 : len(quoted)-1])
		text = text[size:]
	}
	return `"` + out.String() + `"`
}
