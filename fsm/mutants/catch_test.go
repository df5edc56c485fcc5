package mutants

import (
	"regexp"
	"slices"
	"strings"
)

// caught is the check that caught a mutant, and its first message.
type caught struct {
	by      catcher
	test    string
	message string
}

// hashDiffers matches a failed comparison of state hashes.
var hashDiffers = regexp.MustCompile(`expected: (fsm\.)?Digest\{`)

// invariantLine matches an invariant violation.
var invariantLine = regexp.MustCompile(`invariant violated: ([^:\n]+): ([^\n]*)`)

// countsFor returns the first failure of one of the mutant's catchers.
func countsFor(m *mutant, run testRun) (caught, bool) {
	if run.panicked {
		return caught{}, false
	}
	for _, f := range run.failures {
		for _, c := range failedCatchers(f) {
			if i := slices.IndexFunc(m.catchers, func(t catcher) bool { return t.matches(c.by) }); i >= 0 {
				return c, true
			}
		}
	}
	return caught{}, false
}

// matches compares tests by prefix, and other catchers exactly.
func (c catcher) matches(other catcher) bool {
	if c.kind == byTest && other.kind == byTest {
		return strings.HasPrefix(other.name, c.name)
	}
	return c == other
}

// failedCatchers lists the catchers that a failure counts for: a violated invariant, then the script or test. A state hash
// mismatch counts for none.
func failedCatchers(f failure) []caught {
	var all []caught
	if m := invariantLine.FindStringSubmatch(f.output); m != nil && !strings.Contains(m[1], "state hash") {
		all = append(all, caught{by: invariant(m[1]), test: f.test, message: m[2]})
	}
	name, below, _ := strings.Cut(f.test, "/")
	if name == "TestScenarios" {
		if line, ok := firstDifference(f.output); ok {
			return append(all, caught{by: script(strings.TrimSuffix(below, ".txt")), test: f.test, message: line})
		}
		return all
	}
	if hashDiffers.MatchString(f.output) {
		return all
	}
	return append(all, caught{by: test(name), test: f.test, message: firstMessage(f.output)})
}

// firstDifference finds the first difference in a script's verdicts, phases, positions, orders or placements. Differences in
// state hashes and prose are ignored.
func firstDifference(output string) (string, bool) {
	if m := invariantLine.FindString(output); m != "" {
		return m, true
	}
	at := ""
	var want, got []string
	for line := range strings.Lines(output) {
		line = strings.TrimRight(line, "\n")
		if m := mismatchAt.FindStringSubmatch(line); m != nil {
			if msg, ok := difference(at, want, got); ok {
				return msg, true
			}
			at, want, got = m[1], nil, nil
			continue
		}
		line = strings.TrimPrefix(line, "    ")
		switch {
		case strings.HasPrefix(strings.TrimLeft(line, " "), "- "):
			want = appendStructured(want, strings.TrimLeft(line, " ")[2:])
		case strings.HasPrefix(strings.TrimLeft(line, " "), "+ "):
			got = appendStructured(got, strings.TrimLeft(line, " ")[2:])
		}
	}
	return difference(at, want, got)
}

var (
	mismatchAt = regexp.MustCompile(`([a-z0-9_]+\.txt:\d+): the output is not the expected one`)
	// detail matches the prose within a line.
	detail = regexp.MustCompile(` detail=("(\\.|[^"\\])*"|\S+)`)
	// structured matches lines with facts, a reason or a phase, as opposed to prose.
	structured = regexp.MustCompile(`(^|[ (])[a-z-]+=\S|: [A-Z][A-Z_]{3,}\b| -> |` +
		`^\s*(start|stop|changefeed|table|node|op|barrier|write|pass|forget|running|orders|d\d+)\b`)
)

// appendStructured appends the structured part of a line.
func appendStructured(lines []string, line string) []string {
	line = detail.ReplaceAllString(line, "")
	if strings.HasPrefix(line, "hash ") || !structured.MatchString(line) {
		return lines
	}
	return append(lines, strings.TrimSpace(line))
}

// difference describes the first difference between two outputs, if any.
func difference(at string, want, got []string) (string, bool) {
	missing := func(in, from []string) string {
		for _, line := range in {
			if !slices.Contains(from, line) {
				return line
			}
		}
		return ""
	}
	w, g := missing(want, got), missing(got, want)
	switch {
	case w == "" && g == "":
		return "", false
	case w == "":
		return at + ": came " + g, true
	case g == "":
		return at + ": missing " + w, true
	default:
		return at + ": " + w + " came as " + g, true
	}
}

var (
	failedAt  = regexp.MustCompile(`([a-z0-9_]+_test\.go:\d+)`)
	msg       = regexp.MustCompile(`Messages:\s+(.*)`)
	errorLine = regexp.MustCompile(`Error:\s+(.*)`)
	// unexpected matches the text of an unexpected error.
	unexpected = regexp.MustCompile(`Received unexpected error:\n\s*(.*)`)
	expected   = regexp.MustCompile(`expected: (.*)\n\s*actual\s*: (.*)`)
)

// firstMessage returns a failure's location and message on one line.
func firstMessage(output string) string {
	text := failedAt.FindString(output)
	if m := errorLine.FindStringSubmatch(output); m != nil {
		text += ": " + strings.TrimSpace(m[1])
	}
	if m := unexpected.FindStringSubmatch(output); m != nil {
		text += " " + strings.TrimSpace(m[1])
	}
	if m := expected.FindStringSubmatch(output); m != nil {
		text += " expected " + m[1] + ", actual " + m[2]
	}
	if m := msg.FindStringSubmatch(output); m != nil {
		text += " (" + strings.TrimSpace(m[1]) + ")"
	}
	return strings.Trim(text, ": ")
}
