package postgres

import (
	"context"

	"github.com/weir-project/weir/fence/sqltoken"
)

// replicaRole keeps ordinary triggers, rules and foreign keys from firing, as PostgreSQL's own logical replication does.
// Their effects at the source are already in the log. A user who may not set it can still write tables that have none of
// these.
const replicaRole = "SET session_replication_role = replica"

// sideEffectQuery finds a trigger, foreign key, rule or policy that would act on this session's writes to a table or its
// partitions. A foreign key counts only if it cascades or sets values, because any other merely fails the write. An UPDATE
// rule counts even if it is disabled, because PostgreSQL then still forbids ON CONFLICT. The trigger of pg_repack does not
// count. It only carries writes over to the table's next file, and has to fire.
const sideEffectQuery = `WITH target AS (
	SELECT root, root || ARRAY(SELECT relid::oid FROM pg_partition_tree(root)) AS tree FROM ` + oid + ` AS t (root)
)
SELECT kind, name::text, enabled = 'O', current_user FROM (
	SELECT 'trigger', tgname, tgenabled FROM target, pg_trigger WHERE tgrelid = ANY (tree) AND NOT tgisinternal
		AND NOT EXISTS (SELECT FROM pg_depend JOIN pg_extension e ON e.oid = refobjid
			WHERE classid = 'pg_proc'::regclass AND objid = tgfoid AND deptype = 'e' AND extname = 'pg_repack' OFFSET 0)
	UNION ALL
	SELECT 'foreign key', conname, tgenabled FROM target, pg_trigger JOIN pg_constraint c ON c.oid = tgconstraint
		WHERE tgrelid = ANY (tree) AND confrelid = tgrelid AND (confdeltype IN ('c', 'n', 'd') OR confupdtype IN ('c', 'n', 'd'))
	UNION ALL
	SELECT 'rule', rulename, CASE ev_type WHEN '2' THEN 'A' ELSE ev_enabled END FROM target, pg_rewrite WHERE ev_class = root AND ev_type <> '1'
	UNION ALL
	SELECT 'policy', current_user, 'A' FROM target WHERE row_security_active(root)
) AS found (kind, name, enabled)
WHERE enabled::text IN ('A', CASE current_setting('session_replication_role') WHEN 'replica' THEN 'R' ELSE 'O' END)
ORDER BY 1, 2 LIMIT 1`

// SideEffect implements [replica.Tables].
func (tables) SideEffect(ctx context.Context, tx sqltoken.Tx, table string) (object, remedy string, err error) {
	var kind, name, user string
	var ordinary bool
	schema, relation := splitTable(table)
	err = tx.QueryRowContext(ctx, sideEffectQuery, schema, relation).Scan(&kind, &name, &ordinary, &user)
	switch {
	case err != nil:
		return "", "", err
	case kind == "policy":
		return "row-level security", "run ALTER ROLE " + quote(name) + " BYPASSRLS, " +
			"or ALTER TABLE " + quoteTable(table) + " DISABLE ROW LEVEL SECURITY", nil
	case ordinary:
		return kind + " " + quote(name),
			"drop it, or let the sink's user bypass it: GRANT SET ON PARAMETER session_replication_role TO " + quote(user), nil
	default:
		return kind + " " + quote(name), "it applies even with session_replication_role = replica, so drop it", nil
	}
}
