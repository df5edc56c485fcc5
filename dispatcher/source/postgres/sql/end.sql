-- ALTER DEFAULT PRIVILEGES may have granted other roles access to the new objects.
DO $block$
DECLARE
	grantee text;
BEGIN
	FOR grantee IN SELECT DISTINCT quote_ident(rolname) FROM (
			SELECT nspacl, nspowner FROM pg_namespace WHERE nspname = 'weir_source'
			UNION ALL SELECT relacl, relowner FROM pg_class WHERE relnamespace = 'weir_source'::regnamespace
			UNION ALL SELECT proacl, proowner FROM pg_proc WHERE pronamespace = 'weir_source'::regnamespace
		) AS objects (acl, owner), aclexplode(acl) AS a JOIN pg_roles r ON r.oid = a.grantee WHERE r.oid <> owner AND rolname <> current_user
	LOOP
		EXECUTE format('REVOKE ALL ON SCHEMA weir_source FROM %s CASCADE', grantee);
		EXECUTE format('REVOKE ALL ON ALL TABLES IN SCHEMA weir_source FROM %s CASCADE', grantee);
		EXECUTE format('REVOKE ALL ON ALL FUNCTIONS IN SCHEMA weir_source FROM %s CASCADE', grantee);
	END LOOP;
END
$block$;
REVOKE ALL ON SCHEMA weir_source FROM PUBLIC;
REVOKE ALL ON ALL TABLES IN SCHEMA weir_source FROM PUBLIC;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA weir_source FROM PUBLIC;
GRANT USAGE ON SCHEMA weir_source TO PUBLIC;
GRANT SELECT ON ALL TABLES IN SCHEMA weir_source TO PUBLIC;
GRANT EXECUTE ON FUNCTION weir_source.origin, weir_source.recover, weir_source.create_publication, weir_source.drop_publication,
	weir_source.publish, weir_source.request_copy TO PUBLIC;

-- Agents compare this checksum with the functions, to notice if someone alters one.
DO $block$
BEGIN
	EXECUTE format('COMMENT ON SCHEMA weir_source IS %L', 'Weir 3 ' || (
-- checksum.sql
	));
END
$block$;

-- Until now, changefeeds may have replicated partitions as unrelated tables. One barrier attaches them all. Otherwise the next new
-- partition would create its parent at the sink without the older ones.
DO $block$
DECLARE
	here text := weir_source.origin();
	in_use boolean := EXISTS (SELECT FROM pg_replication_slots WHERE database = current_database() AND starts_with(slot_name, 'weir_'));
	unattached oid[] := ARRAY(SELECT c.oid FROM pg_class c, weir_source.last_logged(c.oid, here) AS logged
		WHERE relispartition AND relkind = 'r' AND coalesce(NOT logged.definition ? 'parents', in_use) ORDER BY 1);
BEGIN
	PERFORM weir_source.add_baselines();
	PERFORM weir_source.log_changes(unattached, '{"sibling": true}');
END
$block$;

CREATE EVENT TRIGGER weir_tables_start ON ddl_command_start WHEN TAG IN ('ALTER TYPE') EXECUTE FUNCTION weir_source.note_labels();
CREATE EVENT TRIGGER weir_tables ON ddl_command_end EXECUTE FUNCTION weir_source.log_tables();
CREATE EVENT TRIGGER weir_tables_drop ON sql_drop EXECUTE FUNCTION weir_source.log_drops();
CREATE EVENT TRIGGER weir_tables_rewrite ON table_rewrite EXECUTE FUNCTION weir_source.log_rewrite();
-- weir_tables also logs the creation of tables for wal2json, so that a temporary table costs one trigger and not two.
CREATE EVENT TRIGGER weir_ddl ON ddl_command_end WHEN TAG IN ('ALTER TABLE', 'CREATE SCHEMA', 'ALTER SCHEMA')
	EXECUTE FUNCTION weir_source.log_ddl();
CREATE EVENT TRIGGER weir_drop ON sql_drop EXECUTE FUNCTION weir_source.log_ddl();
-- Tools that set session_replication_role must not switch the triggers off by accident.
ALTER EVENT TRIGGER weir_tables_start ENABLE ALWAYS;
ALTER EVENT TRIGGER weir_tables ENABLE ALWAYS;
ALTER EVENT TRIGGER weir_tables_drop ENABLE ALWAYS;
ALTER EVENT TRIGGER weir_tables_rewrite ENABLE ALWAYS;
ALTER EVENT TRIGGER weir_ddl ENABLE ALWAYS;
ALTER EVENT TRIGGER weir_drop ENABLE ALWAYS;
COMMIT;

-- This needs a transaction of its own: until the commit above, other transactions run the previous triggers.
SELECT FROM weir_source.start_checking();
