-- Weir's event triggers, which write schema changes to the WAL. Run this as an administrator in the replicated database.
-- Running it again replaces them, and weir source uninstall removes them.
BEGIN;
SET LOCAL client_min_messages = warning;
DROP EVENT TRIGGER IF EXISTS weir_ddl, weir_drop, weir_tables, weir_tables_drop, weir_tables_rewrite;
CREATE SCHEMA IF NOT EXISTS weir_source;

-- For pgoutput: logs each table's definition before and after a change, as a message with the prefix "weir".
CREATE OR REPLACE FUNCTION weir_source.definition(table_oid oid) RETURNS jsonb LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp SET jit = off AS $function$
BEGIN
RETURN (
SELECT jsonb_strip_nulls(jsonb_build_object(
	'oid', c.oid::bigint, 'schema', n.nspname, 'name', c.relname, 'kind', c.relkind, 'logged', c.relpersistence = 'p',
	'identity', c.relreplident, 'key', p.indkey[0:p.indnkeyatts - 1], 'deferrable_key', NOT p.indimmediate,
	'identity_is_key', r.indkey[0:r.indnkeyatts - 1] @> p.indkey[0:p.indnkeyatts - 1] AND r.indnkeyatts = p.indnkeyatts,
	'columns', (SELECT jsonb_agg(jsonb_build_object(
		'number', a.attnum, 'name', a.attname, 'type', format_type(a.atttypid, a.atttypmod), 'type_oid', a.atttypid::bigint,
		'typmod', a.atttypmod, 'not_null', a.attnotnull, 'generated', nullif(a.attgenerated, ''),
		'expression', (SELECT md5(regexp_replace(adbin::text, ':location -?\d+', '', 'g')) FROM pg_attrdef
			WHERE a.attgenerated <> '' AND adrelid = c.oid AND adnum = a.attnum),
		'toastable', a.attlen = -1 AND a.attstorage <> 'p',
		-- The enum labels and composite fields that the text of a value depends on.
		'spelling', CASE WHEN a.atttypid >= 16384 THEN (
			WITH RECURSIVE part (id) AS (
				SELECT a.atttypid UNION SELECT inside FROM part JOIN pg_type t ON t.oid = id, LATERAL (
					SELECT t.typelem UNION ALL SELECT t.typbasetype UNION ALL SELECT rngsubtype FROM pg_range WHERE rngtypid = t.oid
					UNION ALL SELECT atttypid FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0
				) AS parts (inside) WHERE inside >= 16384
			)
			SELECT jsonb_agg(item ORDER BY item) FROM part, LATERAL (
				SELECT e.oid || ':' || e.enumlabel FROM pg_enum e WHERE e.enumtypid = id
				UNION ALL SELECT id || ':' || array_agg(attnum ORDER BY attnum)::text FROM pg_type t JOIN pg_attribute ON attrelid = t.typrelid
					WHERE t.oid = id AND attnum > 0 AND NOT attisdropped HAVING count(*) > 0
			) AS items (item)) END
	) ORDER BY a.attnum) FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped)))
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	LEFT JOIN pg_index p ON p.indrelid = c.oid AND p.indisprimary
	LEFT JOIN pg_index r ON r.indrelid = c.oid AND r.indisreplident AND r.indisvalid
WHERE c.oid = table_oid
);
END
$function$;

-- The definitions that were logged last. The subscribers of a publication FOR ALL TABLES would fail on the rows of a table
-- that they lack, so it is unlogged if there is one. Without its row, a table's next change causes a new copy.
DO $block$
BEGIN
	EXECUTE format('CREATE %s TABLE IF NOT EXISTS weir_source.definitions '
		'(id oid PRIMARY KEY, definition jsonb NOT NULL, changed_at pg_lsn NOT NULL, origin text NOT NULL)',
		CASE WHEN EXISTS (SELECT FROM pg_publication WHERE puballtables) THEN 'UNLOGGED' END);
END
$block$;

-- Rows that were restored from a dump have another origin, and their oids and positions mean nothing here.
CREATE OR REPLACE FUNCTION weir_source.origin() RETURNS text LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $function$
SELECT system_identifier || '/' || 'weir_source.definitions'::regclass::oid FROM pg_control_system()
$function$;

CREATE OR REPLACE FUNCTION weir_source.is_user_table(c pg_catalog.pg_class) RETURNS boolean LANGUAGE sql STABLE AS $function$
SELECT c.relkind = 'r' AND c.relpersistence <> 't' AND c.oid >= 16384 AND c.oid <> 'weir_source.definitions'::regclass
$function$;

CREATE OR REPLACE FUNCTION weir_source.add_definitions() RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $function$
DELETE FROM weir_source.definitions WHERE origin <> (SELECT weir_source.origin());
INSERT INTO weir_source.definitions SELECT oid, weir_source.definition(oid), '0/0', (SELECT weir_source.origin()) FROM pg_class c
	WHERE weir_source.is_user_table(c) AND oid NOT IN (SELECT id FROM weir_source.definitions) ON CONFLICT DO NOTHING;
$function$;

-- The server does not convert messages to the reader's encoding.
CREATE OR REPLACE FUNCTION weir_source.emit(message jsonb) RETURNS pg_lsn LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $function$
SELECT pg_logical_emit_message(true, 'weir', convert_to(
	jsonb_strip_nulls(message || jsonb_build_object('format', 1, 'sql', left(current_query(), 1000)))::text,
	CASE getdatabaseencoding() WHEN 'SQL_ASCII' THEN 'SQL_ASCII' ELSE 'UTF8' END))
$function$;

-- Logs a table if its definition has changed, or if there are details.
CREATE OR REPLACE FUNCTION weir_source.log_table(table_oid oid, details jsonb) RETURNS void LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp AS $function$
DECLARE
	before jsonb;
	after jsonb;
BEGIN
	before := (SELECT definition FROM weir_source.definitions WHERE id = table_oid);
	after := weir_source.definition(table_oid);
	IF before IS NOT DISTINCT FROM after AND details = '{}' THEN
		RETURN;
	END IF;
	INSERT INTO weir_source.definitions VALUES (table_oid, after, weir_source.emit(details || jsonb_build_object(
		'before', before, 'after', after,
		-- The value that an added column has in older rows.
		'fill', (SELECT jsonb_object_agg(attnum, array_to_string(attmissingval, '')) FROM pg_attribute
			WHERE attrelid = table_oid AND atthasmissing AND NOT attisdropped
				AND NOT coalesce(before->'columns', '[]') @> jsonb_build_array(jsonb_build_object('number', attnum))))), weir_source.origin())
	ON CONFLICT (id) DO UPDATE SET definition = excluded.definition, changed_at = excluded.changed_at, origin = excluded.origin;
EXCEPTION WHEN OTHERS THEN -- the replica skips the table, and the application's migration goes on
	PERFORM weir_source.emit(jsonb_build_object('after',
		jsonb_build_object('oid', c.oid::bigint, 'schema', nspname, 'name', relname, 'failure', SQLERRM)))
	FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = table_oid;
END
$function$;

-- PostgreSQL rejects UPDATE and DELETE on a published table for which this is false.
CREATE OR REPLACE FUNCTION weir_source.is_publishable(table_oid oid) RETURNS boolean LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp AS $function$
SELECT CASE relreplident
	WHEN 'f' THEN NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = table_oid AND attgenerated = 'v' AND NOT attisdropped)
	ELSE EXISTS (SELECT FROM pg_index WHERE indrelid = table_oid AND indimmediate AND indisvalid
		AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident ELSE false END) END
FROM pg_class WHERE oid = table_oid
$function$;

-- Logs the tables that the command may have changed. A table that has lost its key leaves Weir's publications, so that the
-- application can still update it.
CREATE OR REPLACE FUNCTION weir_source.log_tables() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET datestyle = 'ISO, MDY' SET intervalstyle = 'postgres' SET timezone = 'UTC'
SET bytea_output = 'hex' SET extra_float_digits = 1 SET jit = off AS $function$
DECLARE
	touched oid[];
	created oid[];
	details jsonb := '{}';
	dropped jsonb;
	item record;
	member record;
BEGIN
	IF TG_EVENT = 'table_rewrite' THEN -- the rows get values that are not in the log
		touched := ARRAY[pg_event_trigger_table_rewrite_oid()];
		details := '{"copy": true}';
	ELSIF TG_EVENT = 'sql_drop' THEN
		FOR item IN SELECT * FROM pg_event_trigger_dropped_objects() WHERE NOT is_temporary LOOP
			IF item.object_type = 'table' THEN
				DELETE FROM weir_source.definitions WHERE id = item.objid RETURNING definition INTO dropped;
				PERFORM weir_source.emit(jsonb_build_object('before', coalesce(dropped, '{}') ||
					jsonb_build_object('oid', item.objid::bigint, 'schema', item.schema_name, 'name', item.object_name)));
			ELSIF item.object_type = 'table column' THEN
				touched := touched || item.objid;
			ELSIF item.object_type = 'index' AND item.original THEN -- the catalog no longer says whose it was
				touched := touched || ARRAY(SELECT oid FROM pg_class WHERE relreplident = 'i');
			ELSIF item.object_type = 'publication relation' AND TG_TAG = 'ALTER PUBLICATION' AND item.address_args[1] LIKE 'weir\_%' THEN
				PERFORM weir_source.log_table(format('%I.%I', item.address_names[1], item.address_names[2])::regclass,
					jsonb_build_object('unpublished', item.address_args[1]));
			END IF;
		END LOOP;
	ELSE
		FOR item IN SELECT objid, object_type, command_tag, in_extension FROM pg_event_trigger_ddl_commands() LOOP
			IF item.object_type IN ('table', 'table column') THEN
				touched := touched || item.objid;
				IF item.command_tag IN ('CREATE TABLE', 'CREATE TABLE AS', 'SELECT INTO') AND NOT item.in_extension THEN
					created := created || item.objid;
				END IF;
			ELSIF item.command_tag IN ('ALTER SCHEMA', 'ALTER EXTENSION') THEN
				touched := touched || ARRAY(SELECT oid FROM pg_class WHERE relnamespace = item.objid OR oid IN (
					SELECT objid FROM pg_depend WHERE refobjid = item.objid AND deptype = 'e' AND classid = 'pg_class'::regclass));
			ELSIF item.command_tag IN ('ALTER TYPE', 'ALTER DOMAIN') THEN
				touched := touched || ARRAY(SELECT attrelid FROM pg_attribute WHERE atttypid >= 16384);
			END IF;
		END LOOP;
	END IF;
	FOR item IN WITH RECURSIVE family (id) AS (SELECT unnest(touched) UNION SELECT inhrelid FROM family JOIN pg_inherits ON inhparent = id)
		SELECT id FROM family JOIN pg_class c ON c.oid = id WHERE weir_source.is_user_table(c) ORDER BY id
	LOOP
		PERFORM weir_source.log_table(item.id, CASE WHEN item.id = ANY (created) THEN '{"created": true}' ELSE details END);
		IF TG_EVENT <> 'table_rewrite' AND NOT weir_source.is_publishable(item.id) THEN
			FOR member IN SELECT pubname FROM pg_publication p JOIN pg_publication_rel ON prpubid = p.oid
				WHERE prrelid = item.id AND pubname LIKE 'weir\_%'
			LOOP
				EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', member.pubname, item.id::regclass);
			END LOOP;
		END IF;
	END LOOP;
END
$function$;

-- The next functions let a replication user manage Weir's publications without owning the tables.
CREATE OR REPLACE FUNCTION weir_source.authorize(publication text) RETURNS void LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp AS $function$
BEGIN
	IF publication NOT LIKE 'weir\_%' OR NOT EXISTS (SELECT FROM pg_roles WHERE rolname = session_user AND (rolsuper OR rolreplication)
		OR rolname = 'rds_replication' AND pg_has_role(session_user, oid, 'MEMBER'))
	THEN
		RAISE insufficient_privilege USING MESSAGE = 'only replication users may change publications whose names begin with weir_';
	END IF;
END
$function$;

CREATE OR REPLACE FUNCTION weir_source.create_publication(publication text, note text) RETURNS void LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $function$
BEGIN
	PERFORM weir_source.authorize(publication), weir_source.add_definitions();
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

CREATE OR REPLACE FUNCTION weir_source.publish(publication text, table_oid regclass) RETURNS void LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET lock_timeout = 0 AS $function$
DECLARE
	version int := current_setting('server_version_num');
BEGIN
	PERFORM weir_source.authorize(publication);
	IF NOT has_table_privilege(session_user, table_oid, 'SELECT') THEN
		RAISE insufficient_privilege USING MESSAGE = format('permission denied for table %s', table_oid);
	END IF;
	EXECUTE format('LOCK TABLE ONLY %s IN SHARE UPDATE EXCLUSIVE MODE', table_oid); -- readers and writers do not wait for this lock
	-- Give up before a migration that waits for the table is chosen as a deadlock's victim.
	SET LOCAL lock_timeout = '200ms';
	-- Minor releases before May 2025 can lose changes if a transaction is writing the table meanwhile.
	IF version % 10000 < (CASE version / 10000 WHEN 14 THEN 18 WHEN 15 THEN 13 WHEN 16 THEN 9 WHEN 17 THEN 5 ELSE 0 END) THEN
		EXECUTE format('LOCK TABLE ONLY %s IN SHARE MODE', table_oid);
	END IF;
	IF weir_source.is_publishable(table_oid) THEN
		EXECUTE format('ALTER PUBLICATION %I ADD TABLE ONLY %s', publication, table_oid);
	END IF;
END
$function$;

REVOKE ALL ON ALL FUNCTIONS IN SCHEMA weir_source FROM PUBLIC;
GRANT USAGE ON SCHEMA weir_source TO PUBLIC;
GRANT SELECT (id, changed_at) ON weir_source.definitions TO PUBLIC;
GRANT EXECUTE ON FUNCTION weir_source.create_publication, weir_source.drop_publication, weir_source.publish TO PUBLIC;
DO $block$ BEGIN PERFORM weir_source.add_definitions(); END $block$;

CREATE EVENT TRIGGER weir_tables ON ddl_command_end EXECUTE FUNCTION weir_source.log_tables();
CREATE EVENT TRIGGER weir_tables_drop ON sql_drop EXECUTE FUNCTION weir_source.log_tables();
CREATE EVENT TRIGGER weir_tables_rewrite ON table_rewrite EXECUTE FUNCTION weir_source.log_tables();
ALTER EVENT TRIGGER weir_tables ENABLE ALWAYS;
ALTER EVENT TRIGGER weir_tables_drop ENABLE ALWAYS;
ALTER EVENT TRIGGER weir_tables_rewrite ENABLE ALWAYS;

-- For wal2json: logs the text of each statement that changes a table, as a message with the prefix "ddl".
CREATE OR REPLACE FUNCTION weir_source.log_ddl() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $function$
DECLARE
	changed record;
	children json;
BEGIN
	IF TG_EVENT = 'sql_drop' THEN
		FOR changed IN SELECT 'DROP TABLE' AS command_tag, object_identity FROM pg_event_trigger_dropped_objects()
			WHERE object_type = 'table' AND NOT is_temporary
		LOOP
			PERFORM pg_logical_emit_message(true, 'ddl', json_build_object(
				'tag', changed.command_tag, 'object', changed.object_identity, 'sql', current_query())::text);
		END LOOP;
		RETURN;
	END IF;
	-- A statement can run several commands, such as CREATE TABLE with an index. Only the one with the statement's tag is
	-- logged, and the tables of a CREATE SCHEMA.
	FOR changed IN SELECT command_tag, classid, objid, coalesce(
			(SELECT format('%I.%I', n.nspname, c.relname) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
				WHERE classid = 'pg_class'::regclass AND c.oid = objid), object_identity) AS object_identity
		FROM pg_event_trigger_ddl_commands()
		WHERE object_type IN ('table', 'table column', 'schema') AND NOT in_extension
			AND coalesce(schema_name, '') NOT LIKE 'pg\_temp%'
			AND (command_tag = TG_TAG OR TG_TAG = 'CREATE SCHEMA' AND command_tag = 'CREATE TABLE')
	LOOP
		-- ALTER TABLE recurses to partitions and inheritance children, but is reported for the parent alone.
		WITH RECURSIVE tree (id) AS (
			SELECT inhrelid FROM pg_inherits WHERE inhparent = changed.objid AND changed.classid = 'pg_class'::regclass
			UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id
		)
		SELECT json_agg(json_build_object('schema', n.nspname, 'name', c.relname, 'partition', c.relispartition) ORDER BY c.oid) INTO children
			FROM tree JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'r';
		PERFORM pg_logical_emit_message(true, 'ddl', json_build_object(
			'tag', changed.command_tag, 'object', changed.object_identity, 'sql', current_query(),
			'children', children, 'sent', extract(epoch FROM statement_timestamp())::text)::text);
	END LOOP;
END
$function$;

CREATE EVENT TRIGGER weir_ddl ON ddl_command_end
	WHEN TAG IN ('CREATE TABLE', 'CREATE TABLE AS', 'SELECT INTO', 'ALTER TABLE', 'CREATE SCHEMA', 'ALTER SCHEMA')
	EXECUTE FUNCTION weir_source.log_ddl();
CREATE EVENT TRIGGER weir_drop ON sql_drop EXECUTE FUNCTION weir_source.log_ddl();
ALTER EVENT TRIGGER weir_ddl ENABLE ALWAYS;
ALTER EVENT TRIGGER weir_drop ENABLE ALWAYS;
COMMIT;

