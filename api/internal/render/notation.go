package render

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/keyformat"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// Notation prints a changefeed's keys as tuples and, if its source is PostgreSQL, its positions with their LSN.
func Notation(view *fsm.View, id fsm.ChangefeedID) fsm.Notation {
	n := fsm.Notation{Span: describeSpan}
	feed, _ := view.ChangefeedByID(id)
	switch scheme, _, _ := strings.Cut(feed.Source, ":"); scheme {
	case "postgres", "postgresql", "wal2json":
		n.Position = describeLSN
	}
	return n
}

func describeSpan(s fsm.Span) string {
	return "[" + cmp.Or(KeyText(s.Start), "-inf") + ", " + cmp.Or(KeyText(s.End), "+inf") + ")"
}

// KeyText returns a span's bound as a tuple, or "" if the span is unbounded on that side.
func KeyText(key string) string {
	if key == "" {
		return ""
	}
	return keyformat.Describe(key)
}

// Span renders a span, with its bounds also as text.
func Span(s fsm.Span) *weirv1.Span {
	out := nodewire.FromSpan(s)
	out.StartText, out.EndText = KeyText(s.Start), KeyText(s.End)
	return out
}

// tokenText returns GENERATION.SEQUENCE, or "" for 0.
func tokenText[T fsm.Epoch | fsm.OpID | fsm.Incarnation](token T) string {
	if token == 0 {
		return ""
	}
	return fsm.Epoch(token).String()
}

// ValidText removes invalid UTF-8, which protobuf refuses to encode. The state machine truncates long texts, and may cut a
// character in half.
func ValidText(text string) string { return strings.ToValidUTF8(text, "") }

// describeLSN shows a position both in decimal, which is how commands take it, and as PostgreSQL prints an LSN.
func describeLSN(p fsm.Position) string {
	if p.TS == 0 {
		return p.String()
	}
	return fmt.Sprintf("%s (LSN %X/%X)", p, p.TS>>32, uint32(p.TS))
}

// Digest renders a state hash.
func Digest(d fsm.Digest) *weirv1.Digest { return &weirv1.Digest{A: d.A, B: d.B} }

// LargePage is the encoded size at which a page of a list ends, to stay below gRPC's default limit of 4 MiB.
const LargePage = 3 << 20
