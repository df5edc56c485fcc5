package call

import (
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/internal/base/redact"
)

// withoutPasswords redacts the arguments that an error quotes. A URI in the wrong place is quoted by code that does not
// expect one: as an unexpected argument, an invalid flag value or an unknown name.
func withoutPasswords(e *client.Error, args []string) *client.Error {
	var replacements []string
	for _, arg := range args {
		if strings.HasPrefix(arg, "-") {
			_, arg, _ = strings.Cut(arg, "=")
		}
		if shown := redact.Argument(arg); shown != arg {
			replacements = append(replacements, strconv.Quote(arg), strconv.Quote(shown), arg, shown)
		}
	}
	replacer := strings.NewReplacer(replacements...)
	redacted := *e
	redacted.Message, redacted.Explanation = replacer.Replace(e.Message), e.Explanation.Map(replacer.Replace)
	redacted.Facts = make(map[string]string, len(e.Facts))
	for name, value := range e.Facts {
		redacted.Facts[name] = replacer.Replace(value)
	}
	return &redacted
}
