package changelog

import (
	"fmt"
	"strings"
)

// actionOmitted marks a line that stands for a row change that wal2json left out.
const actionOmitted = "omitted"

// Omitted returns the line for a warning that wal2json sends in place of a row change it cannot identify, such as
//
//	no tuple identifier for UPDATE in table "public"."orders"
//
// It returns nil for any other message. The plug-in's messages are not translated.
func Omitted(warning string) *Line {
	what, name, _ := strings.Cut(warning, ` in table "`)
	schema, table, ok := strings.Cut(strings.TrimSuffix(name, `"`), `"."`)
	if !ok || (!strings.HasPrefix(what, "no tuple ") && !strings.HasPrefix(what, "no old tuple ")) {
		return nil
	}
	return &Line{Action: actionOmitted, Schema: schema, Table: table, Content: what}
}

func omittedChange(l *Line) Problem {
	return Problem{
		Reason: ReasonTable, Text: fmt.Sprintf("the log omits a change of table %s.%s (%s)", l.Schema, l.Table, l.Content),
		NextStep: "give the table a primary key that is not deferrable and REPLICA IDENTITY DEFAULT or FULL", NeedsResync: true,
	}
}
