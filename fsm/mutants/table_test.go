package mutants

import (
	"fmt"
	"regexp"
	"strings"
)

// table is the report, one line a mutant.
func table(outcomes []outcome) string {
	var b strings.Builder
	b.WriteString("| mutant | rules | what it breaks | file | caught by | what was said first | s |\n|---|---|---|---|---|---|---|\n")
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

// cell keeps text inside its column.
func cell(text string) string { return strings.ReplaceAll(text, "|", `\|`) }

// longest is how much of a message the table shows.
const longest = 160

// runFolder is where a run was made, which says nothing to those who read the table.
var runFolder = regexp.MustCompile(`(/[^ /]+)+/runs/[^ /]+/`)

func quoted(message string) string {
	message = runFolder.ReplaceAllString(message, "FOLDER/")
	message = strings.Join(strings.Fields(strings.ReplaceAll(message, "`", "'")), " ")
	if len(message) > longest {
		message = message[:longest] + "..."
	}
	return "`" + cell(message) + "`"
}
