SELECT encode(sha256(string_agg(convert_to(concat_ws(' ', proname, prosecdef, prosrc), getdatabaseencoding()), '' ORDER BY proname)), 'hex')
FROM pg_proc JOIN pg_namespace n ON n.oid = pronamespace WHERE nspname = 'weir_source'
