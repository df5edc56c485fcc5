-- Any role can write a message to the WAL, so Weir's functions also record the position of each of their messages in this
-- table, and agents ignore the messages that are not recorded here. The table also keeps each table's last logged definition.
--
-- The triggers only append to it and it has no unique index, so two migrations never wait for each other here. It holds only
-- what the system catalogs show to everyone, so every role may read it, which pg_dump needs.
CREATE TABLE IF NOT EXISTS weir_source.changes (
	-- change: a message about a table. baseline: a table's definition, without a message. receipt: any other message.
	-- start: transactions with an id above the one in definition have recorded all their messages.
	kind text NOT NULL,
	table_id oid,
	lsn pg_lsn NOT NULL,
	-- The row of the same table that the writer saw as the newest: 0/0 if there was none, and NULL if it did not look.
	previous pg_lsn,
	definition jsonb,
	origin text NOT NULL
);

DO $block$
BEGIN
	-- CREATE INDEX IF NOT EXISTS would lock the table against the triggers even if the index exists.
	IF to_regclass('weir_source.changes_by_table') IS NULL THEN
		CREATE INDEX changes_by_table ON weir_source.changes (table_id, lsn);
	END IF;
	IF to_regclass('weir_source.changes_by_lsn') IS NULL THEN
		CREATE INDEX changes_by_lsn ON weir_source.changes (lsn);
	END IF;
	IF to_regclass('weir_source.changes_with_identity_index') IS NULL THEN
		CREATE INDEX changes_with_identity_index ON weir_source.changes (table_id) WHERE definition->>'identity' = 'i';
	END IF;
END
$block$;

-- Members of pg_write_all_data could otherwise vouch for their own messages.
CREATE OR REPLACE FUNCTION weir_source.require_owner() RETURNS trigger LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp AS $function$
BEGIN
	IF NOT pg_has_role((SELECT relowner FROM pg_class WHERE oid = TG_RELID), 'USAGE') THEN
		RAISE insufficient_privilege USING MESSAGE = 'only the owner of weir_source.changes may change it';
	END IF;
	RETURN NULL;
END
$function$;

DO $block$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_trigger
		WHERE tgrelid = 'weir_source.changes'::regclass AND tgname = 'require_owner' AND tgenabled <> 'D')
	THEN
		EXECUTE format('CREATE OR REPLACE TRIGGER require_owner BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON weir_source.changes '
			'WHEN (current_user <> %L) EXECUTE FUNCTION weir_source.require_owner()', current_user); -- the condition saves time
	END IF;
END
$block$;

-- A publication FOR ALL TABLES includes every logged table, and its subscribers fail on the rows of a table that they lack.
CREATE OR REPLACE FUNCTION weir_source.hide_from_publications() RETURNS void LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET lock_timeout = '200ms' AS $function$
BEGIN
	IF EXISTS (SELECT FROM pg_publication WHERE puballtables)
		AND EXISTS (SELECT FROM pg_class WHERE oid = to_regclass('weir_source.changes') AND relpersistence = 'p')
	THEN
		ALTER TABLE weir_source.changes SET UNLOGGED;
	END IF;
END
$function$;

DO $block$ BEGIN PERFORM weir_source.hide_from_publications(); END $block$;

-- An earlier release kept one row for each table in weir_source.definitions, which is now a view.
DO $block$
BEGIN
	IF EXISTS (SELECT FROM pg_class WHERE oid = to_regclass('weir_source.definitions') AND relkind = 'r') THEN
		LOCK TABLE weir_source.definitions;
		INSERT INTO weir_source.changes
			SELECT 'change', id, changed_at, '0/0', definition || jsonb_strip_nulls(jsonb_build_object('columns', (
					SELECT jsonb_agg(CASE WHEN typtype = 'e' THEN c - 'spelling' ELSE c END ORDER BY n) -- see weir_source.spelling
					FROM jsonb_array_elements(definition->'columns') WITH ORDINALITY AS columns (c, n)
						LEFT JOIN pg_type t ON t.oid = (c->>'type_oid')::oid))),
				system_identifier || '/' || 'weir_source.changes'::regclass::oid
			FROM weir_source.definitions, pg_control_system()
			WHERE origin = system_identifier || '/' || 'weir_source.definitions'::regclass::oid;
		DROP TABLE weir_source.definitions;
		DROP FUNCTION IF EXISTS weir_source.is_user_table(pg_class), weir_source.emit(jsonb), weir_source.log_table(oid, jsonb),
			weir_source.add_definitions();
	END IF;
END
$block$;

-- Rows that were restored from a dump have another origin, and their oids and positions mean nothing here.
CREATE OR REPLACE FUNCTION weir_source.origin() RETURNS text LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp AS $function$
BEGIN
	RETURN (pg_control_system()).system_identifier || '/' || to_regclass('weir_source.changes')::oid;
END
$function$;

-- The position of the last message about each table.
DO $block$
BEGIN
	IF to_regclass('weir_source.definitions') IS NULL THEN
		CREATE VIEW weir_source.definitions AS SELECT table_id AS id, max(lsn) AS changed_at FROM weir_source.changes
			WHERE kind = 'change' AND origin = (SELECT weir_source.origin()) GROUP BY table_id;
	END IF;
END
$block$;

-- Deletes the rows that no slot of Weir's can still need, except the two newest of each table that exists.
CREATE OR REPLACE FUNCTION weir_source.prune() RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $function$
DECLARE
	here text := weir_source.origin();
	horizon pg_lsn := (SELECT coalesce(min(restart_lsn), pg_current_wal_insert_lsn()) FROM pg_replication_slots
		WHERE database = current_database() AND starts_with(slot_name, 'weir_'));
BEGIN
	DELETE FROM weir_source.changes WHERE ctid = ANY (ARRAY(
		SELECT ctid FROM weir_source.changes WHERE ctid = ANY (ARRAY(
			SELECT ctid FROM (
				SELECT ctid, kind, table_id, row_number() OVER (PARTITION BY table_id ORDER BY lsn DESC) AS age
				FROM weir_source.changes WHERE lsn < horizon AND origin = here AND kind <> 'start'
			) AS old WHERE kind = 'receipt' OR age > 2 OR NOT EXISTS (SELECT FROM pg_class WHERE oid = table_id)
			UNION ALL SELECT ctid FROM weir_source.changes WHERE origin <> here
		)) FOR UPDATE SKIP LOCKED));
EXCEPTION WHEN OTHERS THEN -- this runs inside the application's migration, which must not fail because of it
	RAISE LOG 'weir_source.prune failed: %', SQLERRM;
END
$function$;

-- Writes a message to the WAL and records it.
CREATE OR REPLACE FUNCTION weir_source.announce(prefix text, content bytea, table_oid oid, previous pg_lsn, definition jsonb, here text)
RETURNS void LANGUAGE plpgsql AS $function$
DECLARE
	lsn pg_lsn := pg_logical_emit_message(true, prefix, content);
BEGIN
	IF here IS NULL THEN -- someone has dropped the table, which agents report
		RETURN;
	END IF;
	INSERT INTO weir_source.changes
		VALUES (CASE WHEN table_oid IS NULL THEN 'receipt' ELSE 'change' END, table_oid, lsn, previous, definition, here);
	-- Now and then, chosen without random(), whose sequence belongs to the application. At a stricter isolation level, a
	-- concurrent deletion would be an error.
	IF (lsn - '0/0') % 997 = 0 AND current_setting('transaction_isolation') = 'read committed' THEN
		PERFORM weir_source.prune();
	END IF;
END
$function$;

-- Returns a table's newest row. Its definition is NULL if the row was written without knowing the one before it, which happens
-- if a command that does not lock the table, such as ALTER SCHEMA, runs beside another one.
CREATE OR REPLACE FUNCTION weir_source.last_logged(table_oid oid, here text, OUT lsn pg_lsn, OUT definition jsonb)
LANGUAGE plpgsql STABLE AS $function$
DECLARE
	item record;
	expected pg_lsn;
BEGIN
	lsn := '0/0';
	IF here IS NULL THEN
		RETURN;
	END IF;
	FOR item IN SELECT c.lsn, c.previous, c.definition FROM weir_source.changes c
		WHERE c.table_id = table_oid AND c.origin = here ORDER BY c.lsn DESC LIMIT 2
	LOOP
		IF expected IS NULL THEN
			lsn := item.lsn;
			definition := item.definition;
			expected := item.previous;
			EXIT WHEN expected IS NULL;
		ELSIF item.lsn <> expected THEN
			definition := NULL;
		END IF;
	END LOOP;
END
$function$;
