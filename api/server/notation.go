package server

import (
	"fmt"
	"strings"

	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fsm"
)

// notationOf prints a changefeed's keys as tuples and, if its source is PostgreSQL, its positions with their LSN.
func notationOf(view *fsm.View, id fsm.ChangefeedID) fsm.Notation {
	n := fsm.Notation{Span: describeSpan}
	feed, _ := view.ChangefeedByID(id)
	switch scheme, _, _ := strings.Cut(feed.Source, ":"); scheme {
	case "postgres", "postgresql", "wal2json":
		n.Position = describeLSN
	}
	return n
}

func describeSpan(s fsm.Span) string {
	bound := func(key, open string) string {
		if key == "" {
			return open
		}
		return keycode.Describe(key)
	}
	return "[" + bound(s.Start, "-inf") + ", " + bound(s.End, "+inf") + ")"
}

// describeLSN keeps the decimal form, which commands take as an argument.
func describeLSN(p fsm.Position) string {
	if p.TS == 0 {
		return p.String()
	}
	return fmt.Sprintf("%s (LSN %X/%X)", p, p.TS>>32, uint32(p.TS))
}
