package errorcodes

import (
	"cmp"
	"regexp"
	"strings"
	"sync"

	"github.com/weir-project/weir/internal/base/advice"
)

var (
	// endsInCode matches a clause to which a period must not be added, because the user may copy its end.
	endsInCode = regexp.MustCompile(`(^|: |[Rr]un )weir [a-z]|: (ALTER|GRANT|INSERT|SELECT|KILL) [^;]*[^;.]$|[/=*]\S*$|--\S+( \S+)?$`)
	link       = regexp.MustCompile(`\[([^\]]*)\]\(([^)]*)\)`)
)

// Explain prepares a message for display. Each part becomes a sentence, and the next step includes the statement. If there is no next
// step, it is the catalog's remedy for the reason.
func Explain(reason string, m advice.Message) advice.Message {
	return advice.Message{
		Summary: sentence(m.Summary), Cause: sentence(m.Cause), NextStep: cmp.Or(sentence(m.Step()), remedy(reason)), Statement: m.Statement,
	}
}

// CauseAndStep returns a message as a concern has it, whose summary is its own, and which shows the statement below the step. The step is
// empty if the message has none.
func CauseAndStep(m advice.Message) (cause, step string) {
	if m.Statement != "" {
		m.NextStep = strings.TrimSuffix(cmp.Or(m.NextStep, "repair it"), ".") + " with the statement below"
	}
	cause = sentence(m.Summary)
	if m.Cause != "" {
		cause = advice.Sentence(cause) + " " + sentence(m.Cause)
	}
	return cause, sentence(m.NextStep)
}

func sentence(clause string) string {
	text := advice.Sentence(clause)
	if word, _, _ := strings.Cut(clause, " "); word == "see:" || word == "run:" || word == "retry," {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	if endsInCode.MatchString(clause) {
		return text[:len(clause)]
	}
	return text
}

// remedies has an element for each code of the catalog.
//
//nolint:gochecknoglobals // built once, and read-only
var remedies = sync.OnceValue(func() map[string]string {
	all := map[string]string{}
	for _, s := range catalog {
		for _, e := range s.entries {
			for code := range strings.FieldsSeq(e.codes) {
				all[code] = cmp.Or(all[code], e.remedy)
			}
		}
	}
	return all
})

// Known reports whether the catalog has a reason code.
func Known(reason string) bool {
	_, known := remedies()[reason]
	return known
}

// remedy returns the catalog's remedy as plain text, or "" for an unknown reason.
func remedy(reason string) string { return link.ReplaceAllString(remedies()[reason], "$1 (docs/$2)") }
