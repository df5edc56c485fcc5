package redact

import (
	"regexp"
	"strings"
)

// listItem is the rest of a quoted argument in a list, as Python and JSON print a command.
const listItem = `(.+?)(?:["'](?:, ?["']|[)\]]+(?:["']?$|["']?[:,]? ))|$)`

// shellWord is the rest of an argument in a command line.
const shellWord = `((?:'[^']*'|"[^"]*"|\S)+)`

// unnamedForms are the places in which common libraries and tools print a secret without an assignment. The secret is the pattern's
// group. The pattern runs only on lines that contain the hint, which is much faster to find.
//
//nolint:gochecknoglobals // compiled once, and never changed
var unnamedForms = []struct {
	hint    string
	pattern *regexp.Regexp
}{
	// Databases quote the values that violate a constraint, which may be tokens or personal data; see rowNumber.
	{")=(", regexp.MustCompile(`(?i)\bkey \([^=]*\)=\((.+?)(?:\) (?:already|is|conflicts) |\)\.$|$)`)},
	{"Duplicate entry", regexp.MustCompile(`Duplicate entry \\?'(.+?)(?:\\?' for key |$)`)},
	// A whole row, or the parameters of a statement in SQLAlchemy, may hold anything, and neither is the cause of the error.
	{"Failing row", regexp.MustCompile(`Failing row contains \((.+?)(?:\)\.(?:$| \| )|$)`)},
	{"[parameters: ", regexp.MustCompile(`\[parameters: (.+?(?:\]|$))(?: \| |$)`)},
	// Python quotes a header without its name, typically because a key was read from a file with its newline. That cause stays.
	{"header value", regexp.MustCompile(`Invalid header value b?["'](?:(?:Basic|Bearer|Token) )?(.+?)(?:(?:\\[rn])*["'](?:$|[ :,)])|$)`)},
	// Python's urllib takes PASSWORD@HOST for a port.
	{"nonnumeric port", regexp.MustCompile(`nonnumeric port: '(.+)@`)},
	{"--", regexp.MustCompile(`["']--[\w-]*(?:password|secret|token|api-key)["'], ?["']` + listItem)},
	{"curl", regexp.MustCompile(`\bcurl["'],.*?["'](?:-u|--user)["'], ?["'][^:"']*:` + listItem)},
	{"curl", regexp.MustCompile(`\bcurl (?:.*? )?(?:-u|--user) [^\s:"']*:` + shellWord)},
	{"curl", regexp.MustCompile(`\bcurl (?:.*? )?(?:-u|--user) ["'][^\s:]*:(.+?)(?:["'](?: |$)|$)`)},
	{"-p", regexp.MustCompile(`\b(?:mysql|mariadb)[\w-]*["'],.*?["']-p([^"'].*?)(?:["'][,)\]]|$)`)},
	{"-p", regexp.MustCompile(`\b(?:mysql|mariadb)[\w-]* (?:.*? )?-p` + shellWord)},
}

// rowNumber matches a key that reveals nothing, and that users need to find a bad row.
var rowNumber = regexp.MustCompile(`^Key \(id\)=\(\d+\) \w+ $`)

func unnamedSecrets(line string) (secrets []span) {
	for _, form := range unnamedForms {
		if !strings.Contains(line, form.hint) {
			continue
		}
		for _, at := range form.pattern.FindAllStringSubmatchIndex(line, -1) {
			if !rowNumber.MatchString(line[at[0]:at[1]]) {
				secrets = append(secrets, span{at[2], at[3]})
			}
		}
	}
	return secrets
}

// commandResult matches what Python appends to a failed command.
var commandResult = regexp.MustCompile(`^' (returned non-zero exit status \d+|timed out after [\d.]+ seconds|died with <Signals\.\w+: \d+>)\.?$`)

// cutResult separates the result of a command from its line, so that a secret whose end is uncertain does not take the result with it.
func cutResult(line string) (command, result string) {
	if at := strings.LastIndexByte(line, '\''); at >= 0 && commandResult.MatchString(line[at:]) {
		return line[:at], line[at:]
	}
	return line, ""
}
