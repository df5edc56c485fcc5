package mutants

import (
	"fmt"
	"regexp"
	"strings"
)

// table formats the report, with one row per mutant.
func table(outcomes []outcome) string {
	var b strings.Builder
	b.WriteString("| mutant | rules | description | file | caught by | first message | s |\n|---|---|---|---|---|---|---|\n")
	for _, o := range outcomes {
		m := o.mutant
		by := o.caught.by.String()
		if o.caught.by.kind == byInvariant {
			by += " in `" + o.caught.test + "`"
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s | %s | %.0f |\n",
			m.id, strings.Join(m.rules, ", "), cell(m.breaks), strings.TrimPrefix(m.file, "fsm/"), by, quoted(o.caught.message), o.seconds)
	}
	return b.String()
}

// cell escapes text for a Markdown table.
func cell(text string) string { return strings.ReplaceAll(text, "|", `\|`) }

// maxMessage limits the length of a message in the table.
const maxMessage = 160

// runDir matches a run's directory, which the table omits.
var runDir = regexp.MustCompile(`(/[^ /]+)+/runs/[^ /]+/`)

func quoted(message string) string {
	message = runDir.ReplaceAllString(message, "DIR/")
	message = strings.Join(strings.Fields(strings.ReplaceAll(message, "`", "'")), " ")
	if len(message) > maxMessage {
		message = message[:maxMessage] + "..."
	}
	return "`" + cell(message) + "`"
}
