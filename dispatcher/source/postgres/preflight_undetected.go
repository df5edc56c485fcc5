package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
)

// riskyColumnsQuery lists the tables that have, also within arrays and domains, a value that names a catalog object, or an enum.
// It also lists those with text in their key, if the encoding has several bytes for a character.
const riskyColumnsQuery = `WITH RECURSIVE risky (type, kind) AS (
		SELECT oid, CASE typtype WHEN 'e' THEN 'enum' ELSE 'name' END FROM pg_type
		WHERE typtype = 'e' OR typnamespace = 'pg_catalog'::regnamespace AND starts_with(typname, 'reg')
		UNION SELECT container, kind FROM risky, LATERAL (
			SELECT typarray FROM pg_type WHERE oid = risky.type AND typarray <> 0
			UNION ALL SELECT oid FROM pg_type WHERE typbasetype = risky.type AND typtype = 'd') AS containers (container)
	)
	SELECT DISTINCT nspname, relname, kind FROM (
		SELECT attrelid, kind FROM pg_attribute JOIN risky ON type = atttypid WHERE attnum > 0
		UNION ALL SELECT indrelid, 'key' FROM pg_index WHERE (indisprimary OR indisreplident) AND 0 <> ANY (indcollation::oid[])
			AND getdatabaseencoding() <> 'UTF8' AND pg_encoding_max_length(pg_char_to_encoding(getdatabaseencoding())) > 1
	) AS found (id, kind) JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace WHERE id >= 16384 ORDER BY 1, 2`

// checkUndetected rejects the tables whose replicas could come to differ in a way that neither the stream nor the catalog would show.
// An enum gets only one warning, because that takes an administrator who switches the event triggers off.
func (c *checker) checkUndetected(ctx context.Context) error {
	if len(c.needs.Tables) == 0 {
		return nil
	}
	rows, err := queryParams(ctx, c.conn, riskyColumnsQuery)
	warnsOfEnums := serverVersion(c.conn) >= eventTriggersSettingVersion
	for _, row := range rows {
		name, kind := dispatcher.TableName{Schema: row.at(0), Name: row.at(1)}, row.at(2)
		if !slices.Contains(c.needs.Tables, name) || (kind == "enum" && !warnsOfEnums) {
			continue
		}
		var p preflight.Problem
		switch kind {
		case "name":
			p = preflight.Undetected(fmt.Sprintf("the rename of an object that table %v names in a column of type regclass or a similar one", name),
				"change the column's type to text, or leave the table out")
		case "key":
			p = preflight.Undetected(fmt.Sprintf("a new key of table %v with a character that the source's encoding has two codes for", name),
				"convert the database to UTF-8, or leave the table out")
		default:
			p = preflight.Undetected(
				fmt.Sprintf("an enum label that is added, used and renamed within seconds under SET event_triggers = off, as in table %v", name),
				"run weir changefeed verify after such a change, or schedule it with --verify-every")
			warnsOfEnums = false
		}
		p.Warning = kind == "enum"
		c.found.Tables = append(c.found.Tables, p.Of(name))
	}
	return err
}
