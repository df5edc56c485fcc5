package redact

import (
	"regexp"
	"slices"
	"strings"
)

// Most secrets follow a name, as in password=VALUE. But errors are chained with colons, so "read the secret: permission denied" has the
// same form as "secret: VALUE". The text after a colon counts as a secret unless it begins with a word with which errors begin. A cause
// that begins with another word loses its first words, so a gap in that vocabulary exposes nothing.

// causeWords are too common in errors, and too poor as secrets, to be taken for one.
const causeWords = `a|access|an|at|authentication|bad|can't|cannot|connect|connection|context|could|couldn't|denied|dial|does|empty|error|` +
	`exit|expired|failed|failure|file|forbidden|found|get|has|i/o|incorrect|internal|invalid|is|lookup|malformed|missing|must|no|not|open|` +
	`operation|permission|post|rate|read|refused|request|required|resource|rpc|secrets|server|service|signature|stat|status|such|tcp|the|` +
	`this|timed|timeout|to|token|too|unable|unauthorized|unexpected|unknown|unsupported|was|write|[45]\d\d`

// lookaround is how much text beside a name decides whether a secret follows.
const lookaround = 64

var (
	// beforeSecret matches what precedes a secret in an assignment, a header, a command line or SQL.
	beforeSecret = regexp.MustCompile(`(?i)((` + secretNames + `|\bpass\b)\w*|token)\\*["']?\s*(=>|:=|=|:)|[?&](key|sig|[\w-]*signature)=|` +
		`\bbearer\s|--password\s|password\s+E?\\*['"$]|identified\s+(by|with|via)\s`)
	// noSecret matches what only begins like a secret: MySQL's hint whether a password was given, a fencing token, the names of errors,
	// of services and of files, and sentences about bearer tokens.
	noSecret = regexp.MustCompile(`(?i)^(password: (yes|no)\)|token\\*"?\s*[=:]\s*\\*"?\d+(\.\d+)?([\s,;)}"\\]|$)|` +
		`\w+(error|exception|failed|failure|providers?|notfound|mismatch|malformed|manager|_file|_path)\\*["']?\s*[=:]|bearer token\b[ :])`)
	// inResourceName matches the end of an AWS ARN before the resource type "secret".
	inResourceName = regexp.MustCompile(`:\d{12}:$`)

	// People choose passwords, so those may have spaces and ordinary words. Tokens and keys have neither.
	passwordName = regexp.MustCompile(`(?i)^(-*pass|pwd|authorization)`)
	tokenName    = regexp.MustCompile(`(?i)^(\w*[_-]?(token|key)|bearer|[?&])`)

	cause = regexp.MustCompile(`^((?i:` + causeWords + `)[:,]? |(?i:EOF|timeout|expired|unauthorized|forbidden)\.?$|` +
		`(oauth2|x509|tls|http|google|metadata|credentials|[A-Za-z]+(Error|Exception|Credential|Providers|Denied))[: ])`)
	certainCause = regexp.MustCompile(`^((?i:(` + causeWords + `) (/|(` + causeWords + `|deadline|canceled)([ :.]|$)))|EOF$)`)

	// The ends of unquoted values. A phrase ends before the next link of an error chain, line of a command's output, or assignment.
	tokenEnd  = regexp.MustCompile(`\\*["']?[:,;]?\s|[&;]\w[\w-]*=|$`)
	phraseEnd = regexp.MustCompile(`\\*["'\x60]?: | \| |\s+\w+=|$`)
	secretEnd = regexp.MustCompile(phraseEnd.String() + `| (?i:` + causeWords + `) (?i:` + causeWords + `)\b`)

	openingQuote = regexp.MustCompile(`^\\*["']`)
	afterQuote   = regexp.MustCompile(`^($|[,;:)}\]\x60]*(\s|$)|[)}\]]*,\\*")`)
)

// namedSecrets finds the values of secret names. masked is the line with those names overwritten, so that they are not found twice.
func namedSecrets(line string) (secrets []span, masked string) {
	if !mayNameSecret(line) {
		return nil, line
	}
	mask, scanned := []byte(line), 0
	for _, at := range beforeSecret.FindAllStringIndex(line, -1) {
		for i := at[0]; i < at[1]; i++ {
			if lower := line[i] | ' '; 'a' <= lower && lower <= 'z' {
				mask[i] = 'x'
			}
		}
		switch {
		case scanned > 2*len(line): // values that contain further names would take quadratic time
			secrets[len(secrets)-1].to = len(line)
		case noSecret.MatchString(line[at[0]:min(len(line), at[1]+lookaround)]), inResourceName.MatchString(line[max(0, at[0]-lookaround):at[0]]):
		default:
			if value := valueAfter(line, at[0], at[1]); value.from < value.to {
				secrets = append(secrets, value)
				scanned += value.to - value.from
			}
		}
	}
	return secrets, string(mask)
}

// mayNameSecret is a much faster test for a part of each alternative of beforeSecret.
func mayNameSecret(line string) bool {
	line = strings.ToLower(line)
	parts := []string{"pass", "pwd", "secret", "credential", "authorization", "key", "token", "sig", "bearer", "identified"}
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(line, part) })
}

// valueAfter returns the secret that follows a match of beforeSecret, which is empty if a cause follows instead.
func valueAfter(line string, start, end int) span {
	name := strings.TrimRight(line[start:end], `\"'`) // SQL's opening quote belongs to the value
	rest := strings.TrimLeft(line[start+len(name):], " \t")
	from := len(line) - len(rest)
	if strings.HasSuffix(name, "$") || strings.HasPrefix(strings.ToLower(name), "identified") {
		return span{from, len(line)}
	}
	if quote := openingQuote.FindString(rest); quote != "" {
		return span{from + len(quote), from + len(quote) + quotedLength(rest[len(quote):], quote)}
	}
	isCause, valueEnd := cause, secretEnd
	switch {
	case passwordName.MatchString(name):
		isCause, valueEnd = certainCause, phraseEnd
	case tokenName.MatchString(name):
		valueEnd = tokenEnd
	}
	switch {
	case rest == "", strings.HasSuffix(name, ":") && from > end && isCause.MatchString(rest):
		return span{}
	case isStructure(rest):
		return span{from, len(line)}
	default:
		return span{from, from + 1 + valueEnd.FindStringIndex(rest[1:])[0]}
	}
}

// isStructure reports whether a value is an object, a list or a call, in which any part may be the secret.
func isStructure(value string) bool {
	first, _, _ := strings.Cut(strings.TrimPrefix(value, Placeholder), " ")
	return strings.ContainsAny(first, "{[(<")
}

// quotedLength returns the length of a value up to its closing quote. A quote that is escaped, or that more text follows directly, may be a
// part of the value.
func quotedLength(text, quote string) int {
	for i := 0; i < len(text); i++ {
		switch after, isQuote := strings.CutPrefix(text[i:], quote); {
		case !isQuote, i > 0 && text[i-1] == '\\':
		case strings.HasPrefix(after, quote): // SQL doubles a quote
			i += 2*len(quote) - 1
		case afterQuote.MatchString(after):
			return i
		}
	}
	return len(text)
}
