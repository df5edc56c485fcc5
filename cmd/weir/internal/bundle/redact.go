package bundle

import (
	"encoding/json"
	"regexp"
	"strings"

	"github.com/weir-project/weir/dispatcher/address"
)

// redacted stands for what was removed.
const redacted = "[redacted]"

// secretNames are parts of the names under which programs keep secrets. A bare "token" is not among them, because in Weir
// that is a fencing token.
//
//nolint:gosec // a pattern, not a credential
const secretNames = `pass(word|wd|phrase)|pwd|secret|credential|authorization|(api|access|private|auth)[_-]?(key|token)`

var (
	secretName = regexp.MustCompile(`(?i)` + secretNames)
	// beforeSecret matches what precedes a secret in an assignment, a command line or SQL.
	beforeSecret = regexp.MustCompile(`(?i)(` + secretNames + `|\bpass\b)\w*\\*["']?\s*[=:]|` +
		`--password\s|password\s+E?\\*['"$]|identified\s+(by|with|via)\s`)
	word = regexp.MustCompile(`\S+`)
	// moduleSource matches a file of a Go module in a stack trace, which otherwise looks like USER/PASSWORD@HOST:PORT.
	moduleSource = regexp.MustCompile(`^[\w.!/-]+@v\d[\w.+/-]*\.(go|s):\d+$`)
)

// maxLine bounds the work per line, which is quadratic in the number of URIs in it.
const maxLine = 16 << 10

// redact removes the secrets from a JSON document, from JSON records, or from plain text.
func redact(text string) string {
	if document, ok := redactJSON(text, "  "); ok {
		return document
	}
	var out strings.Builder
	for line := range strings.Lines(text) {
		record, ok := redactJSON(line, "")
		if !ok {
			record = RedactText(line)
		}
		out.WriteString(record)
	}
	return out.String()
}

// redactJSON returns false unless text is one JSON object.
func redactJSON(text, indent string) (string, bool) {
	if !strings.HasPrefix(text, "{") || !json.Valid([]byte(text)) {
		return "", false
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber() // tokens do not fit into a float64
	var value any
	if decoder.Decode(&value) != nil {
		return "", false
	}
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", indent)
	err := encoder.Encode(redactValue(value))
	return out.String(), err == nil
}

func redactValue(value any) any {
	switch v := value.(type) {
	case string:
		return RedactText(v)
	case []any:
		for i := range v {
			v[i] = redactValue(v[i])
		}
	case map[string]any:
		for name := range v {
			if secretName.MatchString(name) {
				v[name] = redacted
			} else {
				v[name] = redactValue(v[name])
			}
		}
	}
	return value
}

// RedactText cuts each line where its first secret begins. The rest of the line goes too, because the end of an unescaped
// password cannot be told from what follows it.
func RedactText(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if keep := safePrefix(line); keep < len(line) {
			lines[i] = line[:keep] + redacted
		}
	}
	return strings.Join(lines, "\n")
}

// safePrefix returns the length of the line's part before any secret.
func safePrefix(line string) int {
	keep := len(line)
	if keep > maxLine { // cut between words, since half a URI would not be recognized
		keep = strings.LastIndexByte(line[:maxLine], ' ') + 1
	}
	if match := beforeSecret.FindStringIndex(line[:keep]); match != nil {
		keep = match[1]
	}
	for _, at := range word.FindAllStringIndex(line[:keep], -1) {
		rest := line[at[0]:min(len(line), at[0]+maxLine)]
		candidate := word.FindString(rest)
		if strings.Contains(candidate, "://") {
			candidate = rest // a password may contain spaces
		}
		if address.HoldsPassword(candidate) && !moduleSource.MatchString(candidate) {
			return at[0]
		}
	}
	return keep
}
