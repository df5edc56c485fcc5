package postgres

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
)

// tablePrivileges is what the source's user may do with a table.
type tablePrivileges struct {
	name                      dispatcher.TableName
	schemaUsage               bool
	selectTable, selectColumn bool // the privilege on the table, or on each of its columns
	owner, rowSecurity        bool
	hasGenerated              bool
	hasIdentityIndex          bool
}

const accessQuery = `SELECT nspname, relname, has_schema_privilege(n.oid, 'USAGE'), has_table_privilege(c.oid, 'SELECT'),
	NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
		AND NOT has_column_privilege(c.oid, attnum, 'SELECT')),
	pg_has_role(relowner, 'USAGE'), row_security_active(c.oid),
	EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped), relreplident = 'i'
	FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'r' AND relpersistence = 'p' AND c.oid >= 16384
	ORDER BY 1, 2`

// checkTables checks the user's privileges on the requested tables that exist, and what the plug-in needs of them.
func (c *checker) checkTables(ctx context.Context) error {
	if len(c.needs.Tables) == 0 {
		return nil
	}
	wanted := make(map[dispatcher.TableName]bool, len(c.needs.Tables))
	for _, name := range c.needs.Tables {
		wanted[name] = true
	}
	rows, err := queryParams(ctx, c.conn, accessQuery)
	if err != nil {
		return err
	}
	for _, r := range rows {
		t := tablePrivileges{
			name: dispatcher.TableName{Schema: r.at(0), Name: r.at(1)}, schemaUsage: r.at(2) == "t", selectTable: r.at(3) == "t",
			selectColumn: r.at(4) == "t", owner: r.at(5) == "t", rowSecurity: r.at(6) == "t", hasGenerated: r.at(7) == "t",
			hasIdentityIndex: r.at(8) == "t",
		}
		if !wanted[t.name] {
			continue
		}
		if c.needs.Copies {
			c.checkCopyAccess(&t)
		}
		check := c.checkPublishable
		if c.plugin != pgoutput {
			check = c.checkIndexKey
		}
		problems, err := check(ctx, &t)
		if err != nil {
			return err
		}
		c.found.Tables = append(c.found.Tables, problems...)
	}
	return nil
}

// checkIndexKey returns the problem of a key that wal2json cannot use.
func (c *checker) checkIndexKey(ctx context.Context, t *tablePrivileges) ([]preflight.Problem, error) {
	if !t.hasIdentityIndex {
		return nil, nil
	}
	definition, err := readTable(ctx, c.conn, t.name.Ref())
	if err != nil || definition == nil || definition.checkWal2jsonKey() == nil {
		return nil, err
	}
	return []preflight.Problem{preflight.FromStop(definition.checkWal2jsonKey().Stop()).Of(t.name)}, nil
}

func (t *tablePrivileges) copyable() bool { return t.schemaUsage && t.selectColumn }

func (c *checker) checkCopyAccess(t *tablePrivileges) {
	if t.rowSecurity {
		c.found.Tables = append(c.found.Tables, preflight.Problem{
			Reason: ReasonRowSecurity,
			Detail: fmt.Sprintf("table %v has row-level security that applies to user %s, so a copy could miss rows", t.name, c.facts.user),
			Remedy: "run ALTER ROLE " + quote(c.facts.user) + " BYPASSRLS",
		}.Of(t.name))
	}
	if !t.copyable() {
		c.found.Tables = append(c.found.Tables, c.unreadable(t))
	}
}

func (c *checker) unreadable(t *tablePrivileges) preflight.Problem {
	user := quote(c.facts.user)
	grant := fmt.Sprintf("GRANT SELECT ON TABLE %s TO %s", quoteTable(t.name.Ref()), user)
	if !t.schemaUsage {
		grant = fmt.Sprintf("GRANT USAGE ON SCHEMA %s TO %s; %s", quote(t.name.Schema), user, grant)
	}
	return preflight.Problem{
		Reason: ReasonNoRight, Detail: fmt.Sprintf("user %s may not read table %v", c.facts.user, t.name), Remedy: "run " + grant,
	}.Of(t.name)
}

// checkPublishable returns why the table cannot join the changefeed's publication.
func (c *checker) checkPublishable(ctx context.Context, t *tablePrivileges) (problems []preflight.Problem, err error) {
	switch {
	case c.needs.Copies && !t.copyable(): // it has been reported
	case !t.schemaUsage || (c.facts.publishesForOthers && !t.selectTable):
		problems = append(problems, c.unreadable(t))
	case !c.facts.publishesForOthers && !t.owner && c.loc.ddl != ddlTriggers: // otherwise the missing triggers are the cause
		problems = append(problems, preflight.Problem{
			Reason: ReasonNoRight, Detail: fmt.Sprintf("user %s may not publish table %v, which it does not own", c.facts.user, t.name),
			Remedy: fmt.Sprintf("run weir source install as an administrator, or ALTER TABLE %s OWNER TO %s",
				quoteTable(t.name.Ref()), quote(c.facts.user)),
		}.Of(t.name))
	}
	if !t.hasGenerated { // only generated columns make pgoutput reject a table that Survey accepts
		return problems, nil
	}
	definition, err := readTable(ctx, c.conn, t.name.Ref())
	if err != nil || definition == nil || definition.check() != nil || definition.checkKey() != nil {
		return problems, err
	}
	if p := definition.checkPublished(); p != nil {
		problems = append(problems, preflight.FromStop(p.Stop()).Of(t.name))
	}
	return problems, nil
}
