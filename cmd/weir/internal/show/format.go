package show

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/keyformat"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/position"
)

// Token formats an epoch, operator id or incarnation as GENERATION.SEQUENCE, or "" for zero.
func Token(v uint64) string {
	if v == 0 {
		return ""
	}
	return fsm.OpID(v).String()
}

// Position formats a position as TS or TS/STAGE.
func Position(p *weirv1.Position) string { return ToPosition(p).String() }

// ToPosition converts an API position. It drops a stage that only a newer server knows, so that the rest can still be shown.
func ToPosition(p *weirv1.Position) fsm.Position {
	at, err := position.Decode(p)
	if err != nil {
		return fsm.Position{TS: p.GetTs()}
	}
	return at
}

// Keys formats a span as the half-open range of its keys.
func Keys(s *weirv1.Span) string {
	start, end := "-inf", "+inf"
	if len(s.GetStart()) > 0 {
		start = describeBound(s.GetStart(), s.GetStartText())
	}
	if len(s.GetEnd()) > 0 {
		end = describeBound(s.GetEnd(), s.GetEndText())
	}
	return "[" + start + ", " + end + ")"
}

func describeBound(key []byte, text string) string {
	if text == keyformat.Withheld {
		return text
	}
	return keycode.Describe(string(key))
}

// Message is a verdict's message with its key range decoded. The state machine does not know the key encoding, and stores
// the range as quoted bytes.
func Message(reason, message string, facts map[string]string) string {
	if reason != fsm.SpansDoNotTile.String() {
		return message
	}
	var span fsm.Span
	_, _ = fmt.Sscanf(facts["detail"], "[%q,%q)", &span.Start, &span.End) // stops at +inf, which leaves End empty
	return strings.Replace(message, span.String(), Keys(&weirv1.Span{Start: []byte(span.Start), End: []byte(span.End)}), 1)
}

// Table formats a table as SCHEMA.NAME.
func Table(schema, name string) string {
	if schema == "" {
		return name
	}
	return schema + "." + name
}

// Word strips prefix from an enum name and lowercases it: PHASE_ABSENT becomes absent. It returns "" for UNSPECIFIED.
func Word(enum, prefix string) string {
	word := strings.ToLower(strings.TrimPrefix(enum, prefix))
	if word == "unspecified" {
		return ""
	}
	return word
}

// Phase formats a phase.
func Phase(p weirv1.Phase) string { return Word(p.String(), "PHASE_") }

// Ago formats an age or lag compactly, or returns "-" if it is negative.
func Ago(ms int64) string {
	if ms < 0 {
		return "-"
	}
	d := time.Duration(ms) * time.Millisecond
	switch {
	case d < 10*time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d < 48*time.Hour:
		return d.Round(time.Second).String()
	default:
		return strconv.Itoa(int(d/(24*time.Hour))) + "d"
	}
}

// Dash replaces empty text with "-", so that no table cell is empty.
func Dash(text string) string { return cmp.Or(text, "-") }

// Entry formats a log index, or returns "" for zero.
func Entry(index uint64) string {
	if index == 0 {
		return ""
	}
	return "entry " + strconv.FormatUint(index, 10)
}

// Rows converts a list. The result is never nil, so that JSON shows an empty list as [].
func Rows[In, Row any](all []In, convert func(In) Row) []Row {
	rows := make([]Row, len(all))
	for i, one := range all {
		rows[i] = convert(one)
	}
	return rows
}

// timestamp formats a time to the second, or returns "" for zero.
func timestamp(unixMS int64) string {
	return textIf(unixMS != 0, time.UnixMilli(unixMS).UTC().Format(time.RFC3339))
}
