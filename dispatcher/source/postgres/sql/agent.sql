-- The functions that agents call. They let a replication user manage Weir's publications without owning the tables.
CREATE OR REPLACE FUNCTION weir_source.authorize(publication text) RETURNS void LANGUAGE plpgsql AS $function$
BEGIN
	IF publication IS NULL OR NOT starts_with(publication, 'weir_') OR NOT EXISTS (SELECT FROM pg_roles
		WHERE rolname = session_user AND (rolsuper OR rolreplication)
			OR rolname = 'rds_replication' AND pg_has_role(session_user, oid, 'MEMBER'))
	THEN
		RAISE insufficient_privilege USING MESSAGE = 'only replication users may change publications whose names begin with weir_';
	END IF;
END
$function$;

-- Version 18 rejects UPDATE and DELETE on a published table with REPLICA IDENTITY FULL and a stored generated column, unless the
-- publication has an option that earlier versions lack.
CREATE OR REPLACE FUNCTION weir_source.upgrade_publications() RETURNS boolean LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp AS $function$
DECLARE
	publication name;
BEGIN
	FOR publication IN SELECT pubname FROM pg_publication p
		WHERE starts_with(pubname, 'weir_') AND to_jsonb(p)->>'pubgencols' <> 's' AND pg_has_role(pubowner, 'USAGE')
	LOOP
		EXECUTE format('ALTER PUBLICATION %I SET (publish_generated_columns = stored)', publication);
	END LOOP;
	RETURN true;
END
$function$;

-- Restoring a dump ends with refreshing the materialized views. That is the only point at which Weir's code runs between the
-- creation of the publications in a newer server and the application's first update there.
DO $block$
BEGIN
	IF current_setting('server_version_num')::int < 180000 THEN
		CREATE MATERIALIZED VIEW IF NOT EXISTS weir_source.after_restore AS SELECT weir_source.upgrade_publications() AS done;
	ELSE
		DROP MATERIALIZED VIEW IF EXISTS weir_source.after_restore;
		PERFORM weir_source.upgrade_publications();
	END IF;
END
$block$;

-- Records the definitions of the tables that have no row, so that their next change can be applied without a copy.
CREATE OR REPLACE FUNCTION weir_source.add_baselines() RETURNS void LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET quote_all_identifiers = off SET jit = off AS $function$
DECLARE
	here text := weir_source.origin();
BEGIN
	PERFORM weir_source.prune();
	-- The position sorts before that of any migration that is running meanwhile.
	INSERT INTO weir_source.changes SELECT 'baseline', oid, '0/1', NULL, weir_source.definition(oid), here
		FROM pg_class c WHERE relkind = 'r' AND relpersistence <> 't' AND oid >= 16384 AND relnamespace <> 'weir_source'::regnamespace
			AND NOT EXISTS (SELECT FROM weir_source.changes WHERE table_id = c.oid AND origin = here);
END
$function$;

-- Tells agents to check the messages of all later transactions. Earlier ones may have run the triggers of an older version,
-- or have lost their rows.
CREATE OR REPLACE FUNCTION weir_source.start_checking() RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $function$
INSERT INTO weir_source.changes SELECT 'start', NULL, '0/0', NULL, to_jsonb(pg_current_xact_id()::text), weir_source.origin()
	WHERE NOT EXISTS (SELECT FROM weir_source.changes WHERE lsn = '0/0' AND kind = 'start' AND origin = weir_source.origin())
$function$;

-- Refills weir_source.changes after a restore or pg_upgrade, or after a crash has emptied it because it is unlogged.
CREATE OR REPLACE FUNCTION weir_source.recover() RETURNS void LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $function$
BEGIN
	PERFORM weir_source.authorize('weir_');
	PERFORM weir_source.add_baselines();
	PERFORM weir_source.start_checking();
END
$function$;

CREATE OR REPLACE FUNCTION weir_source.create_publication(publication text, note text) RETURNS void LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $function$
BEGIN
	PERFORM weir_source.authorize(publication);
	IF NOT EXISTS (SELECT FROM pg_publication WHERE pubname = publication) THEN
		EXECUTE format('CREATE PUBLICATION %I %s', publication,
			CASE WHEN current_setting('server_version_num')::int >= 180000 THEN 'WITH (publish_generated_columns = stored)' END);
	END IF;
	EXECUTE format('COMMENT ON PUBLICATION %I IS %L', publication, note);
END
$function$;

CREATE OR REPLACE FUNCTION weir_source.drop_publication(publication text) RETURNS void LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $function$
BEGIN
	PERFORM weir_source.authorize(publication);
	EXECUTE format('DROP PUBLICATION IF EXISTS %I', publication);
END
$function$;

-- The function waits for its locks while it holds a snapshot, for which CREATE INDEX CONCURRENTLY waits in turn. It therefore
-- gives up long before the application's deadlock check could run, and the agent tries again.
CREATE OR REPLACE FUNCTION weir_source.publish(publication text, table_oid regclass) RETURNS void LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET lock_timeout = '200ms' AS $function$
DECLARE
	version int := current_setting('server_version_num');
	patience int := least(200, greatest(2, extract(epoch FROM current_setting('deadlock_timeout')::interval) * 1000 / 4));
BEGIN
	PERFORM weir_source.authorize(publication);
	IF NOT has_table_privilege(session_user, table_oid, 'SELECT') THEN
		RAISE insufficient_privilege USING MESSAGE = format('permission denied for table %s', table_oid);
	END IF;
	PERFORM set_config('lock_timeout', patience::text, true);
	-- Autovacuum yields its lock only to a session that runs its deadlock check. Only a superuser can make that happen earlier.
	IF (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) THEN
		PERFORM set_config('deadlock_timeout', (patience / 2)::text, true);
	END IF;
	EXECUTE format('LOCK TABLE ONLY %s IN SHARE UPDATE EXCLUSIVE MODE', table_oid); -- readers and writers do not wait for this lock
	-- Minor releases before May 2025 can lose changes if a transaction is writing the table meanwhile.
	IF version % 10000 < (CASE version / 10000 WHEN 14 THEN 18 WHEN 15 THEN 13 WHEN 16 THEN 9 WHEN 17 THEN 5 ELSE 0 END) THEN
		EXECUTE format('LOCK TABLE ONLY %s IN SHARE MODE', table_oid);
	END IF;
	IF weir_source.is_publishable(table_oid) THEN
		EXECUTE format('ALTER PUBLICATION %I ADD TABLE ONLY %s', publication, table_oid);
	END IF;
END
$function$;

-- Logs a request to copy a table again. The caller has locked the table. If the triggers could not record the table's last
-- definition, it is recorded now, because the copy brings the replica up to date with it.
CREATE OR REPLACE FUNCTION weir_source.request_copy(publication text, table_oid oid, content bytea) RETURNS void LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET quote_all_identifiers = off SET jit = off AS $function$
DECLARE
	here text := weir_source.origin();
BEGIN
	PERFORM weir_source.authorize(publication);
	PERFORM weir_source.announce('weir', content, NULL, NULL, NULL, here);
	INSERT INTO weir_source.changes SELECT 'baseline', table_id, pg_current_wal_insert_lsn() + 1, lsn, weir_source.definition(table_id), here
		FROM (SELECT * FROM weir_source.changes WHERE table_id = table_oid AND origin = here ORDER BY lsn DESC LIMIT 1) AS newest
		WHERE definition IS NULL;
END
$function$;
