package sqlite

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/keycode"
	"github.com/weir-project/weir/fence/sqltoken"
)

const defaultSchema = "public"

// dialect returns the [replica.Database] for SQLite.
func dialect() *replica.Database {
	d := &replica.Database{
		Name: "SQLite", Placeholder: func(int) string { return "?" }, Empty: "DELETE FROM", Delete: "DELETE FROM",
		Table: sinkTable, QuoteTable: quote, Quote: quote, SameName: sameName, FoldTable: fold, BadName: badName,
		Declare:      declaredType,
		HasExactKeys: func(have *replica.Column, _ string) bool { return !have.Nondeterministic },
		IsLossless: func(declared, source string) bool { // an unknown structure is checked again with the rows, which have it
			return canStore(declared, source) || pgtype.Stored(source) == pgtype.Unknown
		},
		StoresBase: storesBase, ReserveTraits: reserveTraits,
		IsPermanent: isPermanent, IsTableFailure: isPermanent, IsDenied: func(error) bool { return false }, RecordsTypes: true,
		Incarnation:    "SELECT schema_version || ?1 FROM pragma_schema_version",
		MetadataExists: "SELECT count(*) > 0 FROM sqlite_schema WHERE type = 'table' AND name = ?",
	}
	d.Tables, d.Columns, d.Rows = tables{}, columns{}, rows{d}
	return d
}

// sinkTable returns the sink's name for a source table.
func sinkTable(t dispatcher.TableName) (string, error) {
	name := t.Name
	if t.Schema != "" && t.Schema != defaultSchema {
		name = t.Schema + "." + t.Name
	}
	lower := strings.ToLower(name)
	switch {
	case t.Name == "":
		return "", &dispatcher.StopError{Reason: ReasonTableName, Text: "the table has no name"}
	case strings.HasPrefix(lower, replica.ReservedPrefix), strings.HasPrefix(lower, "sqlite_"):
		return "", &dispatcher.StopError{
			Reason:   ReasonTableName,
			Text:     fmt.Sprintf("table %s: names that begin with weir_ or sqlite_ are reserved at the sink", t),
			NextStep: "exclude the table",
		}
	case badName(name) != "":
		return "", &dispatcher.StopError{Reason: ReasonTableName, Text: fmt.Sprintf("table %q: the name %s", t, badName(name))}
	}
	return name, nil
}

func badName(name string) string {
	if strings.ContainsRune(name, 0) {
		return "contains a zero byte"
	}
	return ""
}

// quote quotes an identifier.
func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// sameName reports whether SQLite treats two names as equal. It folds only ASCII letters.
func sameName(a, b string) bool { return fold(a) == fold(b) }

func fold(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

// declaredType returns the sink's column type. It avoids type names that make the driver parse values as times.
func declaredType(source string) string {
	switch keycode.ClassOf(pgtype.Stored(source)) {
	case keycode.ClassInteger:
		return "INTEGER"
	case keycode.ClassDecimal:
		return "DECIMAL_TEXT"
	case keycode.ClassFloat:
		return "REAL"
	case keycode.ClassBool:
		return "BOOLEAN"
	case keycode.ClassBytes:
		return "BLOB"
	case keycode.ClassText:
		return "TEXT"
	default:
		return "TEXT"
	}
}

// guessSourceType infers the source type of a column that has none recorded.
func guessSourceType(declared string) string {
	switch declared {
	case "INTEGER":
		return "bigint"
	case "DECIMAL_TEXT":
		return "numeric"
	case "REAL":
		return "double precision"
	case "BOOLEAN":
		return "boolean"
	case "BLOB":
		return "bytea"
	default:
		return "text"
	}
}

// canStore reports whether a declared type stores values of a source type unchanged. A domain's may be stored as text.
func canStore(declared, source string) bool {
	return isLossless(declared, keycode.ClassOf(source)) || isLossless(declared, keycode.ClassOf(pgtype.Stored(source)))
}

// storesBase implements [replica.Database.StoresBase].
func storesBase(declared, base string) bool {
	return !isLossless(declared, keycode.ClassText) || (declared == "BLOB" && base == "bytea")
}

// isLossless reports whether a declared type stores values of a class unchanged, under SQLite's five type affinity rules.
func isLossless(declared string, class keycode.Class) bool {
	upper := strings.ToUpper(declared)
	has := func(words ...string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(upper, w) })
	}
	switch {
	case has("INT"):
		return class == keycode.ClassInteger || class == keycode.ClassBool || class == keycode.ClassBytes
	case has("CHAR", "CLOB", "TEXT"):
		return class == keycode.ClassDecimal || class == keycode.ClassText || class == keycode.ClassBytes
	case declared == "" || has("BLOB"):
		return true
	case has("REAL", "FLOA", "DOUB"): //nolint:misspell // as in the rule
		return class == keycode.ClassFloat || class == keycode.ClassBytes
	default: // NUMERIC
		return class == keycode.ClassInteger || class == keycode.ClassBool || class == keycode.ClassBytes
	}
}

// install creates the metadata tables.
func install(ctx context.Context, tx sqltoken.Tx, ledger, gaps bool) error {
	statements := metadataTables()
	if ledger {
		statements = append(statements, createLedger)
	}
	if gaps {
		statements = append(statements, createGaps)
	}
	for _, statement := range statements {
		if err := replica.Exec(ctx, tx, statement); err != nil {
			return err
		}
	}
	return nil
}
