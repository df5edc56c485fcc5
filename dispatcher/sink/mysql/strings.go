package mysql

import (
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// A string of limited length gets VARCHAR, which the user can index and sort cheaply. CHAR is never used, because it drops
// trailing spaces. But VARCHAR counts toward two limits on the size of a row, and LONGTEXT hardly does, so the strings of a wide
// table get LONGTEXT once the row nears either limit.
const (
	charBytes = 4 // in utf8mb4
	// The server allows 65,535 bytes in a row, and InnoDB 8,126 of them in the row's page. The rest is left for later columns.
	rowBudget, pageBudget = 56000, 6000
	// InnoDB can move a value out of the page only if its column is wider than maxInPage, and is not in the key. Such a column,
	// and one of any other type, takes at most otherBytes there.
	maxInPage, otherBytes = 255, 41
)

// maxLength returns the most characters that a value of a type can have, or 0 if there is no limit.
func maxLength(stored string) int {
	switch name, length, _ := parseType(stored); name {
	case "character varying", "character":
		return length
	case "uuid":
		return 36
	case pgtype.Enum:
		return 63
	default:
		return 0
	}
}

func isText(declared string) bool {
	name, _, _ := parseType(declared)
	return slices.Contains([]string{"longtext", "mediumtext", "text", "varchar"}, name)
}

// storedType returns the type whose values a column stores. For a domain that is the base type, unless the column is text already.
func storedType(col *replica.Column) string {
	base := pgtype.Stored(col.From())
	if base != col.From() && kindOf(base) != kindText && isText(col.Declared) {
		return "text"
	}
	return base
}

// columnType returns the type for a column outside the key, given the table's other columns.
func columnType(tbl *replica.Layout, col *replica.Column) string {
	length := maxLength(storedType(col))
	if length <= 0 || length > maxKey/charBytes { // no index could cover a longer one
		return declaredType(storedType(col))
	}
	declared := fmt.Sprintf("varchar(%d)", length)
	row, page := sizeOf(declared, false)
	for i := range tbl.Columns {
		if other := &tbl.Columns[i]; other.Name != col.Name {
			inRow, inPage := sizeOf(other.Declared, tbl.InKey(other.Name))
			row += inRow
			page += inPage
		}
	}
	if row > rowBudget || page > pageBudget {
		return longText
	}
	return declared
}

// sizeOf returns the most bytes that a column takes in its row, and in the row's page.
func sizeOf(declared string, inKey bool) (row, page int) {
	name, size, _ := parseType(declared)
	if name == "varchar" {
		size *= charBytes
	} else if name != "varbinary" {
		return otherBytes, otherBytes
	}
	if size > maxInPage && !inKey {
		return size, otherBytes
	}
	return size, size
}

// withFinalTypes returns a copy of a new table's layout, with the types that depend on its key and its width.
func withFinalTypes(want *replica.Layout) *replica.Layout {
	final := want.Without("")
	for name, declared := range keyDeclarations(want, want.Key) {
		final.Find(name).Declared = declared
	}
	for i := range final.Columns {
		if col := &final.Columns[i]; col.Declared == longText && !final.InKey(col.Name) {
			col.Declared = columnType(&final, col)
		}
	}
	return &final
}
