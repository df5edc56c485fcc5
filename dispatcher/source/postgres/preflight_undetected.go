package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
)

// Weir learns of a change from the stream or, if it was not logged, by comparing the catalogs. Three kinds of column allow a replica to
// differ from its source although neither shows anything, so that health would stay ok. The check looks for them in the source's
// catalog, and a request cannot add a table with one of the first two. One that joins by itself is skipped before its first copy,
// and a reconciliation reports one that gains a column of the first kind.
const (
	// riskName is a column of type regclass or a similar one. It stores an oid, but is replicated as the object's name. Renaming
	// that object changes the value without a write to the row.
	riskName = "name"
	// riskKey is text in a key, in an encoding such as EUC_JP that has two codes for some characters. Two different keys can then
	// become equal in UTF-8.
	riskKey = "key"
	// riskEnum is an enum. A label that is added, used and renamed between two reconciliations goes unnoticed. That takes an
	// administrator who switches the event triggers off, so it is only a warning.
	riskEnum = "enum"
)

// The parts of the query that finds these risks.
const (
	// riskyTypes begins with the enums and the types reg*. It then adds each array of a risky type and each domain over one, to any depth.
	riskyTypes = `WITH RECURSIVE risky (type, kind) AS (
		SELECT oid, CASE typtype WHEN 'e' THEN '` + riskEnum + `' ELSE '` + riskName + `' END FROM pg_type
		WHERE typtype = 'e' OR typnamespace = 'pg_catalog'::regnamespace AND starts_with(typname, 'reg')
		UNION SELECT container, kind FROM risky, LATERAL (
			SELECT typarray FROM pg_type WHERE oid = risky.type AND typarray <> 0
			UNION ALL SELECT oid FROM pg_type WHERE typbasetype = risky.type AND typtype = 'd') AS containers (container))`
	// riskyColumns lists the tables that have a column of such a type. System columns have negative numbers.
	riskyColumns = `SELECT attrelid, kind FROM pg_attribute JOIN risky ON type = atttypid WHERE attnum > 0`
	// riskyKeys lists the tables whose key has a column with a collation, which means text, if the encoding is not UTF-8 and has
	// several bytes for a character.
	riskyKeys = `SELECT indrelid, '` + riskKey + `' FROM pg_index WHERE (indisprimary OR indisreplident) AND 0 <> ANY (indcollation::oid[])
		AND getdatabaseencoding() <> 'UTF8' AND pg_encoding_max_length(pg_char_to_encoding(getdatabaseencoding())) > 1`
)

// riskyTablesQuery returns a query for the schema, the name and the risk of each table that has one, except PostgreSQL's own.
func riskyTablesQuery() string {
	return fmt.Sprintf(`%s SELECT DISTINCT nspname, relname, kind FROM (%s UNION ALL %s) AS found (id, kind)
		JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace WHERE id >= %d ORDER BY 1, 2`,
		riskyTypes, riskyColumns, riskyKeys, firstUserOID)
}

// checkUndetected reports the risks of the request's tables. Enums are common, so only the first table with one gets a warning.
func (c *checker) checkUndetected(ctx context.Context) error {
	if len(c.needs.Tables) == 0 {
		return nil
	}
	rows, err := queryParams(ctx, c.conn, riskyTablesQuery())
	warnsOfEnums := serverVersion(c.conn) >= eventTriggersSettingVersion
	for _, row := range rows {
		name, risk := dispatcher.TableName{Schema: row.at(0), Name: row.at(1)}, row.at(2)
		if !slices.Contains(c.needs.Tables, name) {
			continue
		}
		if risk == riskEnum {
			if !warnsOfEnums {
				continue
			}
			warnsOfEnums = false
		}
		p := undetectedProblem(name, risk)
		p.Warning = risk == riskEnum
		c.found.Tables = append(c.found.Tables, p.Of(name))
	}
	return err
}

// refuseUndetected returns the error that skips a table if the check would reject it.
func refuseUndetected(ctx context.Context, conn *pgconn.PgConn, t *table) error {
	rows, err := queryPrepared(ctx, conn, fmt.Sprintf(`%s SELECT kind FROM (%s UNION ALL %s) AS found (id, kind)
		WHERE id = $1::oid AND kind <> '%s' ORDER BY 1`, riskyTypes, riskyColumns, riskyKeys, riskEnum), strconv.FormatUint(uint64(t.OID), 10))
	if err != nil || len(rows) == 0 {
		return err
	}
	p := undetectedProblem(dispatcher.TableName(t.ref()), rows[0].at(0))
	return skipAt(&changelog.Problem{Reason: p.Reason, Text: p.Detail, NextStep: p.Remedy})
}

// findObjectNames sets [catalog.Details.NamesObjects].
func (r *catalogReader) findObjectNames(ctx context.Context, tables []*catalog.Table) error {
	rows, err := queryPrepared(ctx, r.conn,
		fmt.Sprintf("%s %s AND kind = '%s' AND attrelid = ANY ($1::oid[])", riskyTypes, riskyColumns, riskName), oidArray(tables))
	for _, row := range rows {
		r.source.ByID[row.sourceID(0)].Details.NamesObjects = true
	}
	return err
}

func undetectedProblem(name dispatcher.TableName, risk string) preflight.Problem {
	switch risk {
	case riskName:
		return preflight.Undetected(fmt.Sprintf("the rename of an object that table %v names in a column of type regclass or a similar one", name),
			"change the column's type to text, or leave the table out")
	case riskKey:
		return preflight.Undetected(fmt.Sprintf("a new key of table %v with a character that the source's encoding has two codes for", name),
			"convert the database to UTF-8, or leave the table out")
	default:
		return preflight.Undetected(
			fmt.Sprintf("an enum label that is added, used and renamed within seconds under SET event_triggers = off, as in table %v", name),
			"run weir changefeed verify after such a change, or schedule it with --verify-every")
	}
}
