package mysql

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/internal/base/advice"
)

const (
	defaultSchema = "public"
	// maxName is the longest name of a table or column, in characters.
	maxName = 64
)

// noTimeout starts a statement without a timeout. The executable comment is for MariaDB, whose session timeout covers all
// statements; MySQL's does not cover writes.
const (
	noTimeout = "/*M! SET STATEMENT max_statement_time = 0 FOR */ "
	deleteAll = noTimeout + "DELETE FROM"
)

// dialect returns the [replica.Database] for MySQL and MariaDB.
func (s *server) dialect() *replica.Database {
	d := &replica.Database{
		Name: "the server", Placeholder: func(int) string { return "?" }, Empty: deleteAll, Delete: deleteAll,
		Table: sinkTable, QuoteTable: quote, Quote: quote, SameName: strings.EqualFold, FoldTable: s.foldTable, BadName: badName,
		Declare: declaredType, IsLossless: isLossless, IsPermanent: isPermanent, BarriersUsable: barriersUsable,
		IsTableFailure: func(err error) bool { return isPermanent(err) || isDenied(err) }, IsDenied: isDenied, RecordsTypes: true,
		RetryStatement: retryStatement, IsTimeout: func(err error) bool { return hasErrorNumber(err, statementTimeout) },
		Rebuilder: rebuilder{}, IsConflict: func(err error) bool { return hasErrorNumber(err, duplicateEntry) },
		StoresBase: func(declared, _ string) bool { return !isText(declared) }, SeesTriggers: seesTriggers,
		Incarnation: "SELECT concat('created ', coalesce(max(create_time), '')) FROM information_schema.tables " +
			"WHERE table_schema = DATABASE() AND table_name = ?",
		MetadataExists: "SELECT count(*) > 0 FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = ?",
	}
	d.Tables, d.Columns, d.Rows = tables{s, d}, columns{s, d}, rows{d}
	return d
}

// sinkTable returns the sink's name for a source table.
func sinkTable(t dispatcher.TableName) (string, error) {
	name := t.Name
	if t.Schema != "" && t.Schema != defaultSchema {
		name = t.Schema + "." + t.Name
	}
	reject := func(why string) *advice.Error { return replica.Stop(replica.ReasonTableName, "table %q: %s", t, why) }
	switch {
	case t.Name == "":
		return "", reject("it has no name")
	case strings.HasPrefix(strings.ToLower(name), replica.ReservedPrefix):
		return "", reject("names that begin with weir_ are reserved at the sink").Next("exclude the table")
	}
	if why := badName(name); why != "" {
		return "", reject(fmt.Sprintf("at the sink it would be %q, which %s", name, why)).Next("exclude the table")
	}
	return name, nil
}

func badName(name string) string {
	switch {
	case strings.HasSuffix(name, " "), strings.ContainsFunc(name, func(r rune) bool { return r == 0 || r > 0xFFFF }):
		return "has a zero byte, a character above U+FFFF or a trailing space, and MySQL allows none of these"
	case utf8.RuneCountInString(name) > maxName:
		return fmt.Sprintf("is longer than the %d characters that MySQL allows", maxName)
	default:
		return ""
	}
}

// foldTable follows the server's lower_case_table_names, which is known from the first connection on.
func (s *server) foldTable(name string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.folds {
		return strings.ToLower(name)
	}
	return name
}

// quote quotes an identifier.
func quote(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }
