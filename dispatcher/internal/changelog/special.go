package changelog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
)

// JSON has no NaN and no infinities, so wal2json writes them as null. It also sends a debug message with each such value, in the
// order of the columns and before their line. The message does not name the column. The values can thus be put back only if they
// are as many as the line's nulls in columns that could hold one. A file has no such messages.

// SpecialValue returns the value in such a message. The plug-in's messages are not translated.
func SpecialValue(message string) (value string, ok bool) {
	return strings.CutPrefix(message, "special value: ")
}

// restoreSpecial puts l.Special into the line's decoded columns and identity.
func (l *Line) restoreSpecial(columns, identity []dispatcher.Column) *Problem {
	if len(l.Special) == 0 {
		return nil
	}
	var nulls []*dispatcher.Column
	for _, list := range [][]dispatcher.Column{columns, identity} {
		for i := range list {
			class := keycode.ClassOf(list[i].Type)
			if list[i].Value.Kind == dispatcher.KindNull && slices.Contains([]keycode.Class{keycode.ClassDecimal, keycode.ClassFloat}, class) {
				nulls = append(nulls, &list[i])
			}
		}
	}
	if len(nulls) != len(l.Special) {
		return &Problem{
			Reason: ReasonTable, NeedsResync: true,
			Text:     fmt.Sprintf("a row of %s.%s has both NULL and %s, and wal2json writes both as null", l.Schema, l.Table, l.Special[0]),
			NextStep: "migrate the changefeed to pgoutput with weir changefeed migrate",
		}
	}
	for i, c := range nulls {
		c.Value = dispatcher.Value{Kind: dispatcher.KindNumber, Text: l.Special[i]}
	}
	return nil
}
