"""The cursor's format. A test compares these statements with docs/reference/sql-cursor.md."""

TABLE = """CREATE TABLE IF NOT EXISTS weir_shard_cursor (
  group_name    ${text} NOT NULL,
  cursor_name   ${text} NOT NULL,
  shard_count   INTEGER NOT NULL,
  shard         ${text} NOT NULL,
  last_sequence BIGINT NOT NULL,
  last_id       BIGINT NOT NULL,
  PRIMARY KEY (group_name, cursor_name, shard_count, shard)
)"""

MYSQL_TEXT = "VARBINARY(255)"

MYSQL_OPTIONS = " ENGINE = InnoDB ROW_FORMAT = DYNAMIC"

INSERT = """INSERT INTO weir_shard_cursor (group_name, cursor_name, shard_count, shard, last_sequence, last_id)
VALUES (${group}, ${cursor}, ${count}, ${shards}, 0, 0)"""

NEXT_COUNT = """SELECT shard_count FROM weir_shard_cursor
WHERE group_name = ${group} AND cursor_name = ${cursor} AND shard_count > ${count} ORDER BY shard_count LIMIT 1"""

ANY_ROW = "SELECT shard FROM weir_shard_cursor WHERE group_name = ${group} AND cursor_name = ${cursor} LIMIT 1"

ORIGINS = """SELECT shard FROM weir_shard_cursor
WHERE group_name = ${group} AND cursor_name = ${cursor} AND shard_count = -1 ORDER BY shard"""

READ = """SELECT shard, last_sequence, last_id FROM weir_shard_cursor
WHERE group_name = ${group} AND cursor_name = ${cursor} AND shard_count = ${count} AND shard IN (${shards})"""

READ_SAME = """SELECT shard, last_sequence, last_id FROM weir_shard_cursor
WHERE group_name = ${group} AND cursor_name = ${cursor} AND (${same_rows})"""

SAME_ROW = "shard_count = ${count} AND shard = ${shards} AND last_sequence = ${sequence} AND last_id = ${id}"

ADVANCE = """UPDATE weir_shard_cursor SET last_sequence = ${new_sequence}, last_id = ${new_id}
WHERE group_name = ${group} AND cursor_name = ${cursor} AND shard_count = ${count} AND shard IN (${shards})"""

UNCHANGED = " AND last_sequence = ${sequence} AND last_id = ${id}"
BESIDE_FENCE = """SELECT set_config('search_path', relnamespace::regnamespace::text, true) FROM pg_class
WHERE oid = 'weir_shard_fence'::regclass;
${create}"""

# The following statements read the table of events and its writers.

POSTGRES_CATALOG = """\
WITH RECURSIVE below(id) AS (
  SELECT to_regclass(${table_text})::oid UNION SELECT inhrelid FROM pg_inherits JOIN below ON inhparent = id
), above(id) AS (
  SELECT to_regclass(${table_text})::oid UNION SELECT inhparent FROM pg_inherits JOIN above ON inhrelid = id
), columns AS (
  SELECT attrelid, attnum, atttypid, relkind, d.oid AS default_id, pg_get_expr(adbin, adrelid) AS expression
  FROM (TABLE below UNION TABLE above) AS tables JOIN pg_class c ON c.oid = id
  JOIN pg_attribute ON attrelid = id AND attname = ${column_text} AND attnum > 0
  LEFT JOIN pg_attrdef d ON adrelid = id AND adnum = attnum
), sequences AS (
  SELECT s.*, relpersistence FROM pg_sequence s JOIN pg_class c ON c.oid = seqrelid WHERE seqrelid IN (
    SELECT refobjid FROM columns JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = default_id
    WHERE refclassid = 'pg_class'::regclass
    UNION SELECT objid FROM columns JOIN pg_depend ON refobjid = attrelid AND refobjsubid = attnum
    WHERE refclassid = 'pg_class'::regclass AND classid = 'pg_class'::regclass
  )
), obstacles AS (
  SELECT CASE
    WHEN relkind NOT IN ('r', 'p') THEN 'a view or a foreign table hides its writers, so name an ordinary table'
    WHEN atttypid::regtype NOT IN ('int2', 'int4', 'int8') THEN 'the column is not an integer'
    WHEN expression ~ '[^0-9]' AND expression NOT LIKE 'nextval(''%''::regclass)' THEN 'its default computes the ids'
  END AS obstacle FROM columns
  UNION ALL SELECT CASE
    WHEN seqcache > 1 THEN concat('sessions cache its ids, so run ALTER SEQUENCE ', seqrelid::regclass, ' CACHE 1')
    WHEN seqcycle THEN concat('its ids can start again, so run ALTER SEQUENCE ', seqrelid::regclass, ' NO CYCLE')
    WHEN seqincrement < 0 THEN 'its sequence descends'
    WHEN relpersistence <> 'p' THEN 'its sequence is unlogged, and starts again after a crash'
    WHEN count(*) OVER () > 1 THEN 'it has several sequences'
  END FROM sequences
  UNION ALL SELECT 'the table or the column does not exist' WHERE NOT EXISTS (TABLE columns)
)"""

POSTGRES_INSPECT = "SELECT obstacle FROM obstacles WHERE obstacle IS NOT NULL"

MYSQL_INSPECT = """\
SELECT coalesce(min(CASE
  WHEN (SELECT min(table_type) FROM information_schema.tables WHERE table_schema = ${schema_text}
    AND table_name = ${table_text}) = 'VIEW' THEN 'a view hides the source of its ids, so name an ordinary table'
  WHEN data_type NOT IN ('tinyint', 'smallint', 'mediumint', 'int', 'bigint') THEN 'the column is not an integer'
  WHEN extra LIKE '%auto_increment%' THEN 'ids from AUTO_INCREMENT can commit out of order'
  WHEN extra LIKE '%GENERATED%' OR nullif(column_default, 'NULL') REGEXP '[^0-9]' THEN 'its default computes the ids'
  ELSE '' END), 'the table or the column does not exist')
FROM information_schema.columns
WHERE table_schema = ${schema_text} AND table_name = ${table_text} AND column_name = ${column_text}"""

SQLITE_INSPECT = """\
SELECT coalesce(min(CASE
  WHEN t.type = 'view' THEN 'a view hides the source of its ids, so name an ordinary table'
  WHEN c.type NOT LIKE '%INT%' THEN 'the column is not an integer'
  WHEN c.hidden OR nullif(c.dflt_value, 'NULL') GLOB '*[^0-9]*' THEN 'its default computes the ids'
  WHEN c.pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(t.name, ${schema_text}) WHERE origin = 'pk')
    AND upper(t.sql) NOT GLOB '*[^A-Z0-9_]AUTOINCREMENT[^A-Z0-9_]*'
    THEN 'SQLite reuses the ids of deleted rows, so declare it as INTEGER PRIMARY KEY AUTOINCREMENT'
  ELSE '' END), 'the table or the column does not exist')
FROM ${schema}.sqlite_master t, pragma_table_xinfo(t.name, ${schema_text}) c
WHERE t.name = ${table_text} COLLATE NOCASE AND c.name = ${column_text} COLLATE NOCASE"""

SERVER = "(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint"

PROBE = """\
SELECT coalesce((SELECT min(obstacle) FROM obstacles), ''), ${server},
  (SELECT coalesce(max(e.${column}), 0)::bigint FROM ${table} AS e),
  (SELECT coalesce(string_agg(DISTINCT concat(pid, '@', virtualtransaction), ' '), '') FROM pg_locks
   WHERE locktype = 'relation' AND mode = 'RowExclusiveLock'
   AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
   AND relation IN (SELECT attrelid FROM columns UNION ALL SELECT seqrelid FROM sequences))"""

SAME_SERVER = " AND ${server} = ${started}"

DESCRIBE_WRITER = """\
SELECT concat('session ', pid, ' (user ', usename, ', application "', application_name, '"',
  ', in a transaction for ' || floor(extract(epoch FROM now() - xact_start)) || ' s', ')')
FROM pg_stat_activity WHERE pid::text = split_part(${writer}, '@', 1)
UNION ALL SELECT concat('the prepared transaction ', quote_literal(gid), ' (user ', owner,
  ', prepared ', floor(extract(epoch FROM now() - prepared)), ' s ago)')
FROM pg_prepared_xacts JOIN pg_locks ON transactionid = transaction
WHERE concat(pid, '@', virtualtransaction) = ${writer}"""

BARRIER_INSERT = """\
INSERT ${ignore}INTO weir_shard_cursor (group_name, cursor_name, shard_count, shard, last_sequence, last_id)
VALUES (${group}, ':barrier', -2, ${barrier}, ${instance}, ${attempt})"""

BARRIER_MARK = """UPDATE weir_shard_cursor SET last_id = ${attempt}
WHERE group_name = ${group} AND cursor_name = ':barrier' AND shard_count = -2 AND shard = ${barrier} \
AND last_id <> ${attempt}"""

CLOCK_POSTGRES = "SELECT floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint"
CLOCK_MYSQL = "SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000"
CLOCK_SQLITE = "SELECT CAST(round((julianday('now') - 2440587.5) * 86400000) AS INTEGER)"
