package mysql

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-project/weir/fence/sqltoken"
)

// The server hides a table's triggers from an account without the privilege TRIGGER, and they still fire. No statement tests that
// privilege harmlessly: MySQL cannot prepare CREATE TRIGGER, and information_schema omits the privileges of roles. SHOW GRANTS has
// those of the account and of its active roles, so this file reads that.

// grantLine matches a line of SHOW GRANTS about tables. Its groups are the verb, the privileges, the database and the table.
var grantLine = regexp.MustCompile(strings.ReplaceAll(`^(GRANT|REVOKE) ((?:[^'(]|\((?:'[^']*'|, )*\))+?) ON (\*|(?:'[^']*')+)\.(\*|(?:'[^']*')+) `, "'", "`"))

// triggerGrants says on which tables of the current database the account has the privilege TRIGGER.
type triggerGrants struct {
	onAll  bool
	tables []string
}

func (g triggerGrants) covers(table string) bool { return g.onAll || slices.Contains(g.tables, table) }

// seesTriggers implements [replica.Database.SeesTriggers].
func seesTriggers(ctx context.Context, conn sqltoken.Tx) (func(table string) bool, error) {
	grants, err := readTriggerGrants(ctx, conn)
	return grants.covers, err
}

func readTriggerGrants(ctx context.Context, conn sqltoken.Tx) (triggerGrants, error) {
	var database string
	if err := conn.QueryRowContext(ctx, "SELECT DATABASE()").Scan(&database); err != nil {
		return triggerGrants{}, err
	}
	// SHOW GRANTS follows sql_quote_show_create in MySQL.
	if _, err := conn.ExecContext(ctx, "SET SESSION sql_quote_show_create = 1"); err != nil {
		return triggerGrants{}, err
	}
	rows, err := conn.QueryContext(ctx, "SHOW GRANTS")
	if err != nil {
		return triggerGrants{}, err
	}
	defer func() { _ = rows.Close() }() // Err reports a failure
	var lines []string
	for rows.Next() {
		var line string
		if err := rows.Scan(&line); err != nil {
			return triggerGrants{}, err
		}
		lines = append(lines, line)
	}
	return parseTriggerGrants(lines, database), rows.Err()
}

func parseTriggerGrants(lines []string, database string) (g triggerGrants) {
	var global, revoked bool
	var byName, byPattern []bool // whether each grant on the database has the privilege
	for _, line := range lines {
		m := grantLine.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		privileges, on := strings.Split(m[2], ", "), unquoteName(m[3])
		has := slices.Contains(privileges, "TRIGGER") || slices.Contains(privileges, "ALL PRIVILEGES")
		switch {
		case m[1] == "REVOKE": // MySQL's exception from a global grant
			revoked = revoked || (has && on == database)
		case m[3] == "*":
			global = global || has
		case m[4] != "*":
			if has && on == database {
				g.tables = append(g.tables, unquoteName(m[4]))
			}
		case on == database:
			byName = append(byName, has)
		case matchesDatabase(on, database):
			byPattern = append(byPattern, has)
		}
	}
	// Of an account's grants whose patterns match a database, the server applies only one, so a pattern proves the privilege only if all agree.
	matching := slices.Concat(byName, byPattern)
	allAgree := len(matching) > 0 && !slices.Contains(matching, false)
	g.onAll = (global && !revoked) || slices.Contains(byName, true) || allAgree
	return g
}

func unquoteName(quoted string) string {
	return strings.ReplaceAll(strings.TrimSuffix(strings.TrimPrefix(quoted, "`"), "`"), "``", "`")
}

// matchesDatabase applies the pattern of a grant, which has the wildcards of LIKE.
func matchesDatabase(pattern, database string) bool {
	expression := strings.NewReplacer(`\\_`, "_", `\\%`, "%", "_", ".", "%", ".*").Replace(regexp.QuoteMeta(pattern))
	matches, _ := regexp.MatchString("^"+expression+"$", database) // an invalid name matches nothing
	return matches
}
