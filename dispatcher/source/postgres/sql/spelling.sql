-- The enum labels and composite fields that the text of a value depends on.
WITH RECURSIVE part (id) AS (
	SELECT type_oid UNION SELECT inside FROM part JOIN pg_type t ON t.oid = id, LATERAL (
		SELECT t.typelem UNION ALL SELECT t.typbasetype UNION ALL SELECT rngsubtype FROM pg_range WHERE rngtypid = t.oid
		UNION ALL SELECT atttypid FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0
	) AS parts (inside) WHERE inside >= 16384
)
SELECT jsonb_agg(item ORDER BY item COLLATE "C") FROM part, LATERAL (
	SELECT e.oid || ':' || e.enumlabel FROM pg_enum e WHERE e.enumtypid = id
	UNION ALL SELECT id || ':' || array_agg(attnum ORDER BY attnum)::text FROM pg_type t JOIN pg_attribute ON attrelid = t.typrelid
		WHERE t.oid = id AND attnum > 0 AND NOT attisdropped HAVING count(*) > 0
) AS items (item)
