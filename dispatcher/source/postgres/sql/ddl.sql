-- For wal2json: logs the text of each query that changes a table, as a message with the prefix "ddl".
--
-- A query can contain statements that never ran, so a message also names the table that the server reported, and agents apply
-- a statement to that table only.
CREATE OR REPLACE FUNCTION weir_source.log_statements(event text, tag text) RETURNS void LANGUAGE plpgsql
SET quote_all_identifiers = off SET jit = off AS $function$
DECLARE
	here text := weir_source.origin();
	sent text := extract(epoch FROM statement_timestamp());
	query text := current_query();
	context text;
	changed record;
	children json;
	was jsonb;
BEGIN
	IF event = 'sql_drop' THEN
		FOR changed IN SELECT schema_name, object_name, object_identity FROM pg_event_trigger_dropped_objects()
			WHERE object_type = 'table' AND NOT is_temporary AND schema_name <> 'weir_source'
		LOOP
			PERFORM weir_source.announce('ddl', convert_to(json_build_object(
				'tag', 'DROP TABLE', 'object', changed.object_identity, 'sql', 'DROP TABLE ' || changed.object_identity, 'sent', sent,
				'subject', json_build_object('schema', changed.schema_name, 'name', changed.object_name))::text, getdatabaseencoding()),
				NULL, NULL, NULL, here);
		END LOOP;
		RETURN;
	END IF;
	-- If a function ran the command, the query is not its text, and may come from a role that does not own the table. A
	-- command that the client sent itself has three lines of context: this function, the call of it, and the trigger's function.
	GET DIAGNOSTICS context = PG_CONTEXT;
	IF strpos(context, 'weir_source.keep_updatable(oid)') > 0 THEN -- its ALTER TABLE changes nothing at a sink
		RETURN;
	ELSIF cardinality(string_to_array(context, chr(10))) > 3 THEN
		query := NULL;
	END IF;
	-- A statement can run several commands, such as CREATE TABLE with an index. Only the one with the statement's tag is
	-- logged, and the tables of a CREATE SCHEMA.
	FOR changed IN SELECT command_tag, c.oid, c.relkind, n.nspname, c.relname,
			CASE WHEN c.oid IS NULL THEN object_identity ELSE format('%I.%I', n.nspname, c.relname) END AS object_identity
		FROM pg_event_trigger_ddl_commands()
			LEFT JOIN LATERAL (SELECT oid, relkind, relname, relnamespace FROM pg_class
				WHERE classid = 'pg_class'::regclass AND oid = objid ORDER BY xmax = 0 DESC LIMIT 1) AS c ON true
			LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE object_type IN ('table', 'table column', 'schema') AND NOT in_extension
			AND coalesce(schema_name, '') NOT IN ('pg_temp', 'weir_source')
			AND (command_tag = tag OR tag = 'CREATE SCHEMA' AND command_tag = 'CREATE TABLE')
	LOOP
		-- ALTER TABLE recurses to partitions and inheritance children, but is reported for the parent alone.
		WITH RECURSIVE tree (id) AS (
			SELECT inhrelid FROM pg_inherits WHERE inhparent = changed.oid
			UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id
		)
		SELECT json_agg(json_build_object('schema', n.nspname, 'name', c.relname, 'partition', c.relispartition) ORDER BY c.oid) INTO children
			FROM tree JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'r';
		-- Event triggers fire in the order of their names, so weir_tables has not logged the table's new name yet.
		was := CASE WHEN tag = 'ALTER TABLE' AND query ~* 'rename|schema' THEN (weir_source.last_logged(changed.oid, here)).definition END;
		PERFORM weir_source.announce('ddl', convert_to(json_build_object(
			'tag', changed.command_tag, 'object', changed.object_identity, 'children', children, 'sent', sent,
			'sql', CASE WHEN current_setting('weir_source.logged_query', true) IS DISTINCT FROM sent THEN query END,
			'nested', query IS NULL,
			'subject', json_build_object('schema', changed.nspname, 'name', changed.relname, 'partitioned', changed.relkind = 'p',
				'old_schema', was->'schema', 'old_name', was->'name'))::text, getdatabaseencoding()), NULL, NULL, NULL, here);
		-- A migration file that is sent as one query is logged once per transaction, not once per statement. Agents remember
		-- it, but the other readers of wal2json slots do not. Rolling back to a savepoint resets the setting with the message.
		IF octet_length(query) > 4096 AND NOT EXISTS (SELECT FROM pg_replication_slots
			WHERE database = current_database() AND plugin = 'wal2json' AND NOT starts_with(slot_name, 'weir_'))
		THEN
			PERFORM set_config('weir_source.logged_query', sent, true);
		END IF;
	END LOOP;
END
$function$;

-- Nothing is logged unless a slot reads wal2json. A new slot decodes only transactions that begin to write after it has appeared
-- here. A changefeed that has migrated to pgoutput keeps its slot, and the comment of its publication then has the key "from".
CREATE OR REPLACE FUNCTION weir_source.has_wal2json_slot() RETURNS boolean LANGUAGE plpgsql STABLE AS $function$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_get_replication_slots() WHERE plugin = 'wal2json') THEN -- the usual case, and quicker to find
		RETURN false;
	END IF;
	RETURN EXISTS (SELECT FROM pg_replication_slots WHERE database = current_database() AND plugin = 'wal2json' AND NOT EXISTS (
		SELECT FROM pg_publication WHERE pubname = slot_name AND strpos(obj_description(oid, 'pg_publication'), '"from"') > 0));
END
$function$;

CREATE OR REPLACE FUNCTION weir_source.log_ddl() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $function$
BEGIN
	IF weir_source.has_wal2json_slot() THEN
		PERFORM weir_source.log_statements(TG_EVENT, TG_TAG);
	END IF;
END
$function$;
