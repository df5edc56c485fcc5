// Package commandtext formats the commands of the Raft log for display.
package commandtext

import (
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"unicode"

	"github.com/weir-project/weir/fsm"
)

// Fields returns a command's non-zero fields as NAME=VALUE, for any reader. It shows at most maxItems elements of each list, and no keys of rows.
func Fields(c fsm.Command, maxItems int) []string {
	return fields(reflect.ValueOf(c).Elem(), extent{maxItems: maxItems})
}

// AllFields is Fields for somebody who has the data directory, with whole lists and with keys.
func AllFields(c fsm.Command) []string {
	return fields(reflect.ValueOf(c).Elem(), extent{maxItems: math.MaxInt, keys: true})
}

// extent says how much of a command is shown.
type extent struct {
	maxItems int
	keys     bool
}

// fields formats a struct's exported, non-zero fields.
func fields(v reflect.Value, x extent) []string {
	out := []string{}
	for i := range v.NumField() {
		switch f := v.Type().Field(i); {
		case !f.IsExported() || v.Field(i).IsZero():
		case x.withholds(v.Type(), f.Name):
			out = append(out, snake(f.Name)+"=withheld")
		default:
			out = append(out, snake(f.Name)+"="+format(v.Field(i), x))
		}
	}
	return out
}

// withholds reports whether a field has an application's values, or keys of its rows that are not to be shown.
func (x extent) withholds(of reflect.Type, field string) bool {
	if field == "SplitKeys" || field == "Spans" {
		return !x.keys
	}
	return of == reflect.TypeFor[fsm.BarrierReport]() && field == "Values"
}

// format formats a value with its String method, if any. It quotes ambiguous strings and prints bytes in hexadecimal.
func format(v reflect.Value, x extent) string {
	if s, ok := reflect.TypeAssert[fmt.Stringer](v); ok {
		return s.String()
	}
	switch v.Kind() { //nolint:exhaustive // the rest prints as Go does
	case reflect.Struct:
		return "{" + strings.Join(fields(v, x), " ") + "}"
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return fmt.Sprintf("%x", v.Bytes())
		}
		var parts []string
		for i := range min(v.Len(), x.maxItems) {
			parts = append(parts, format(v.Index(i), x))
		}
		if v.Len() > x.maxItems {
			parts = append(parts, fmt.Sprintf("and %d more", v.Len()-x.maxItems))
		}
		return "[" + strings.Join(parts, " ") + "]"
	case reflect.String:
		if plain(v.String()) {
			return v.String()
		}
		return strconv.Quote(v.String())
	default:
		return fmt.Sprint(v.Interface())
	}
}

func plain(text string) bool {
	return text != "" && strings.IndexFunc(text, func(r rune) bool {
		return r == '"' || r == '=' || unicode.IsSpace(r) || !unicode.IsPrint(r) || r == unicode.ReplacementChar
	}) < 0
}

// snake converts a Go name to snake case: ElapsedMS becomes elapsed_ms.
func snake(name string) string {
	var b strings.Builder
	runes := []rune(name)
	for i, r := range runes {
		starts := unicode.IsUpper(r) && i > 0 && (unicode.IsLower(runes[i-1]) || (i+1 < len(runes) && unicode.IsLower(runes[i+1])))
		if starts {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}
