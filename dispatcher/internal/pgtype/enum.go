package pgtype

// EnumColumnsQuery lists the columns of the table $1.$2 that hold an enum, directly or through arrays and
// domains. Each row has the column's name, the enum's labels in order as a JSON array, and the enum's quoted name.
const EnumColumnsQuery = `WITH RECURSIVE part (name, id) AS (
		SELECT attname, atttypid FROM pg_attribute JOIN pg_class c ON c.oid = attrelid JOIN pg_namespace n ON n.oid = relnamespace
			WHERE nspname = $1 AND relname = $2 AND atttypid >= 16384
		UNION ALL SELECT name, (SELECT CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END FROM pg_type WHERE oid = id)
			FROM part WHERE id >= 16384
	)
	SELECT name::text, (SELECT coalesce(json_agg(enumlabel ORDER BY enumsortorder), '[]') FROM pg_enum WHERE enumtypid = id)::text,
		format('%s.%I', typnamespace::regnamespace, typname)
	FROM part JOIN pg_type t ON t.oid = id WHERE typtype = 'e' ORDER BY id`
