-- For pgoutput: logs each table's definition before and after a change, as a message with the prefix "weir". The text of
-- the application's query is never logged, because it can contain passwords.
--
-- Only the owner may call the functions without a search path of their own, and their callers set one.
-- The labels of a column's own enum type are left out. They can be many, and log_type notices by itself when one is renamed.
CREATE OR REPLACE FUNCTION weir_source.spelling(type_oid oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $function$
BEGIN
	RETURN (SELECT weir_source.nested_spelling(oid) FROM pg_type WHERE oid = type_oid AND typtype <> 'e' LIMIT 1);
END
$function$;

CREATE OR REPLACE FUNCTION weir_source.nested_spelling(type_oid oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $function$
BEGIN
RETURN (
-- spelling.sql
);
END
$function$;

CREATE OR REPLACE FUNCTION weir_source.structure(type_oid oid, type_mod int) RETURNS text LANGUAGE plpgsql STABLE AS $function$
BEGIN
IF (SELECT bool_and(typtype = 'e') FROM pg_type WHERE oid = type_oid) THEN -- the commonest case needs no recursion
	RETURN 'enum';
END IF;
RETURN (
-- structure.sql
);
END
$function$;

CREATE OR REPLACE FUNCTION weir_source.key_index(table_oid oid) RETURNS oid LANGUAGE plpgsql STABLE AS $function$
BEGIN
RETURN (
-- index.sql
);
END
$function$;

CREATE OR REPLACE FUNCTION weir_source.definition(table_oid oid) RETURNS jsonb LANGUAGE plpgsql STABLE AS $function$
BEGIN
RETURN (
-- table.sql
);
END
$function$;

-- The server does not convert messages to the reader's encoding.
CREATE OR REPLACE FUNCTION weir_source.encode_change(message jsonb) RETURNS bytea LANGUAGE plpgsql STABLE AS $function$
BEGIN
	RETURN convert_to((message || '{"format": 1, "summary": true}')::text,
		CASE getdatabaseencoding() WHEN 'SQL_ASCII' THEN 'SQL_ASCII' ELSE 'UTF8' END);
END
$function$;

-- Describes the difference between two definitions for people, in the style of ALTER TABLE. Nothing executes this text.
CREATE OR REPLACE FUNCTION weir_source.describe_change(before jsonb, after jsonb) RETURNS text LANGUAGE plpgsql STABLE AS $function$
DECLARE
	actions text[];
	old_columns jsonb := before->'columns';
	new_columns jsonb := after->'columns';
	old jsonb;
	new jsonb;
	i int := 0;
	j int := 0;
BEGIN
	LOOP -- both lists are ordered by column number
		old := old_columns->i;
		new := new_columns->j;
		EXIT WHEN old IS NULL AND new IS NULL;
		IF old IS NULL THEN
			actions := actions || format('ADD COLUMN %I %s', new->>'name', new->>'type');
		ELSIF new IS NULL OR old->'number' <> new->'number' THEN
			actions := actions || format('DROP COLUMN %I', old->>'name');
			j := j - 1;
		ELSIF old->'name' <> new->'name' THEN
			actions := actions || format('RENAME COLUMN %I TO %I', old->>'name', new->>'name');
		ELSIF old->'type' <> new->'type' THEN
			actions := actions || format('ALTER COLUMN %I TYPE %s', new->>'name', new->>'type');
		ELSIF old <> new THEN
			actions := actions || format('ALTER COLUMN %I', new->>'name');
		END IF;
		i := i + 1;
		j := j + 1;
	END LOOP;
	IF before->'name' <> after->'name' OR before->'schema' <> after->'schema' THEN
		actions := actions || format('RENAME TO %I.%I', after->>'schema', after->>'name');
	END IF;
	RETURN left(concat_ws(' ', format('ALTER TABLE %I.%I', before->>'schema', before->>'name'), array_to_string(actions, ', ')), 1000);
END
$function$;

-- pg_xact_status for the 32-bit id of a recent transaction. A visible row of a transaction that is in progress is the caller's own.
CREATE OR REPLACE FUNCTION weir_source.status_of(id xid) RETURNS text LANGUAGE plpgsql STABLE AS $function$
DECLARE
	own xid8 := pg_current_xact_id();
BEGIN
	RETURN pg_xact_status((own::text::bigint + age(xid(own)) - age(id))::text::xid8);
EXCEPTION WHEN invalid_parameter_value THEN -- a frozen row keeps its xmin, which after a wraparound can seem to be in the future
	RETURN 'committed';
END
$function$;

-- At REPEATABLE READ and above, queries see the catalog as it was when the transaction began, plus its own changes. Reports
-- whether another transaction has altered the table since, in which case no query can return its true definition.
CREATE OR REPLACE FUNCTION weir_source.is_hidden_by_snapshot(table_oid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $function$
BEGIN
	-- A visible row that a committed transaction has deleted is outdated.
	RETURN EXISTS (
		SELECT FROM (
			SELECT xmax FROM pg_class WHERE oid = table_oid
			UNION ALL SELECT xmax FROM pg_attribute WHERE attrelid = table_oid AND attnum > 0
			UNION ALL SELECT xmax FROM pg_index WHERE indrelid = table_oid AND (indisprimary OR indisreplident)
		) AS versions
		WHERE CASE WHEN age(xmax) <= age(xid(pg_snapshot_xmin(pg_current_snapshot()))) THEN weir_source.status_of(xmax) = 'committed' END
	);
END
$function$;

-- Logs a table if its definition has changed, or if there are details. Returns the definition, or NULL if it is unknown.
CREATE OR REPLACE FUNCTION weir_source.log_change(table_oid oid, details jsonb, here text) RETURNS jsonb LANGUAGE plpgsql AS $function$
DECLARE
	isolation text := current_setting('transaction_isolation');
	previous pg_lsn;
	before jsonb;
	after jsonb;
	failure jsonb;
	names text[];
	message jsonb := details;
BEGIN
	IF isolation = 'serializable' THEN
		-- Reading Weir's table would make two migrations of unrelated tables fail each other's serialization check. The agent
		-- looks the old definition up instead.
		message := message || '{"before_omitted": true}';
	ELSIF details ? 'created' THEN
		previous := '0/0';
	ELSE
		SELECT * INTO previous, before FROM weir_source.last_logged(table_oid, here);
	END IF;
	-- The block only reads. One that wrote would take a subtransaction id, and many of those slow down all of the server's queries.
	BEGIN
		IF isolation IN ('repeatable read', 'serializable') AND weir_source.is_hidden_by_snapshot(table_oid) THEN
			failure := '{"failure": "a concurrent transaction has altered it too", "outdated": true}';
		ELSE
			after := weir_source.definition(table_oid);
		END IF;
		IF after = before AND details = '{}' THEN
			RETURN after;
		ELSIF NOT details ? 'created' AND before->'columns'->-1->'number' IS DISTINCT FROM after->'columns'->-1->'number' THEN
			-- The value that an added column has in older rows.
			message := message || jsonb_strip_nulls(jsonb_build_object('fill', (
				SELECT jsonb_object_agg(attnum, array_to_string(attmissingval, '')) FROM pg_attribute
				WHERE attrelid = table_oid AND atthasmissing AND NOT attisdropped
					AND NOT coalesce(before->'columns', '[]') @> jsonb_build_array(jsonb_build_object('number', attnum)))));
		END IF;
	EXCEPTION WHEN OTHERS THEN -- the replica skips the table, and the application's migration goes on
		failure := jsonb_build_object('failure', SQLERRM);
		after := NULL;
	END;
	IF after IS NULL THEN
		names := (pg_identify_object_as_address('pg_class'::regclass, table_oid, 0)).object_names;
		message := jsonb_build_object('sql', format('ALTER TABLE %I.%I', names[1], names[2]),
			'after', failure || jsonb_build_object('oid', table_oid::bigint, 'schema', names[1], 'name', names[2]))
			|| (details - 'copy');
	ELSIF before IS NULL THEN
		message := message || jsonb_build_object('after', after, 'sql',
			format('%s TABLE %I.%I', CASE WHEN details ? 'created' THEN 'CREATE' ELSE 'ALTER' END, after->>'schema', after->>'name'));
	ELSE
		message := message || jsonb_build_object('before', before, 'after', after, 'sql', weir_source.describe_change(before, after));
	END IF;
	PERFORM weir_source.announce('weir', weir_source.encode_change(message), table_oid,
		CASE WHEN NOT details ? 'created' THEN previous END, after, here);
	-- If the old definition is unknown, the table seems to have just been attached. A default partition that is itself being logged
	-- for a sibling is therefore left out here, or the default partitions of a tree could log each other without end.
	IF coalesce(before->'parents', '[]') <> after->'parents' AND (details = '{}' OR details ? 'created') THEN
		PERFORM weir_source.log_default_partitions(table_oid, before, after);
	END IF;
	RETURN after;
END
$function$;

-- PostgreSQL rejects UPDATE and DELETE on a published table for which this is false.
CREATE OR REPLACE FUNCTION weir_source.is_publishable(table_oid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $function$
BEGIN
	RETURN (SELECT CASE relreplident
		WHEN 'f' THEN NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = table_oid AND attgenerated = 'v' AND NOT attisdropped)
		ELSE EXISTS (SELECT FROM pg_index WHERE indrelid = table_oid AND indimmediate AND indisvalid
			AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident ELSE false END) END
	FROM pg_class WHERE oid = table_oid ORDER BY xmax = 0 DESC LIMIT 1); -- an old snapshot can see two versions
END
$function$;

-- Looks in the catalog cache, because an old snapshot does not show that a table has been published since.
CREATE OR REPLACE FUNCTION weir_source.is_published(publication name, table_oid oid) RETURNS boolean LANGUAGE plpgsql STABLE AS $function$
BEGIN
	PERFORM pg_get_object_address('publication relation',
		(pg_identify_object_as_address('pg_class'::regclass, table_oid, 0)).object_names, ARRAY[publication::text]);
	RETURN true;
EXCEPTION WHEN undefined_object THEN
	RETURN false;
END
$function$;

-- Takes a table that has lost its key out of Weir's publications, so that the application can still update it.
--
-- ALTER PUBLICATION locks the publication until the commit. If another migration holds that lock, waiting for it could deadlock.
-- The table then stays published and gets REPLICA IDENTITY FULL, which allows updates too and needs only the table's own lock.
CREATE OR REPLACE FUNCTION weir_source.keep_updatable(table_oid oid) RETURNS void LANGUAGE plpgsql SET lock_timeout = '50ms' AS $function$
DECLARE
	publication name;
BEGIN
	FOR publication IN SELECT pubname FROM pg_publication p WHERE starts_with(pubname, 'weir_') AND NOT puballtables
		AND (EXISTS (SELECT FROM pg_publication_rel WHERE prrelid = table_oid AND prpubid = p.oid)
			OR current_setting('transaction_isolation') <> 'read committed' AND weir_source.is_published(pubname, table_oid))
	LOOP
		EXIT WHEN weir_source.is_publishable(table_oid);
		BEGIN
			EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', publication, table_oid::regclass);
		EXCEPTION WHEN undefined_object THEN
			NULL; -- the publication is gone
		WHEN lock_not_available THEN
			BEGIN
				EXECUTE format('ALTER TABLE ONLY %s REPLICA IDENTITY FULL', table_oid::regclass);
				RAISE WARNING 'table % now has REPLICA IDENTITY FULL, because it has no key and is in publication %',
					table_oid::regclass, publication USING HINT = 'Set REPLICA IDENTITY DEFAULT once the table has a primary key again.';
			EXCEPTION WHEN lock_not_available OR object_in_use THEN
				RAISE WARNING 'table % has no key and is in publication %, so it cannot be updated', table_oid::regclass, publication
					USING HINT = 'Drop the table from the publication.';
			END;
		END;
	END LOOP;
END
$function$;

-- Returns the number of this transaction's last command that wrote a relation's columns or primary key, or NULL if none did.
CREATE OR REPLACE FUNCTION weir_source.last_altered(relation oid) RETURNS bigint LANGUAGE plpgsql STABLE AS $function$
BEGIN
	RETURN (SELECT max(cmin::text::bigint) FROM (
		SELECT xmin, cmin FROM pg_attribute WHERE attrelid = relation AND attnum > 0
		UNION ALL SELECT xmin, cmin FROM pg_index WHERE indrelid = relation AND indisprimary
	) AS versions WHERE CASE WHEN age(xmin) <= 0 THEN weir_source.status_of(xmin) = 'in progress' END);
END
$function$;

-- ALTER TABLE recurses to inheritance children, but is reported for the parent alone.
CREATE OR REPLACE FUNCTION weir_source.changed_children(parent oid) RETURNS oid[] LANGUAGE plpgsql STABLE AS $function$
BEGIN
	IF weir_source.last_altered(parent) IS NULL THEN
		RETURN '{}';
	END IF;
	RETURN ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = parent AND weir_source.last_altered(inhrelid) IS NOT NULL ORDER BY 1);
END
$function$;

-- Logs those of the relations that are ordinary tables, and those of their descendants that the transaction has changed. The
-- settings make values and names print as they do in an agent's session, whatever the application has set.
CREATE OR REPLACE FUNCTION weir_source.log_changes(relations oid[], details jsonb) RETURNS void LANGUAGE plpgsql
SET datestyle = 'ISO, MDY' SET intervalstyle = 'postgres' SET timezone = 'UTC' SET bytea_output = 'hex' SET extra_float_digits = 1
SET quote_all_identifiers = off SET standard_conforming_strings = on SET lc_monetary = 'C'
SET jit = off SET plan_cache_mode = force_generic_plan SET enable_seqscan = off AS $function$
DECLARE
	here text := weir_source.origin();
	relation oid;
	item record;
	after jsonb;
	descendants oid[];
BEGIN
	FOREACH relation IN ARRAY relations LOOP
		SELECT relkind, relhassubclass, relpersistence <> 't' AND oid >= 16384 AND relnamespace <> 'weir_source'::regnamespace AS wanted
			INTO item FROM pg_class WHERE oid = relation;
		CONTINUE WHEN NOT FOUND OR NOT item.wanted;
		IF item.relkind = 'r' THEN
			after := weir_source.log_change(relation, details, here);
			IF details = '{}' AND (after @> '{"identity": "d", "deferrable_key": false}') IS NOT TRUE THEN
				PERFORM weir_source.keep_updatable(relation);
			END IF;
		END IF;
		IF item.relkind = 'p' AND details = '{}' THEN
			descendants := descendants || weir_source.changed_partitions(relation);
		ELSIF item.relhassubclass AND details = '{}' THEN
			descendants := descendants || weir_source.changed_children(relation);
		END IF;
	END LOOP;
	IF cardinality(descendants) > 0 THEN
		PERFORM weir_source.log_changes(descendants, details);
	END IF;
END
$function$;

-- The relations with a column whose values contain a type, at any depth.
CREATE OR REPLACE FUNCTION weir_source.users_of_type(type_oid oid) RETURNS oid[] LANGUAGE plpgsql STABLE SET jit = off AS $function$
BEGIN
	RETURN ARRAY(
		WITH RECURSIVE users (relation, type) AS (
			SELECT 0::oid, type_oid
			UNION SELECT d.relation, d.type FROM users, LATERAL (
				SELECT CASE WHEN classid = 'pg_class'::regclass THEN objid ELSE 0 END,
					CASE WHEN classid = 'pg_class'::regclass THEN (SELECT max(reltype) FROM pg_class WHERE oid = objid) ELSE objid END
				FROM pg_depend WHERE refclassid = 'pg_type'::regclass AND refobjid = users.type
					AND classid IN ('pg_class'::regclass, 'pg_type'::regclass)
				OFFSET 0 -- keeps the index lookup
			) AS d (relation, type)
		) SELECT DISTINCT relation FROM users WHERE relation <> 0 ORDER BY 1);
END
$function$;

-- A table is also a composite type, and its columns are the fields of such values in other tables.
CREATE OR REPLACE FUNCTION weir_source.users_of_row_type(relation oid) RETURNS oid[] LANGUAGE plpgsql STABLE AS $function$
BEGIN
	RETURN weir_source.users_of_type((SELECT max(reltype) FROM pg_class WHERE oid = relation));
END
$function$;

-- Renaming an enum's label changes how stored values print, and adding one does not. The end of the command cannot tell them
-- apart, so the labels are noted before it.
CREATE OR REPLACE FUNCTION weir_source.note_labels() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $function$
BEGIN
	PERFORM set_config('weir_source.labels', coalesce(jsonb_object_agg(oid, enumlabel), '{}')::text, true) FROM pg_enum;
END
$function$;

CREATE OR REPLACE FUNCTION weir_source.log_type(type_oid oid) RETURNS void LANGUAGE plpgsql AS $function$
DECLARE
	labels jsonb;
BEGIN
	IF NOT EXISTS (SELECT FROM pg_type WHERE oid = type_oid AND typtype = 'e') THEN
		PERFORM weir_source.log_changes(weir_source.users_of_type(type_oid), '{}');
		RETURN;
	END IF;
	labels := nullif(current_setting('weir_source.labels', true), '');
	IF labels IS NULL OR EXISTS (SELECT FROM pg_enum WHERE enumtypid = type_oid AND labels->>oid::text <> enumlabel) THEN
		PERFORM weir_source.log_changes(weir_source.users_of_type(type_oid), '{"copy": true, "relabeled": true}');
	END IF;
END
$function$;

-- The catalog has no index for this, and Weir's table must not be read at SERIALIZABLE; see log_change.
CREATE OR REPLACE FUNCTION weir_source.tables_with_identity_index() RETURNS oid[] LANGUAGE plpgsql STABLE AS $function$
BEGIN
	IF current_setting('transaction_isolation') = 'serializable' OR weir_source.origin() IS NULL THEN
		RETURN ARRAY(SELECT oid FROM pg_class WHERE relreplident = 'i');
	END IF;
	RETURN ARRAY(SELECT table_id FROM weir_source.changes WHERE definition->>'identity' = 'i');
END
$function$;

-- If one of Weir's publications stops publishing some changes, its comment says so until an agent has requested a new copy. The
-- agents' inspections alone would miss an option that is changed and restored between two of them.
CREATE OR REPLACE FUNCTION weir_source.note_withheld(publication oid) RETURNS void LANGUAGE plpgsql AS $function$
DECLARE
	item record;
BEGIN
	FOR item IN SELECT pubname, note FROM pg_publication, obj_description(oid, 'pg_publication') AS note
		WHERE oid = publication AND NOT (pubinsert AND pubupdate AND pubdelete AND pubtruncate)
			AND starts_with(note, '{"weir":') AND strpos(note, '"withheld_all":true') = 0
	LOOP
		EXECUTE format('COMMENT ON PUBLICATION %I IS %L', item.pubname, left(item.note, -1) || ',"withheld_all":true}');
	END LOOP;
END
$function$;

-- The next three functions run for every command, also for temporary tables, so they first look whether there is anything to do.
CREATE OR REPLACE FUNCTION weir_source.log_tables() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $function$
DECLARE
	item record;
	logged oid[];
BEGIN
	FOR item IN SELECT classid, objid, object_type, command_tag, in_extension FROM pg_event_trigger_ddl_commands()
		WHERE schema_name IS DISTINCT FROM 'pg_temp'
	LOOP
		IF item.object_type IN ('table', 'table column', 'foreign table', 'foreign table column') THEN
			CONTINUE WHEN item.objid = ANY (logged); -- CREATE TABLE with a foreign key is two commands
			IF logged IS NULL AND TG_TAG IN ('CREATE TABLE', 'CREATE TABLE AS', 'SELECT INTO') AND weir_source.has_wal2json_slot() THEN
				PERFORM weir_source.log_statements(TG_EVENT, TG_TAG); -- see the trigger weir_ddl
			END IF;
			logged := logged || item.objid;
			PERFORM weir_source.log_changes(ARRAY[item.objid] || CASE WHEN TG_TAG IN ('ALTER TABLE', 'ALTER FOREIGN TABLE')
				THEN weir_source.users_of_row_type(item.objid) END, CASE
				WHEN item.command_tag IN ('CREATE TABLE', 'CREATE TABLE AS', 'SELECT INTO') AND NOT item.in_extension
				THEN '{"created": true}'::jsonb ELSE '{}' END);
		ELSIF TG_TAG = 'CREATE INDEX' THEN -- the remedy for a table without a key can now name this index
			PERFORM weir_source.log_changes(ARRAY[indrelid], '{}') FROM pg_index created
				WHERE indexrelid = item.objid AND indisunique AND item.object_type = 'index'
					AND EXISTS (SELECT FROM pg_class WHERE oid = created.indrelid AND relkind = 'r')
					AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = created.indrelid AND (indisprimary OR indisreplident));
		ELSIF item.command_tag IN ('ALTER SCHEMA', 'ALTER EXTENSION') THEN
			PERFORM weir_source.log_changes(weir_source.leaves(ARRAY(SELECT objid FROM pg_depend
				WHERE refclassid = item.classid AND refobjid = item.objid AND classid = 'pg_class'::regclass)), '{}');
		ELSIF item.command_tag IN ('ALTER TYPE', 'ALTER DOMAIN') THEN
			PERFORM weir_source.log_type(CASE WHEN item.classid = 'pg_class'::regclass
				THEN (SELECT max(reltype) FROM pg_class WHERE oid = item.objid) ELSE item.objid END);
		ELSIF item.command_tag = 'ALTER PUBLICATION' AND item.object_type = 'publication' THEN
			PERFORM weir_source.note_withheld(item.objid);
			-- This option can hide changes from the other publications of a decoding session, so agents must stop sharing one.
			PERFORM pg_logical_emit_message(true, 'weir_unshare', pubname::text) FROM pg_publication
				WHERE oid = item.objid AND pubviaroot AND starts_with(pubname, 'weir_');
		ELSIF item.command_tag = 'CREATE PUBLICATION' THEN
			BEGIN
				PERFORM weir_source.hide_from_publications();
			EXCEPTION WHEN lock_not_available OR object_in_use OR object_not_in_prerequisite_state THEN
				RAISE WARNING 'the publication includes the table weir_source.changes, which is in use'
					USING HINT = 'Run weir source install again before creating a subscription.';
			END;
		END IF;
	END LOOP;
END
$function$;

-- Reports whether it is certain that the type changes in a query only cast the old values, with PostgreSQL's own casts. A keyword
-- cannot be escaped, so the query need not be parsed: wherever the word USING appears, even in a comment, it must be part of
-- ALTER c TYPE t USING c::t, which migration tools generate. That clause must be on one line, or its start could be a comment.
CREATE OR REPLACE FUNCTION weir_source.only_casts(query text) RETURNS boolean LANGUAGE plpgsql STABLE AS $function$
DECLARE
	plain text COLLATE "C" := query; -- in a Turkish locale, I is not the upper case of i
BEGIN
	-- The statements of an extension's script are not in the query, and have no line of context before version 18.
	RETURN plain ~* $$\malter\s+table\M$$ AND plain !~* $$\mextension\M$$
		AND (SELECT count(*) FROM regexp_matches(plain, $$\musing\M$$, 'gi')) = (
			SELECT count(*) FROM regexp_matches(plain,
				$$[\s,]alter +(?:column +)?("\w+"|\w+) +(?:set +data +)?type +(\w+) +using +([\w":()]+)\s*(?=[,;]|$)$$, 'gi') AS part
			WHERE part[3] IN (format('%s::%s', part[1], part[2]), format('(%s::%s)', part[1], part[2])))
		AND NOT EXISTS (SELECT FROM pg_cast WHERE oid >= 16384 AND castsource < 16384 AND casttarget < 16384);
END
$function$;

CREATE OR REPLACE FUNCTION weir_source.log_rewrite() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $function$
DECLARE
	context text;
BEGIN
	-- The rows get values that are not in the log, so the table needs a copy, unless the agent finds that all casts are lossless.
	-- Reason 4 is a change of types and nothing else. If the context has a second line, a function ran the command, and the
	-- query is not its text.
	GET DIAGNOSTICS context = PG_CONTEXT;
	PERFORM weir_source.log_changes(ARRAY[oid], jsonb_build_object('copy', true, 'only_casts', TG_TAG = 'ALTER TABLE'
			AND pg_event_trigger_table_rewrite_reason() = 4 AND strpos(context, chr(10)) = 0 AND weir_source.only_casts(current_query())))
		FROM pg_class
		WHERE oid = pg_event_trigger_table_rewrite_oid() AND relpersistence <> 't' LIMIT 1;
END
$function$;

CREATE OR REPLACE FUNCTION weir_source.log_drops() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $function$
DECLARE
	item record;
	touched oid[];
	here text;
	omitted boolean;
	before jsonb;
BEGIN
	FOR item IN SELECT * FROM pg_event_trigger_dropped_objects() WHERE NOT is_temporary
		AND object_type IN ('table', 'table column', 'composite type column', 'table constraint', 'index', 'publication relation')
		AND schema_name IS DISTINCT FROM 'weir_source'
	LOOP
		IF item.object_type = 'table' THEN
			here := weir_source.origin();
			omitted := current_setting('transaction_isolation') = 'serializable'; -- see log_change
			before := CASE WHEN NOT omitted THEN (weir_source.last_logged(item.objid, here)).definition END;
			PERFORM weir_source.announce('weir', weir_source.encode_change(jsonb_build_object(
				'sql', format('DROP TABLE %I.%I', item.schema_name, item.object_name), 'before_omitted', omitted,
				'before', coalesce(before, '{}') || jsonb_build_object(
					'oid', item.objid::bigint, 'schema', item.schema_name, 'name', item.object_name))), item.objid, NULL, NULL, here);
			IF before->'parents' <> '[]' THEN
				PERFORM weir_source.log_default_partitions(item.objid, before, NULL);
			END IF;
		ELSIF item.object_type IN ('table column', 'composite type column') THEN
			touched := touched || item.objid || weir_source.users_of_row_type(item.objid);
		ELSIF item.object_type = 'table constraint' AND TG_TAG <> 'DROP TABLE' THEN -- it may have been a partition's primary key
			touched := touched || to_regclass(format('%I.%I', item.address_names[1], item.address_names[2]))::oid;
		ELSIF item.object_type = 'index' AND item.original THEN -- it may have been a replica identity; the catalog no longer says whose
			touched := touched || ARRAY(SELECT id FROM unnest(weir_source.tables_with_identity_index()) AS id
				WHERE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = id AND indisreplident OFFSET 0));
		ELSIF item.object_type = 'publication relation' AND TG_TAG = 'ALTER PUBLICATION' AND starts_with(item.address_args[1], 'weir_') THEN
			PERFORM weir_source.log_changes(ARRAY[format('%I.%I', item.address_names[1], item.address_names[2])::regclass::oid],
				jsonb_build_object('unpublished', item.address_args[1]));
		END IF;
	END LOOP;
	IF cardinality(touched) > 0 THEN
		PERFORM weir_source.log_changes(ARRAY(SELECT DISTINCT id FROM unnest(touched) AS id WHERE id IS NOT NULL ORDER BY 1), '{}');
	END IF;
END
$function$;
