// Package redact removes secrets from text before it is stored or shown. It is the only such filter: servers apply it to the text that
// nodes send and to events, and the command line to its errors, to debug bundles and to the output of commands.
//
// It recognizes the forms that passwords, keys and tokens take in URIs, connection strings, assignments, JSON, HTTP headers and SQL. It
// cannot recognize a secret that stands by itself.
package redact

import (
	"regexp"
	"strings"

	"github.com/weir-project/weir/dispatcher/address"
)

// Placeholder stands for what was removed.
const Placeholder = "[redacted]"

// secretNames are parts of the names under which programs keep secrets. A bare "token" is not among them, because in Weir that is
// usually a fencing token.
//
//nolint:gosec // a pattern, not a credential
const secretNames = `pass(word|wd|phrase)|pwd|secret|credential|authorization|(api|access|private|auth)[_-]?(key|token)`

var (
	secretName = regexp.MustCompile(`(?i)` + secretNames)
	// beforeSecret matches what precedes a secret in an assignment, a header, a command line or SQL.
	beforeSecret = regexp.MustCompile(`(?i)((` + secretNames + `|\bpass\b)\w*|token)\\*["']?\s*[=:]|` +
		`\bbearer\s|--password\s|password\s+E?\\*['"$]|identified\s+(by|with|via)\s`)
	// noSecret matches the two common texts that begin like a secret: MySQL's hint whether a password was given, and a fencing token.
	noSecret = regexp.MustCompile(`(?i)^(password: (yes|no)\)|token\\*"?\s*[=:]\s*\\*"?\d+(\.\d+)?([\s,;)}"\\]|$))`)
	// plainUserInfo matches the password of a URI if it has none of the characters that make its end uncertain.
	plainUserInfo = regexp.MustCompile(`(://[^\s:/@]*:)[^\s@=?]+@`)
	privateKey    = regexp.MustCompile(`-----BEGIN [A-Z0-9 ]*PRIVATE KEY`)
	word          = regexp.MustCompile(`\S+`)
	// moduleSource matches a file of a Go module in a stack trace, which otherwise looks like USER/PASSWORD@HOST:PORT.
	moduleSource = regexp.MustCompile(`^[\w.!/-]+@v\d[\w.+/-]*\.(go|s):\d+$`)
)

// MaxLine bounds the work per line, which is quadratic in the number of URIs in it. The rest of a longer line is removed.
const MaxLine = 16 << 10

// IsSecretName reports whether a setting or a JSON key of that name is likely to hold a secret.
func IsSecretName(name string) bool { return secretName.MatchString(name) }

// Text cuts each line where its first secret begins. The rest of the line goes too, because the end of an unescaped password cannot be
// told from what follows it. A private key takes all following lines with it. Filtering the result again changes nothing.
func Text(text string) string {
	if key := privateKey.FindStringIndex(text); key != nil {
		return Text(text[:key[0]] + Placeholder)
	}
	lines := strings.Split(text, "\n")
	for i := range lines {
		lines[i] = cleanLine(lines[i])
	}
	return strings.Join(lines, "\n")
}

// Argument is Text for an argument of a command, which is one value even if it has spaces.
func Argument(arg string) string { return Text(address.WithoutPassword(arg)) }

// Truncated is Text for a result of at most limit bytes, which shares no memory with the text. Its work depends only on the limit.
func Truncated(text string, limit int) string {
	// Half a URI is not recognized, so the filter must see beyond the limit.
	const lookahead, ellipsis = 1024, "..."
	cut := len(text) > limit+lookahead
	text = Text(text[:min(len(text), limit+lookahead)])
	if cut && len(text) <= limit && !strings.HasSuffix(text, Placeholder) { // removals have pulled the unchecked end below the limit
		text = text[:strings.LastIndexByte(text, '\n')+1] + ellipsis
	}
	if len(text) > limit {
		text = text[:limit-len(ellipsis)] + ellipsis
	}
	return strings.Clone(strings.ToValidUTF8(text, ""))
}

// cleanLine keeps what follows a URI's password if its end is certain, because that is usually the cause of an error.
func cleanLine(line string) string {
	if len(line) <= MaxLine && strings.Count(line, "@") == 1 {
		if at := plainUserInfo.FindStringSubmatchIndex(line); at != nil {
			before, after := line[:at[3]], line[at[1]:]
			if safePrefix(before) == len(before) {
				return before + Placeholder + "@" + cleanLine(after)
			}
		}
	}
	if keep := safePrefix(line); keep < len(line) {
		return line[:keep] + Placeholder
	}
	return line
}

// safePrefix returns the length of the line's part before any secret.
func safePrefix(line string) int {
	keep := len(line)
	if keep > MaxLine { // cut between words, since half a URI would not be recognized
		keep = strings.LastIndexByte(line[:MaxLine], ' ') + 1
	}
	if strings.ContainsAny(line, "=: \t") {
		for _, match := range beforeSecret.FindAllStringIndex(line[:keep], -1) {
			if !noSecret.MatchString(line[match[0]:]) {
				keep = match[1]
				break
			}
		}
	}
	if !strings.ContainsAny(line, "@=%") {
		return keep
	}
	for _, at := range word.FindAllStringIndex(line[:keep], -1) {
		rest := line[at[0]:min(len(line), at[0]+MaxLine)]
		candidate := word.FindString(rest)
		if strings.Contains(candidate, "://") {
			candidate = rest // a password may contain spaces
		}
		if strings.ContainsAny(candidate, "@=%") && address.HoldsPassword(candidate) && !moduleSource.MatchString(candidate) {
			return at[0]
		}
	}
	return keep
}
