package mysql

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/sink/internal/replica"
)

const (
	defaultSchema = "public"
	// maxName is the longest name of a table or column, in characters.
	maxName = 64
)

// deleteAll begins a statement that may take longer than others. What stands in the comment is for MariaDB, which limits
// all statements of a session; MySQL limits none that writes.
const deleteAll = "/*M! SET STATEMENT max_statement_time = 0 FOR */ DELETE FROM"

// dialect says how MySQL and MariaDB differ from other databases.
func (s *server) dialect() *replica.Database {
	d := &replica.Database{
		Name: "the server", Placeholder: func(int) string { return "?" }, Empty: deleteAll, Delete: deleteAll,
		Table: sinkTable, QuoteTable: quote, Quote: quote, SameName: strings.EqualFold, FoldTable: s.foldTable, BadName: badName,
		Declare: declaredType, Keeps: keeps, Refuses: refuses, BarriersUsable: barriersUsable,
	}
	d.Tables, d.Columns, d.Rows = tables{s, d}, columns{s, d}, rows{d}
	return d
}

// sinkTable is the name of a table at the sink.
func sinkTable(t dispatcher.TableName) (string, error) {
	name := t.Name
	if t.Schema != "" && t.Schema != defaultSchema {
		name = t.Schema + "." + t.Name
	}
	refuse := func(why string) (string, error) {
		return "", &dispatcher.StopError{Reason: replica.ReasonTableName, Text: fmt.Sprintf("table %q: %s", t, why)}
	}
	switch {
	case t.Name == "":
		return refuse("it has no name")
	case strings.HasPrefix(strings.ToLower(name), replica.ReservedPrefix):
		return refuse("names that begin with weir_ are reserved at the sink; leave the table out")
	}
	if why := badName(name); why != "" {
		return refuse(fmt.Sprintf("at the sink it would be %q, which %s; leave the table out", name, why))
	}
	return name, nil
}

func badName(name string) string {
	switch {
	case strings.HasSuffix(name, " "), strings.ContainsFunc(name, func(r rune) bool { return r == 0 || r > 0xFFFF }):
		return "has a zero byte, a character above U+FFFF or a blank at the end, and MySQL allows none of these"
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
