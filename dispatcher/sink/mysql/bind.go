package mysql

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// bind converts a column's value to a driver argument. Numbers and times are sent as text, which the server parses exactly.
// The server rejects out-of-range values but rounds excess decimal places, so bind checks for those.
func bind(c *dispatcher.Column, tbl *replica.Layout) (any, error) {
	return bindAs(kindOf(c.Type), c, tbl)
}

// bindAs is bind for a caller that knows the kind of the column's type.
func bindAs(k kind, c *dispatcher.Column, tbl *replica.Layout) (any, error) {
	v := &c.Value
	if v.Kind == dispatcher.KindNull {
		return nil, nil
	}
	switch k {
	case kindBytes:
		return replica.Bytes(v.Text), nil
	case kindBool:
		return v.Text == "true", nil
	case kindDecimal:
		scale := maxScale
		if have := tbl.Find(c.Name); have != nil {
			_, _, scale = parseType(have.Declared)
		}
		if !isDecimal(v.Text, scale) {
			return nil, replica.Unsupported(c, fmt.Sprintf("a number with at most %d decimal places", scale))
		}
	case kindFloat:
		if strings.ContainsAny(v.Text, "NnIi") { // NaN and Infinity
			return nil, replica.Unsupported(c, "a finite number")
		}
	case kindDate, kindTimestamp:
		if v.Text == "" || !isDigit(v.Text[0]) || strings.HasSuffix(v.Text, "BC") || strings.IndexByte(v.Text, '-') != 4 {
			return nil, replica.Unsupported(c, "a date in the years 1 to 9999")
		}
	case kindInstant:
		utc, err := inUTC(v.Text)
		if err != nil {
			return nil, replica.Unsupported(c, "a timestamp in the years 1 to 9999")
		}
		return utc, nil
	case kindText, kindInteger, kindTime:
	}
	return v.Text, nil
}

// kindCache remembers the kind of a column's type, so that the type's name is not parsed again for each value.
type kindCache struct {
	source string
	kind   kind
}

func (c *kindCache) of(source string) kind {
	if c.kind == 0 || c.source != source {
		c.source, c.kind = source, kindOf(source)
	}
	return c.kind
}

func isDigit(b byte) bool { return b >= '0' && b <= '9' }

// isDecimal reports whether text is a number with at most scale decimal places.
func isDecimal(text string, scale int) bool {
	text = strings.TrimLeft(text, "+-")
	whole, fraction, _ := strings.Cut(text, ".")
	for _, b := range []byte(whole + fraction) {
		if !isDigit(b) {
			return false
		}
	}
	return text != "" && len(strings.TrimRight(fraction, "0")) <= scale
}

const utcForm = "2006-01-02 15:04:05.999999"

// inUTC converts a PostgreSQL timestamp with time zone to UTC.
func inUTC(text string) (string, error) {
	var err error
	for _, zone := range []string{"-07", "-07:00", "-07:00:00"} {
		var at time.Time
		at, err = time.Parse("2006-01-02 15:04:05.999999999"+zone, text)
		if err == nil {
			at = at.UTC()
			if at.Year() < 1 || at.Year() > 9999 {
				return "", fmt.Errorf("%s is out of range", text)
			}
			return at.Format(utcForm), nil
		}
	}
	return "", err
}

// unbind converts a stored key value back to the source's representation. Callers must exclude timestamps with time zone,
// which have more than one.
func unbind(source string, stored any) (dispatcher.Value, error) {
	var text string
	switch v := stored.(type) { // the driver parses numeric columns
	case []byte:
		text = string(v)
	case int64:
		text = strconv.FormatInt(v, 10)
	case float64:
		text = strconv.FormatFloat(v, 'g', -1, 64)
	default:
		return dispatcher.Value{}, fmt.Errorf("unexpected key type %T", stored)
	}
	switch kindOf(source) {
	case kindBytes:
		return dispatcher.Value{Kind: dispatcher.KindBytes, Text: text}, nil
	case kindBool:
		return dispatcher.Value{Kind: dispatcher.KindBool, Text: map[bool]string{true: "true", false: "false"}[text != "0"]}, nil
	case kindInteger, kindDecimal, kindFloat:
		return dispatcher.Value{Kind: dispatcher.KindNumber, Text: text}, nil
	case kindTime, kindTimestamp:
		text = trimZeros(text)
	case kindText, kindDate, kindInstant:
	}
	return dispatcher.Value{Kind: dispatcher.KindText, Text: text}, nil
}

// trimZeros removes trailing zeros from fractional seconds.
func trimZeros(text string) string {
	if !strings.Contains(text, ".") {
		return text
	}
	return strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
}
