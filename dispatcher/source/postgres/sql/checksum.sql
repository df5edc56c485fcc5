SELECT encode(sha256(string_agg(convert_to(concat_ws(' ', proname, prosecdef, prosrc), getdatabaseencoding()), '' ORDER BY proname)), 'hex')
FROM pg_proc WHERE oid = ANY (ARRAY( -- pg_proc has no index on the schema alone
	SELECT objid FROM pg_depend WHERE classid = 'pg_proc'::regclass AND refclassid = 'pg_namespace'::regclass
		AND refobjid = (SELECT oid FROM pg_namespace WHERE nspname = 'weir_source')))
