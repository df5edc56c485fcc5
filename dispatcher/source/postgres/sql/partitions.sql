-- A partition's definition names the partitioned tables above it, so that a PostgreSQL sink can keep the same tree. PostgreSQL
-- reports a command on such a tree for one table only. These functions find the partitions that it has changed.
CREATE OR REPLACE FUNCTION weir_source.parents(child_oid oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $function$
BEGIN
RETURN (
-- parents.sql
);
END
$function$;

-- The ordinary tables at the bottom of the given partitioned tables. Any other relation stands for itself.
CREATE OR REPLACE FUNCTION weir_source.leaves(relations oid[]) RETURNS oid[] LANGUAGE plpgsql STABLE AS $function$
BEGIN
	RETURN ARRAY(
		WITH RECURSIVE tree (id, kind) AS (
			SELECT oid, relkind FROM pg_class WHERE oid = ANY (relations)
			UNION SELECT c.oid, c.relkind FROM tree JOIN pg_inherits ON inhparent = id JOIN pg_class c ON c.oid = inhrelid WHERE kind = 'p'
		) SELECT id FROM tree WHERE kind = 'r' ORDER BY 1);
END
$function$;

-- The number of this transaction's last command that wrote a relation's row in pg_class, or NULL if none did.
CREATE OR REPLACE FUNCTION weir_source.last_updated(relation oid) RETURNS bigint LANGUAGE plpgsql STABLE AS $function$
BEGIN
	RETURN (SELECT max(cmin::text::bigint) FROM pg_class
		WHERE oid = relation AND CASE WHEN age(xmin) <= 0 THEN weir_source.status_of(xmin) = 'in progress' END);
END
$function$;

-- Returns the partitions that an ALTER TABLE of a partitioned table may have changed. Looking at all of them would make each
-- ATTACH and DETACH slow, so that happens only if the partitioned table itself was altered last, or renamed.
--
-- After DETACH the catalog no longer links the two tables. The detached one is the table, not itself a partition, that this
-- transaction has locked exclusively and updated last.
CREATE OR REPLACE FUNCTION weir_source.changed_partitions(parent oid) RETURNS oid[] LANGUAGE plpgsql AS $function$
DECLARE
	altered bigint := greatest(weir_source.last_altered(parent), weir_source.last_updated(parent), -1);
	last record;
BEGIN
	SELECT * INTO last FROM (
		SELECT inhrelid, cmin::text::bigint FROM pg_inherits
			WHERE inhparent = parent AND CASE WHEN age(xmin) <= 0 THEN weir_source.status_of(xmin) = 'in progress' END
		UNION ALL SELECT c.oid, c.cmin::text::bigint FROM pg_locks l JOIN pg_class c ON c.oid = l.relation
			WHERE l.pid = pg_backend_pid() AND l.mode = 'AccessExclusiveLock' AND l.locktype = 'relation' AND c.oid <> parent
				AND c.relkind IN ('r', 'p') AND NOT c.relispartition
				AND CASE WHEN age(c.xmin) <= 0 THEN weir_source.status_of(c.xmin) = 'in progress' END
	) AS candidates (id, command) ORDER BY command DESC LIMIT 1;
	IF altered < 0 OR altered < last.command THEN
		RETURN weir_source.leaves(ARRAY[last.id]);
	END IF;
	RETURN weir_source.leaves(ARRAY[parent, last.id]);
END
$function$;

-- A default partition takes the rows that no sibling takes. When a sibling comes or goes, the default partition is logged too,
-- so that its dispatchers wait at the same barrier. Otherwise the sink could hold rows there that belong to the new sibling.
CREATE OR REPLACE FUNCTION weir_source.log_default_partitions(table_oid oid, before jsonb, after jsonb) RETURNS void
LANGUAGE plpgsql AS $function$
DECLARE
	defaults oid[];
BEGIN
	defaults := ARRAY(
		WITH old (parent, bound) AS (SELECT (link->>'oid')::oid, link->>'bound' FROM jsonb_array_elements(before->'parents') AS link),
			new (parent, bound) AS (SELECT (link->>'oid')::oid, link->>'bound' FROM jsonb_array_elements(after->'parents') AS link)
		SELECT partdefid FROM ((TABLE old EXCEPT TABLE new) UNION (TABLE new EXCEPT TABLE old)) AS changed
			JOIN pg_partitioned_table ON partrelid = parent WHERE partdefid <> 0 AND bound <> 'DEFAULT');
	IF cardinality(defaults) > 0 THEN
		PERFORM weir_source.log_changes(array_remove(weir_source.leaves(defaults), table_oid), '{"sibling": true}');
	END IF;
END
$function$;
