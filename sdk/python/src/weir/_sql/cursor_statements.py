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

POSTGRES_INSPECT = """\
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
    WHEN expression ~ '[^0-9]' AND expression NOT LIKE 'nextval(''%''::regclass)' THEN 'its default computes the \
ids'
  END AS obstacle FROM columns
  UNION ALL SELECT CASE
    WHEN seqcache > 1 THEN concat('sessions cache its ids, so run ALTER SEQUENCE ', seqrelid::regclass, ' CACHE 1')
    WHEN seqcycle THEN concat('its ids can start again, so run ALTER SEQUENCE ', seqrelid::regclass, ' NO CYCLE')
    WHEN seqincrement < 0 THEN 'its sequence descends'
    WHEN seqincrement > 1 THEN concat('producers can reserve blocks of its ids, so make them draw each id, and run \
ALTER SEQUENCE ',
      seqrelid::regclass, ' INCREMENT BY 1')
    WHEN seqstart < 1 THEN concat('a cursor never reads ids below 1, so run ALTER SEQUENCE ', seqrelid::regclass, ' \
START WITH 1')
    WHEN relpersistence <> 'p' THEN 'its sequence is unlogged, and starts again after a crash'
    WHEN count(*) OVER () > 1 THEN 'it has several sequences'
    WHEN NOT has_sequence_privilege(seqrelid, 'SELECT') THEN concat('the worker cannot read its sequence, so run \
GRANT SELECT ON ',
      seqrelid::regclass, ' TO ', quote_ident(current_user))
  END FROM sequences
  UNION ALL SELECT 'the table or the column does not exist' WHERE NOT EXISTS (TABLE columns)
)
SELECT coalesce((SELECT min(obstacle) FROM obstacles), ''), coalesce(min(seqrelid::regclass::text), ''),
  (SELECT concat(system_identifier, '/', to_regclass('weir_shard_cursor')::oid) FROM pg_control_system()),
  concat((SELECT concat(relnamespace, '.', relname) FROM pg_class WHERE oid = to_regclass(${table_text})), '/',
    coalesce(to_regclass(nullif(${counter_text}, ''))::oid, min(seqrelid))),
  coalesce(min(pg_relation_filenode(seqrelid)), 0)::bigint,
  (SELECT coalesce(string_agg(attrelid::text, ', '), '') FROM (SELECT attrelid FROM columns UNION SELECT seqrelid \
FROM sequences) AS r)
FROM sequences"""

MYSQL_INSPECT = """\
SELECT coalesce(min(CASE
  WHEN (SELECT min(table_type) FROM information_schema.tables WHERE table_schema = ${schema_text}
    AND table_name = ${table_text}) = 'VIEW' THEN 'a view hides the source of its ids, so name an ordinary table'
  WHEN data_type NOT IN ('tinyint', 'smallint', 'mediumint', 'int', 'bigint') THEN 'the column is not an integer'
  WHEN extra LIKE '%auto_increment%' THEN 'ids from AUTO_INCREMENT can commit out of order, so take them from a \
counter'
  WHEN extra LIKE '%GENERATED%' OR nullif(column_default, 'NULL') REGEXP '[^0-9]' THEN 'its default computes the \
ids'
  ELSE '' END), 'the table or the column does not exist'), '' AS sequence_name,
  CONCAT_WS('/', @@server_id, (SELECT UNIX_TIMESTAMP(min(create_time)) FROM information_schema.tables
    WHERE table_schema = DATABASE() AND table_name = 'weir_shard_cursor')),
  CONCAT_WS('/', min(table_schema), min(table_name), (SELECT UNIX_TIMESTAMP(min(create_time)) FROM \
information_schema.tables
    WHERE table_schema = ${counter_schema_text} AND table_name = ${counter_text} AND table_name <> ${table_text})), \
0 AS version, '' AS relations
FROM information_schema.columns
WHERE table_schema = ${schema_text} AND table_name = ${table_text} AND column_name = ${column_text}"""

SQLITE_INSPECT = """\
WITH found AS (
  SELECT t.name, t.type AS kind, c.type, c.hidden, c.dflt_value, upper(t.sql) GLOB \
'*[^A-Z0-9_]AUTOINCREMENT[^A-Z0-9_]*' AS counts,
    c.pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(t.name, ${schema_text}) WHERE origin = 'pk') AS is_rowid
  FROM ${schema}.sqlite_master t, pragma_table_xinfo(t.name, ${schema_text}) c
  WHERE t.name = ${table_text} COLLATE NOCASE AND c.name = ${column_text} COLLATE NOCASE
)
SELECT coalesce(min(CASE
  WHEN kind = 'view' THEN 'a view hides the source of its ids, so name an ordinary table'
  WHEN type NOT LIKE '%INT%' THEN 'the column is not an integer'
  WHEN hidden OR nullif(dflt_value, 'NULL') GLOB '*[^0-9]*' THEN 'its default computes the ids'
  WHEN is_rowid AND NOT counts THEN 'SQLite reuses the ids of deleted rows, so declare it as INTEGER PRIMARY KEY \
AUTOINCREMENT'
  ELSE '' END), 'the table or the column does not exist'), iif(min(is_rowid), 'sqlite_sequence', ''),
  '' AS place, lower(${schema_text} || '.' || coalesce(min(name), '')), 0 AS version, '' AS relations
FROM found"""

ISSUED_BY_COUNTER = "SELECT coalesce(max(c.${column}), 0) FROM ${counter} AS c"

ISSUED_BY_POSTGRES = "SELECT last_value - (NOT is_called)::int FROM ${sequence_name}"

ISSUED_BY_SQLITE = """\
SELECT coalesce(max(seq), 0) FROM ${schema}.sqlite_sequence WHERE name = ${table_text} COLLATE NOCASE"""

SERVER = """\
((extract(epoch FROM pg_postmaster_start_time())
  + coalesce(extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()), 0)) * 1000000)::bigint"""

PROBE = "SELECT (SELECT coalesce(max(e.${column}), 0) FROM ${table} AS e), (${issued}) AS issued, ${server} AS server"

POSTGRES_PROBE = """\
,
  to_regclass(${table_text})::oid NOT IN (${relations}) OR (SELECT coalesce(min(pg_relation_filenode(seqrelid)), \
0)::bigint
    FROM pg_sequence WHERE seqrelid IN (${relations})) <> ${version} AS changed,
  (SELECT coalesce(string_agg(DISTINCT concat(pid, '@', virtualtransaction), ' '), '') FROM pg_locks
   WHERE locktype = 'relation' AND mode = 'RowExclusiveLock' AND relation IN (${relations})
   AND database = (SELECT oid FROM pg_database WHERE datname = current_database())) AS writers"""

SAME_SERVER = " AND ${server} = ${started}"

DESCRIBE_WRITER = """\
SELECT concat('session ', pid, ' (user ', usename, ', application "', application_name, '"',
  ', in a transaction for ' || floor(extract(epoch FROM now() - xact_start)) || ' s', ')')
FROM pg_stat_activity WHERE pid::text = split_part(${writer}, '@', 1)
UNION ALL SELECT concat('the prepared transaction ', quote_literal(gid), ' (user ', owner,
  ', prepared ', floor(extract(epoch FROM now() - prepared)), ' s ago)')
FROM pg_prepared_xacts JOIN pg_locks ON transactionid = transaction
WHERE concat(pid, '@', virtualtransaction) = ${writer}"""

HIGHEST = """\
SELECT coalesce(max(CASE WHEN p.last_sequence > 0 THEN p.last_sequence ELSE p.last_id END), 0), (${issued}) AS \
issued
FROM weir_shard_cursor r JOIN weir_shard_cursor p ON p.shard_count = -3 - r.shard_count AND p.shard = r.shard
WHERE r.group_name = ${group} AND r.cursor_name = ${records} AND r.last_sequence = ${sequence} AND r.last_id = ${id}
  AND p.group_name = ${group} AND p.cursor_name = ${cursor}"""

NEWEST_BEHIND = "SELECT ${may_be_new} FROM ${table} AS e WHERE e.${column} <= ${id} ORDER BY e.${column} DESC LIMIT 1"

SINCE_SEQUENCE_CHANGED = """\
age(e.xmin) <= (SELECT min(age(xmin)) FROM pg_sequence WHERE seqrelid IN (${relations}) AND age(xmin) >= 0)"""

RUNS = """\
SELECT min(id), max(id), count(*) FROM (
  SELECT id, id - dense_rank() OVER (ORDER BY id) AS run
  FROM (SELECT e.${column} AS id FROM ${table} AS e WHERE ${ranges} ORDER BY e.${column} DESC LIMIT ${limit}) AS \
newest
) AS ranked GROUP BY run ORDER BY 1"""

IN_RANGE = "e.${column} BETWEEN ${low} AND ${high}"

LOWEST = "SELECT coalesce(min(e.${column}), 0) FROM ${table} AS e WHERE e.${column} > 0"

BARRIER_INSERT = """\
INSERT ${ignore}INTO weir_shard_cursor (group_name, cursor_name, shard_count, shard, last_sequence, last_id)
VALUES (${group}, ':barrier', -2, ${barrier}, ${instance}, ${attempt})"""

BARRIER_READ = """SELECT last_id FROM weir_shard_cursor
WHERE group_name = ${group} AND cursor_name = ':barrier' AND shard_count = -2 AND shard = ${barrier}"""

BARRIER_MARK = """UPDATE weir_shard_cursor SET last_id = ${attempt}
WHERE group_name = ${group} AND cursor_name = ':barrier' AND shard_count = -2 AND shard = ${barrier} \
AND last_id <> ${attempt}"""

CHECKPOINT_RAISE = """UPDATE weir_shard_cursor SET last_sequence = ${instance}, last_id = ${attempt}
WHERE group_name = ${group} AND cursor_name = ':barrier' AND shard_count = -2 AND shard = ${barrier} \
AND last_id <> ${attempt}
  AND last_sequence <= ${instance}"""

CLOCK_POSTGRES = "SELECT floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint"
CLOCK_MYSQL = "SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000"
CLOCK_SQLITE = "SELECT CAST(round((julianday('now') - 2440587.5) * 86400000) AS INTEGER)"

POSTGRES_LINEAGE = "SELECT system_identifier::text, ${run} FROM pg_control_system()"

MYSQL_LINEAGE = "SELECT DATABASE(), ${run}"

MYSQL_RUN = """\
CONCAT_WS('/', @@server_id, @@hostname, @@port, (SELECT ROUND(UNIX_TIMESTAMP() - variable_value)
  FROM /*M! information_schema.global_status */ /*!80000 performance_schema.global_status */
  WHERE variable_name = 'Uptime'))"""

IN_ANOTHER_RUN = " AND ${run} <> ${started}"
