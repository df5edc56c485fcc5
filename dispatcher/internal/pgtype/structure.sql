-- Describes what the type type_oid with the modifier type_mod stores, whatever it and its domains are called. The result is a
-- built-in type, or "enum", or an array of one of these. For any other type it is a hash of the type's parts.
WITH RECURSIVE part (id, typmod, path) AS (
	SELECT type_oid, type_mod, ''::text
	UNION ALL SELECT inner_id, inner_typmod, part.path || step FROM part JOIN pg_type outer_type ON outer_type.oid = part.id, LATERAL (
		SELECT outer_type.typbasetype, outer_type.typtypmod, '' WHERE outer_type.typtype = 'd'
		UNION ALL SELECT outer_type.typelem, part.typmod, '[]'
			WHERE outer_type.typtype = 'b' AND outer_type.typelem <> 0 AND outer_type.typlen = -1
		UNION ALL SELECT rngsubtype, -1, '(range)' FROM pg_range WHERE rngtypid = outer_type.oid
		UNION ALL SELECT field.atttypid, field.atttypmod, '(' || row_number() OVER (ORDER BY field.attnum) || ')' FROM pg_attribute field
			WHERE field.attrelid = outer_type.typrelid AND field.attnum > 0 AND NOT field.attisdropped
	) AS parts (inner_id, inner_typmod, step) WHERE outer_type.typnamespace <> 'pg_catalog'::regnamespace
), leaf (path, name, named) AS (
	SELECT part.path, CASE WHEN built_in THEN format_type(part.id, part.typmod) WHEN leaf_type.typtype = 'e' THEN 'enum'
			ELSE leaf_type.typname::text || ' ' || part.typmod END,
		(built_in OR leaf_type.typtype = 'e') AND (part.path = '' OR part.path = '[]' AND leaf_type.typcategory <> 'A')
	FROM part JOIN pg_type leaf_type ON leaf_type.oid = part.id,
		LATERAL (SELECT leaf_type.typnamespace = 'pg_catalog'::regnamespace) AS origin (built_in)
	WHERE built_in OR leaf_type.typtype IN ('e', 'm') OR leaf_type.typtype = 'b' AND (leaf_type.typelem = 0 OR leaf_type.typlen <> -1)
)
SELECT CASE WHEN bool_and(named) THEN min(name || path) ELSE 'custom ' ||
	left(encode(sha256(convert_to(coalesce(string_agg(path || name, ',' ORDER BY path COLLATE "C"), ''), 'UTF8')), 'hex'), 12) END FROM leaf
