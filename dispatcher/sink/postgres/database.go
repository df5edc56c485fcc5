package postgres

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/internal/base/advice"
)

const noTimeouts = "SELECT set_config('statement_timeout', '0', true), set_config('lock_timeout', '0', true)"

// dialect returns the [replica.Database] for PostgreSQL.
func dialect() *replica.Database {
	same := func(a, b string) bool { return a == b }
	d := &replica.Database{
		Name: "PostgreSQL", Placeholder: func(n int) string { return "$" + strconv.Itoa(n) }, Empty: "TRUNCATE TABLE", Delete: "DELETE FROM",
		NoTimeouts: noTimeouts, MoneyScale: libpq.MoneyScale,
		Table: sinkTable, QuoteTable: quoteTable, Quote: quote, SameName: same, BadName: badName,
		FoldTable: func(name string) string { return name },
		Declare:   declaredType, IsLossless: isLossless, IsPermanent: isPermanent, BarriersUsable: barriersUsable(), RetryLocks: retryLocks,
		IsTableFailure: isTableFailure, IsDenied: isDenied, DropForeignKeys: dropForeignKeys, RecordsDeletable: recordsDeletable(),
		MetadataExists: metadataExists(), DropExpression: dropExpression, Expressions: expressions, HasExactKeys: hasExactKeys,
		Partitions: partitions{}, Enums: enums{}, IsTimeout: isTimeout, Lock: "LOCK TABLE",
		StagingApart: stagingApart, IsConflict: isConflict, DeferConstraints: "SET CONSTRAINTS ALL DEFERRED",
		// While a statement's large parameters arrive, the session counts as idle in its transaction, so that timeout must
		// be raised too. A newer owner's claim can still terminate the session.
		LargeRows: noTimeouts + ", set_config('idle_in_transaction_session_timeout', '10min', true)",
	}
	d.Tables, d.Columns, d.Rows = tables{}, columns{d}, rows{d}
	return d
}

// sinkTable returns the sink's name for a source table: SCHEMA.NAME, quoted only where that would be ambiguous.
func sinkTable(t dispatcher.TableName) (string, error) {
	ref := t.Ref()
	reject := func(why string) *advice.Error { return replica.Stop(replica.ReasonTableName, "table %q: %s", t, why) }
	switch {
	case ref.Name == "":
		return "", reject("it has no name")
	case strings.HasPrefix(ref.Name, replica.ReservedPrefix):
		return "", reject("names that begin with weir_ are reserved at the sink").Next("exclude the table")
	case strings.HasPrefix(ref.Schema, "pg_"), ref.Schema == "information_schema":
		return "", reject("it is in a system schema").Next("exclude the table")
	}
	if why := cmp.Or(badName(ref.Schema), badName(ref.Name)); why != "" {
		return "", reject(fmt.Sprintf("the name %s", why)).Next("rename or exclude the table")
	}
	return joinTable(ref.Schema, ref.Name), nil
}

func joinTable(schema, name string) string { return plainOrQuoted(schema) + "." + plainOrQuoted(name) }

// maxName is the length in bytes at which the server truncates identifiers, without an error.
const maxName = 63

func badName(name string) string {
	switch {
	case strings.ContainsRune(name, 0):
		return "contains a zero byte"
	case len(name) > maxName:
		return fmt.Sprintf("is longer than the %d bytes that PostgreSQL keeps", maxName)
	default:
		return ""
	}
}

func plainOrQuoted(name string) string {
	if strings.ContainsAny(name, `."`) {
		return quote(name)
	}
	return name
}

// quote quotes an identifier.
func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// splitTable returns the unquoted schema and name in a result of sinkTable.
func splitTable(table string) (schema, name string) {
	if !strings.HasPrefix(table, `"`) {
		schema, name, _ = strings.Cut(table, ".")
		return schema, unquoted(name)
	}
	for end := 1; end < len(table); end++ {
		switch {
		case table[end] != '"':
		case strings.HasPrefix(table[end:], `""`):
			end++
		default:
			return unquoted(table[:end+1]), unquoted(strings.TrimPrefix(table[end+1:], "."))
		}
	}
	return "", table
}

func unquoted(part string) string {
	if inner, ok := strings.CutPrefix(part, `"`); ok {
		return strings.ReplaceAll(strings.TrimSuffix(inner, `"`), `""`, `"`)
	}
	return part
}

func quoteTable(table string) string {
	schema, name := splitTable(table)
	return quote(schema) + "." + quote(name)
}
