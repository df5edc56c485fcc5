SELECT jsonb_strip_nulls(jsonb_build_object(
	'oid', c.oid::bigint, 'schema', (SELECT nspname FROM pg_namespace WHERE oid = c.relnamespace LIMIT 1), 'name', c.relname,
	'kind', c.relkind, 'logged', c.relpersistence = 'p',
	'identity', c.relreplident, 'key', p.indkey[0:p.indnkeyatts - 1], 'deferrable_key', NOT p.indimmediate,
	'identity_is_key', r.indkey[0:r.indnkeyatts - 1] @> p.indkey[0:p.indnkeyatts - 1] AND r.indnkeyatts = p.indnkeyatts,
	'unique', CASE WHEN p.indisprimary IS NOT TRUE THEN (
		SELECT jsonb_build_object('columns', u.indkey[0:u.indnkeyatts - 1],
			'name', (SELECT relname FROM pg_class WHERE oid = u.indexrelid AND p.indexrelid IS NULL LIMIT 1))
		FROM pg_index u WHERE u.indexrelid = weir_source.key_index(c.oid) LIMIT 1) END,
	'columns', (SELECT jsonb_agg(jsonb_build_object(
		'number', a.attnum, 'name', a.attname, 'type', format_type(a.atttypid, a.atttypmod), 'type_oid', a.atttypid::bigint,
		'typmod', a.atttypmod, 'not_null', a.attnotnull, 'generated', nullif(a.attgenerated, ''),
		'expression', (SELECT md5(regexp_replace(adbin::text, ':location -?[0-9]+', '', 'g')) FROM pg_attrdef
			WHERE a.attgenerated <> '' AND adrelid = c.oid AND adnum = a.attnum),
		'toastable', a.attlen = -1 AND a.attstorage <> 'p',
		'spelling', CASE WHEN a.atttypid >= 16384 THEN weir_source.spelling(a.atttypid) END,
		'structure', CASE WHEN a.atttypid >= 16384 THEN weir_source.structure(a.atttypid, a.atttypmod) END,
		'nondeterministic', CASE WHEN a.attcollation >= 16384 THEN
			(SELECT nullif(NOT collisdeterministic, false) FROM pg_collation WHERE oid = a.attcollation LIMIT 1) END
	) ORDER BY a.attnum) FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped),
	'parents', CASE WHEN c.relispartition THEN weir_source.parents(c.oid) ELSE '[]' END))
FROM pg_class c
	LEFT JOIN pg_index p ON p.indrelid = c.oid
		AND CASE WHEN p.indisreplident AND NOT p.indisprimary THEN p.indexrelid = weir_source.key_index(c.oid) ELSE p.indisprimary END
	LEFT JOIN pg_index r ON r.indrelid = c.oid AND r.indisreplident AND r.indisvalid
WHERE c.oid = table_oid
