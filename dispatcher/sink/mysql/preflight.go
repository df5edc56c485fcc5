package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// neededPrivileges let an account create, write and alter replicas, and see their triggers.
const neededPrivileges = "SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER, DROP, TRIGGER"

func (l *location) describe() string { return fmt.Sprintf("database %s at %s", l.Name, l.Hosts) }

// grant returns the statement that gives an account all it needs in the database.
func (l *location) grant(user, host string) string {
	return fmt.Sprintf("GRANT %s ON %s.* TO %s@%s", neededPrivileges, quote(l.Name), quote(user), quote(host))
}

// explainRefusal explains a connection that the server has refused for a lasting cause.
func (l *location) explainRefusal(err error) (preflight.Problem, bool) {
	e, ok := errors.AsType[*mysql.MySQLError](err)
	if !ok {
		return preflight.Problem{}, false
	}
	p := preflight.Problem{Reason: replica.ReasonDenied, Detail: fmt.Sprintf("the sink, %s, refused the connection: %s", l.describe(), e.Message)}
	switch e.Number {
	case 1049: // unknown database
		p.Reason, p.Remedy = replica.ReasonInvalidSink, "correct the sink URI, or run CREATE DATABASE "+quote(l.Name)
	case 1044: // no privilege in the database, which need not exist
		p.Remedy = fmt.Sprintf("correct the sink URI, or run CREATE DATABASE IF NOT EXISTS %s; %s", quote(l.Name), l.grant(l.User, hostIn(e.Message)))
	// A wrong password, an unknown host, or a locked or unknown account. For the last, MySQL pretends that it has a random
	// authentication plug-in, which may not be loaded (1524).
	case 1045, 1130, 1524, 1698, 3118, 4151:
		p.Remedy = "check that the account " + quote(l.User) + " exists for the agents' hosts and is not locked, and put its password in " +
			"the option file of the user that runs the agents (~/.my.cnf, group client, or the URI's option-file), or in their MYSQL_PWD"
	default:
		return preflight.Problem{}, false
	}
	return p, true
}

// hostIn returns the host of the account 'USER'@'HOST' that a server's message names.
func hostIn(message string) string {
	_, rest, found := strings.Cut(message, "'@'")
	if !found {
		return "%"
	}
	host, _, _ := strings.Cut(rest, "'")
	return host
}

// checkPrivileges checks that the account can create and write the metadata tables and the replicas.
func (l *location) checkPrivileges(ctx context.Context, conn *sql.Conn, tables []dispatcher.TableName) ([]preflight.Problem, error) {
	var account string
	var readOnly bool
	if err := conn.QueryRowContext(ctx, "SELECT CURRENT_USER(), @@global.read_only NOT IN ('0', 'OFF')").Scan(&account, &readOnly); err != nil {
		return nil, err
	}
	var problems []preflight.Problem
	if readOnly { // an administrator's account can still write
		problems = append(problems, preflight.Problem{
			Reason: replica.ReasonUnwritable, Warning: true, Detail: "the server of the sink, " + l.describe() + ", is read-only",
			Remedy: "use the host and port of its primary, or run SET GLOBAL read_only = OFF",
		})
	}
	denied, err := firstDenied(ctx, conn, tables)
	at := strings.LastIndexByte(account, '@')
	if denied == "" && err == nil && lacksProcess(ctx, conn) {
		problems = append(problems, preflight.Undetected(
			"IMPORT TABLESPACE at the sink, because account "+account+" may not read InnoDB's table ids; "+
				"any TRUNCATE on that server, and any restart, also has all replicas verified",
			fmt.Sprintf("run GRANT PROCESS ON *.* TO %s@%s", quote(account[:max(at, 0)]), quote(account[at+1:]))))
	}
	if denied != "" {
		problems = append(problems, preflight.Problem{
			Reason: replica.ReasonDenied, Detail: fmt.Sprintf("account %s lacks %s at the sink, %s", account, denied, l.describe()),
			Remedy: "run " + l.grant(account[:max(at, 0)], account[at+1:]),
		})
	}
	return problems, err
}

// lacksProcess reads a table that both products have, and that needs the same privilege as the ids of tables.
func lacksProcess(ctx context.Context, conn *sql.Conn) bool {
	var transactions int
	return hasErrorNumber(conn.QueryRowContext(ctx, "SELECT count(*) FROM information_schema.innodb_trx").Scan(&transactions), needsProcess)
}

// firstDenied describes the privileges that the account lacks on the first table that it cannot write, or whose triggers it cannot see.
// One grant on the database covers the others too.
func firstDenied(ctx context.Context, conn *sql.Conn, tables []dispatcher.TableName) (string, error) {
	grants, err := readTriggerGrants(ctx, conn)
	if err != nil {
		return "", err
	}
	// No account has a grant on a table of this name, so its privileges are those on the whole database.
	const anyTable = replica.ReservedPrefix + "any_table"
	if missing, err := missingPrivileges(ctx, conn, anyTable); err != nil || (len(missing) == 0 && grants.covers(anyTable)) {
		return "", err
	}
	names := []string{sqltoken.FenceTable, replica.TablesTable}
	for _, table := range tables {
		if name, err := sinkTable(table); err == nil {
			names = append(names, name)
		}
	}
	for _, name := range names {
		missing, err := missingPrivileges(ctx, conn, name)
		if err != nil {
			return "", err
		}
		if len(missing) > 0 {
			return strings.Join(missing, ", ") + " on table " + name, nil
		}
		if !strings.HasPrefix(name, replica.ReservedPrefix) && !grants.covers(name) {
			return "TRIGGER, without which it cannot see whether a trigger would change rows, on table " + name, nil
		}
	}
	return "", nil
}

// missingPrivileges returns the privileges that the account lacks on a table. It prepares a statement of each kind without
// running it, which makes the server check the privilege even if the table does not exist. Reading information_schema
// instead would miss privileges from roles and wildcards.
func missingPrivileges(ctx context.Context, conn *sql.Conn, table string) (missing []string, err error) {
	quoted := quote(table)
	for _, statement := range []string{
		"SELECT 1 FROM " + quoted, "INSERT INTO " + quoted + " () VALUES ()", "UPDATE " + quoted + " SET weir_column = 1",
		"DELETE FROM " + quoted, "CREATE TABLE " + quoted + " (weir_column INT)",
	} {
		err := prepareOnly(ctx, conn, statement)
		if _, fromServer := errors.AsType[*mysql.MySQLError](err); err != nil && !fromServer {
			return nil, err
		}
		if hasErrorNumber(err, tableAccessDenied) {
			privilege, _, _ := strings.Cut(statement, " ")
			missing = append(missing, privilege)
		}
	}
	if len(missing) != 1 || missing[0] != "CREATE" || strings.HasPrefix(table, replica.ReservedPrefix) {
		return missing, nil
	}
	// Only CREATE is missing, which does not matter for a replica that exists. It does for the metadata tables, because
	// each process runs CREATE TABLE IF NOT EXISTS for them.
	if err := prepareOnly(ctx, conn, "SELECT 1 FROM "+quoted); !hasErrorNumber(err, noSuchTable) {
		return nil, err
	}
	return missing, nil
}

func prepareOnly(ctx context.Context, conn *sql.Conn, statement string) error {
	prepared, err := conn.PrepareContext(ctx, statement) //nolint:sqlclosecheck // it is closed below
	if err != nil {
		return err
	}
	return prepared.Close()
}
