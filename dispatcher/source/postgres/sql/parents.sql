-- The partitioned tables above the partition child_oid, nearest first. pg_get_partkeydef and pg_partition_ancestors would lock
-- them, which could deadlock with a migration. A key is given only if a bound selects the same rows in a sink's own types and
-- collations, where an enum is text and text may sort differently. Columns are given only if their order is not the partition's.
WITH RECURSIVE link (child, parent, depth) AS (
	SELECT inhrelid, inhparent, 1 FROM pg_inherits WHERE inhrelid = child_oid
	UNION ALL SELECT inhrelid, inhparent, depth + 1 FROM link JOIN pg_inherits ON inhrelid = link.parent
)
SELECT coalesce(jsonb_agg(jsonb_build_object(
	'oid', above.oid::bigint, 'schema', (SELECT nspname FROM pg_namespace WHERE oid = above.relnamespace LIMIT 1), 'name', above.relname,
	'bound', pg_get_expr(below.relpartbound, 0), 'strategy', partstrat,
	'columns', nullif(
		(SELECT jsonb_agg(attname ORDER BY attnum) FROM pg_attribute WHERE attrelid = link.parent AND attnum > 0 AND NOT attisdropped),
		(SELECT jsonb_agg(attname ORDER BY attnum) FROM pg_attribute WHERE attrelid = child_oid AND attnum > 0 AND NOT attisdropped)),
	'key', (SELECT CASE WHEN count(*) = partnatts AND bool_and(opcdefault AND CASE
				WHEN part.atttypid >= 16384 THEN partstrat = 'l' AND typtype = 'e'
				WHEN partcollation[n] <> 0 THEN (SELECT bool_and(collisdeterministic) FROM pg_collation WHERE oid = partcollation[n])
					AND (partstrat = 'l' OR partstrat = 'h' AND getdatabaseencoding() = 'UTF8')
				ELSE true END) THEN jsonb_agg(part.attname ORDER BY n) END
		FROM generate_series(0, partnatts - 1) AS n JOIN pg_attribute part ON part.attrelid = partrelid AND part.attnum = partattrs[n]
			JOIN pg_type ON pg_type.oid = part.atttypid JOIN pg_opclass ON pg_opclass.oid = partclass[n])
) ORDER BY depth), '[]')
FROM link JOIN pg_class above ON above.oid = link.parent JOIN pg_class below ON below.oid = link.child
	JOIN pg_partitioned_table ON partrelid = link.parent
