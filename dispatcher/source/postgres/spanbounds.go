package postgres

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fsm"
)

// A span is a range of encoded keys, which for most types sort like the bytes of the printed values. The source's index has the
// order of the type. Where the two orders agree, a copy reads only the span's range of the index. Otherwise the span's rows are
// scattered over the index, and the copy has to read all of it.
//
// The conditions cover only the first key column and include both bounds. They may admit rows of other spans, which the page
// discards by their encoded keys. They must never exclude a row of the span, so a bound that is in any doubt is left out.

// spanConditions returns SQL conditions that hold for all rows of a span in the current snapshot.
func (a *tableAccess) spanConditions(ctx context.Context, conn *pgconn.PgConn, t *table, span fsm.Span) (conditions []string, err error) {
	first := t.key()[0]
	class := keycode.ClassOf(first.declared())
	if span == fsm.WholeTable() || class == keycode.ClassInteger || first.Number != t.Key[0] {
		return t.spanFilter(span), nil
	}
	key, err := a.keyOrder(ctx, conn, t)
	if err != nil {
		return nil, err
	}
	part := &key[0]
	base, builtIn := strings.CutPrefix(part.Type, "pg_catalog.")
	if !builtIn {
		return nil, nil
	}
	base = strings.Trim(base, `"`)
	if agree, err := ordersAgree(ctx, conn, t, part, base); err != nil || !agree {
		return nil, err
	}
	for _, bound := range []struct{ key, compare string }{{span.Start, ">="}, {span.End, "<="}} {
		if value, ok := boundValue(bound.key, first.declared(), base); ok {
			conditions = append(conditions, part.operand()+part.operator(bound.compare)+part.value(value))
		}
	}
	return conditions, nil
}

// bytewiseQuery is true if column $2 of table $1 sorts like the bytes of UTF-8. Providers are c for the C library, b for the
// built-in one and d for the database's. Version 14 has no datlocprovider.
const bytewiseQuery = `SELECT getdatabaseencoding() IN ('UTF8', 'SQL_ASCII') AND (provider = 'b' OR provider = 'c' AND locale IN ('C', 'POSIX'))
	FROM (SELECT CASE collprovider WHEN 'd' THEN coalesce(to_jsonb(d)->>'datlocprovider', 'c') ELSE collprovider::text END,
			CASE collprovider WHEN 'd' THEN datcollate::text ELSE collcollate::text END
		FROM pg_attribute JOIN pg_collation c ON c.oid = attcollation JOIN pg_database d ON datname = current_database()
		WHERE attrelid = $1::oid AND attnum = $2::int2) AS used (provider, locale)`

// ordersAgree reports whether the first column of the table's index sorts like its encoded values.
func ordersAgree(ctx context.Context, conn *pgconn.PgConn, t *table, part *keyPart, base string) (bool, error) {
	var row textRow
	var err error
	switch base {
	case "uuid":
		return true, nil
	case "bool", "bytea", "numeric", "float8":
		return keycode.ClassOf(t.key()[0].declared()) == keycode.ClassOf(base), nil // a domain is encoded as text
	case "text", "varchar":
		row, err = singleRow(queryPrepared(ctx, conn, bytewiseQuery, strconv.FormatUint(uint64(t.OID), 10), strconv.Itoa(t.Key[0])))
	case "date", "timestamp", "timestamptz":
		// The years 1 to 9999 and the infinities print in their order. Other years do not, so the table must have none.
		none := func(above, below string) string {
			return "(SELECT 1 FROM ONLY " + quoteTable(t.ref()) + " WHERE " + part.operand() + " > " + part.value(above) +
				" AND " + part.operand() + " < " + part.value(below) + " ORDER BY " + part.Column + " LIMIT 1) IS NULL"
		}
		row, err = singleRow(queryParams(ctx, conn, "SELECT "+none("-infinity", "0001-01-01")+" AND "+none("9999-12-31 23:59:59.999999", "infinity")))
	default:
		return false, nil
	}
	return err == nil && row.at(0) == "t", err
}

const zeroUUID = "00000000-0000-0000-0000-000000000000"

var (
	uuidPattern = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	// numberPattern leaves out NaN, the infinities, and numbers that the server might reject as out of range.
	numberPattern = regexp.MustCompile(`^-?[0-9.]{1,200}([eE][-+]?[0-9]{1,2})?$`)
)

// boundValue returns the first column of a span's bound as input for the base type. A bound is any key that a user has chosen,
// possibly while the column had another type, so it need not be a value of the type, or be spelled as the server prints it.
func boundValue(bound, declared, base string) (string, bool) {
	described := strings.TrimSuffix(strings.TrimPrefix(keycode.Describe(bound), "("), ")")
	class := keycode.ClassOf(declared)
	if class != keycode.ClassText {
		value, _, _ := strings.Cut(described, ",")
		key, err := keycode.Parse(value, []string{declared})
		valid := (class == keycode.ClassBytes && strings.HasPrefix(value, `\x`)) || value == "true" || value == "false" ||
			numberPattern.MatchString(value)
		return value, valid && class == keycode.ClassOf(base) && err == nil && strings.HasPrefix(bound, key)
	}
	quoted, err := strconv.QuotedPrefix(described)
	if err != nil {
		return "", false
	}
	value, _ := strconv.Unquote(quoted) // QuotedPrefix has checked it
	key, err := keycode.Encode([]dispatcher.Column{{Type: declared, Value: dispatcher.Value{Kind: dispatcher.KindText, Text: value}}})
	if err != nil || !strings.HasPrefix(bound, key) {
		return "", false
	}
	return textBound(value, base)
}

// textBound is boundValue for a type that is encoded as text. The start of a uuid, or a day, stands for the lowest value that
// begins with it.
func textBound(value, base string) (string, bool) {
	const timestamp = time.DateTime + ".999999"
	switch base {
	case "uuid":
		value += zeroUUID[min(len(value), len(zeroUUID)):]
		return value, uuidPattern.MatchString(value)
	case "date":
		return value, isPrinted(value, time.DateOnly)
	case "timestamp":
		return value, isPrinted(value, time.DateOnly) || isPrinted(value, timestamp)
	case "timestamptz":
		return value, isPrinted(value, time.DateOnly) || isPrinted(strings.TrimSuffix(value, "+00"), timestamp)
	default:
		return value, utf8.ValidString(value) && !strings.ContainsRune(value, 0)
	}
}

func isPrinted(value, layout string) bool {
	parsed, err := time.Parse(layout, value)
	return err == nil && parsed.Year() >= 1 && parsed.Format(layout) == value
}
