// Package redact removes secrets from text before it is stored or shown. It is the only such filter: servers apply it to the text that
// nodes send and to events, and the command line to its errors, to debug bundles and to the output of commands.
//
// It recognizes the forms that passwords, keys and tokens take in URIs, connection strings, assignments, JSON, HTTP headers and SQL. It
// cannot recognize a secret that stands by itself.
package redact

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weir-project/weir/internal/base/address"
	"github.com/weir-project/weir/internal/base/clip"
)

// Placeholder stands for what was removed.
const Placeholder = "[redacted]"

// secretNames are parts of the names under which programs keep secrets. A bare "token" is not among them, because in Weir that is
// usually a fencing token.
//
//nolint:gosec // a pattern, not a credential
const secretNames = `pass(word|wd|phrase)|pwd|secret|credential|authorization|(api|access|private|auth|account)[_-]?(key|token)`

var (
	secretName    = regexp.MustCompile(`(?i)` + secretNames)
	schemeAndUser = regexp.MustCompile(`^(\w+=)?["'(\x60]*[\w+]+://[\w.-]*:`)
	privateKey    = regexp.MustCompile(`-----BEGIN [A-Z0-9 ]*PRIVATE KEY`)
	word          = regexp.MustCompile(`\S+`)
	// noCredentials matches what only looks like USER/PASSWORD@HOST:PORT: a file of a Go module in a stack trace, the digest of an
	// image, and a path that ends in an email address.
	noCredentials = regexp.MustCompile(`^["']?[\w.!+/-]+@(v\d[\w.+/-]*\.(go|s):\d+|sha256:[0-9a-f]+["']?:?|[\w.-]+\.[a-z]+["']?:)$`)
)

// MaxLine bounds the work per line, which is quadratic in the number of URIs in it. The rest of a longer line is removed.
const MaxLine = 16 << 10

// IsSecretName reports whether a setting or a JSON key of that name is likely to hold a secret.
func IsSecretName(name string) bool { return secretName.MatchString(name) }

// Text replaces each secret, and keeps what follows it, which is usually the cause of an error. If the end of a secret is uncertain, the
// rest of its line goes too. A private key takes all following lines with it. Filtering the result again changes nothing.
func Text(text string) string {
	if isBareWord(text) {
		return text
	}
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
	return strings.Clone(clip.Text(text, limit))
}

// isBareWord reports whether a text has none of the separators by which secrets are recognized, and needs no truncation.
func isBareWord(text string) bool {
	return len(text) <= MaxLine && !strings.ContainsAny(text, "=: \t@%")
}

// span is a part of a line.
type span struct{ from, to int }

func cleanLine(line string) string {
	if len(line) > MaxLine { // cut between words, since half a URI would not be recognized
		return cleanLine(line[:strings.LastIndexByte(line[:MaxLine-len(Placeholder)], ' ')+1] + Placeholder)
	}
	if isBareWord(line) {
		return line
	}
	line, result := cutResult(line)
	secrets, masked := namedSecrets(line)
	secrets = slices.Concat(secrets, unnamedSecrets(line), credentials(masked))
	slices.SortFunc(secrets, func(a, b span) int { return a.from - b.from })
	var out strings.Builder
	done := 0
	for i, secret := range secrets {
		if i == 0 || secret.from > done {
			out.WriteString(line[done:secret.from] + Placeholder)
		}
		done = max(done, secret.to)
	}
	return out.String() + line[done:] + result
}

// credentials finds the passwords in URIs and connection strings. An unescaped one may contain anything, even spaces, so it is taken to
// reach to the line's last @.
func credentials(line string) []span {
	if !strings.ContainsAny(line, "@=%") {
		return nil
	}
	for _, at := range word.FindAllStringIndex(line, -1) {
		from, candidate := at[0], line[at[0]:at[1]]
		if strings.Contains(candidate, "://") {
			candidate = line[from:]
		}
		if !strings.ContainsAny(candidate, "@=%") || !address.HoldsPassword(candidate) || noCredentials.MatchString(candidate) {
			continue
		}
		to := strings.LastIndexByte(line, '@')
		if to < from || address.HoldsPassword("postgres://"+line[to+1:]) {
			return []span{{from, len(line)}}
		}
		return []span{{from + len(schemeAndUser.FindString(line[from:to])), to}}
	}
	return nil
}
