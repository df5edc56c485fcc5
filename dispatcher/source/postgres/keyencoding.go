package postgres

import (
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/keycode"
)

// Agents read all text as UTF-8. Some encodings have two codes for one character, as EUC_JP has for the Roman numerals, and the conversion
// back from UTF-8 yields only one of them. A key with the other code would return as a cursor that sorts elsewhere, and would share its
// row at the sink with a key that has the first. Copies therefore have the server check each key.

// convertsText reports whether the server converts the text that it sends.
func convertsText(conn *pgconn.PgConn) bool {
	encoding := conn.ParameterStatus("server_encoding")
	return encoding != "UTF8" && encoding != "SQL_ASCII"
}

// keyCheck is an addition to a select list, which says whether the row's key survives the conversion. It is empty if all keys do.
type keyCheck string

func keyCheckOf(conn *pgconn.PgConn, t *table) keyCheck {
	var columns []string
	for _, c := range t.key() {
		if keycode.ClassOf(c.declared()) == keycode.ClassText {
			columns = append(columns, quote(c.Name))
		}
	}
	if len(columns) == 0 || !convertsText(conn) {
		return ""
	}
	// Unlike a cast, concat calls only the types' output functions.
	printed := "pg_catalog.concat(" + strings.Join(columns, ", ") + `) COLLATE pg_catalog."C"`
	return keyCheck(", pg_catalog.convert_from(pg_catalog.convert_to(" + printed + ", 'UTF8'), 'UTF8') OPERATOR(pg_catalog.=) (" + printed + ")")
}

// apply removes the result of the check from a row, which is not empty.
func (k keyCheck) apply(t *table, values [][]byte) ([][]byte, *changelog.Problem) {
	if k == "" {
		return values, nil
	}
	if last := len(values) - 1; string(values[last]) == "t" {
		return values[:last], nil
	}
	key := t.key()
	changed := make([]string, len(key))
	for i := range key {
		printed := "concat(" + quote(key[i].Name) + `) COLLATE "C"`
		changed[i] = "convert_from(convert_to(" + printed + ", 'UTF8'), 'UTF8') <> (" + printed + ")"
	}
	return nil, &changelog.Problem{
		Reason: ReasonEncoding,
		Text:   fmt.Sprintf("table %v has a key with a character that the source's encoding has two codes for, and UTF-8 only one", t.ref()),
		NextStep: "find such rows with SELECT * FROM " + quoteTable(t.ref()) + " WHERE " + strings.Join(changed, " OR ") +
			", and give their keys the other code",
	}
}
