"""The statements of the fence. They are its format, and a test compares them with docs/reference/sql-fence.md."""

TABLE = "weir_shard_fence"

READ_ROWS = "SELECT table_name, epoch, claim, cluster, session FROM weir_shard_fence WHERE ${condition}"
READ_NEXT_LAYOUT = """SELECT table_name FROM weir_shard_fence WHERE table_name >= ${from} AND table_name < ${to}
ORDER BY table_name LIMIT 1"""
INSERT_ROW = """INSERT INTO weir_shard_fence
  (table_name, start_key, epoch, claim, cluster, changefeed, run, resume_ts, resume_stage, session, released)
VALUES (${row}, ${empty}, ${token}, 0, ${cluster}, ${group}, ${layout}, '0', 0, ${worker}, 0)"""
PUBLISH_CONDITION = "cluster = ${cluster} AND epoch < ${token}"
PUBLISH_ASSIGNMENT = "epoch = ${token}, claim = 0, run = ${layout}, session = ${worker}, released = 0"
REVOKE_CONDITION = "cluster = ${cluster} AND run = ${other_layout} AND epoch < ${token} AND claim = 0"
REVOKE_ASSIGNMENT = "claim = 1"
FORMER_CONDITION = "cluster = ${cluster} AND epoch IN (${tokens}) AND claim = 0"
READ_CLAIMS = """SELECT table_name, epoch, claim, cluster, session, ${read_only} FROM weir_shard_fence
WHERE table_name IN (${rows}) OR (claim = 0 OR epoch > ${below})
  AND (table_name >= ${from} AND table_name < ${own_from} OR table_name >= ${own_to} AND table_name < ${to})"""
OWN_ROW = """table_name = ${owner_row} AND start_key = ${empty} AND cluster = ${cluster} AND epoch = ${token}
AND claim = 0 AND released = 0"""

POSTGRES_TABLE = """CREATE TABLE IF NOT EXISTS weir_shard_fence (
  table_name TEXT COLLATE "C" NOT NULL, start_key BYTEA NOT NULL, end_key BYTEA, epoch BIGINT NOT NULL,
  claim BIGINT NOT NULL, cluster TEXT NOT NULL, changefeed TEXT NOT NULL, run BIGINT NOT NULL, resume_ts TEXT NOT NULL,
  resume_stage SMALLINT NOT NULL, session TEXT NOT NULL, released SMALLINT NOT NULL, PRIMARY KEY (table_name, start_key)
)"""
POSTGRES_READ_ONLY = "pg_is_in_recovery() OR current_setting('default_transaction_read_only') = 'on'"
POSTGRES_HOLD = """SELECT pg_try_advisory_xact_lock_shared(hashtextextended(table_name, tableoid::bigint)),
  set_config('idle_in_transaction_session_timeout', ${idle}, true)
FROM weir_shard_fence WHERE ${own} FOR SHARE"""
POSTGRES_UPDATE = """UPDATE weir_shard_fence SET ${assignment} WHERE table_name = ANY (ARRAY(
  SELECT CASE WHEN table_name !~ '^[^:]*/' OR pg_try_advisory_xact_lock(hashtextextended(table_name, tableoid::bigint))
    THEN table_name END
  FROM (SELECT table_name, tableoid FROM weir_shard_fence
    WHERE table_name IN (${rows}) AND ${condition} FOR UPDATE SKIP LOCKED) AS unlocked))"""
POSTGRES_PROBE = """SELECT
  EXISTS (SELECT FROM pg_proc WHERE oid = to_regprocedure('weir_shard_hold_v2(text, text, bigint, text)')
    AND has_function_privilege(oid, 'EXECUTE') AND strpos(prosrc, format('LOCK %s.', relnamespace::regnamespace)) > 0)
  AND EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'weir_shard_exclude' AND tgenabled = 'A')
    AS installed,
  pg_has_role(relowner, 'USAGE') AND has_schema_privilege(relnamespace, 'CREATE') AS may_install
FROM pg_class c WHERE oid = 'weir_shard_fence'::regclass"""
POSTGRES_BRIEFLY_WAIT = "SELECT set_config('lock_timeout', '1s', true);"
POSTGRES_INSTALL = """DO $install$
DECLARE
  home text := (SELECT relnamespace::regnamespace FROM pg_class WHERE oid = 'weir_shard_fence'::regclass);
  keeper text := (SELECT relowner::regrole FROM pg_class WHERE oid = 'weir_shard_fence'::regclass);
  f record;

  hold text := format($hold$
DECLARE fence oid := %1$L::regclass; ignored text;
BEGIN
  IF pg_is_in_recovery() OR current_setting('default_transaction_read_only') = 'on' THEN
    RAISE read_only_sql_transaction USING MESSAGE = 'the server is read-only, so it may be an outdated copy';
  END IF;
  IF idle <> '' THEN
    ignored := set_config('idle_in_transaction_session_timeout', idle, true);
  END IF;
  IF current_setting('transaction_isolation') = 'read committed' THEN
    ignored := pg_advisory_xact_lock_shared(hashtextextended(owner_row, fence::bigint));
    PERFORM FROM %1$s
    WHERE table_name = owner_row AND cluster = own_cluster AND epoch = token AND claim = 0 AND tableoid = fence;
    IF FOUND THEN RETURN; END IF;
  END IF;
  LOCK %1$s IN ACCESS SHARE MODE;
  ignored := pg_advisory_xact_lock_shared(hashtextextended(owner_row, to_regclass(%1$L)::oid::bigint));
  PERFORM FROM %1$s WHERE table_name = owner_row AND cluster = own_cluster AND epoch = token AND claim = 0 FOR SHARE;
  IF NOT FOUND THEN
    RAISE SQLSTATE 'WR001' USING MESSAGE = 'the row of this shard in weir_shard_fence does not have this token';
  END IF;
END$hold$, home || '.weir_shard_fence');

  exclude text := $exclude$
BEGIN
  IF OLD.table_name ~ '^[^:]*/' THEN
    PERFORM pg_advisory_xact_lock(hashtextextended(OLD.table_name, TG_RELID::bigint));
  END IF;
  RETURN CASE TG_OP WHEN 'DELETE' THEN OLD ELSE NEW END;
END$exclude$;
BEGIN
  LOCK weir_shard_fence IN SHARE ROW EXCLUSIVE MODE;
  FOR f IN SELECT * FROM (VALUES
    ('weir_shard_hold_v2', 'owner_row text, own_cluster text, token bigint, idle text', 'void', hold),
    ('weir_shard_exclude', '', 'trigger', exclude)
  ) AS functions (name, parameters, result, body)
  LOOP
    EXECUTE format('CREATE OR REPLACE FUNCTION %s.%s(%s) RETURNS %s LANGUAGE plpgsql VOLATILE AS %L',
      home, f.name, f.parameters, f.result, f.body);
    BEGIN
      EXECUTE format('ALTER FUNCTION %s.%s(%s) OWNER TO %s', home, f.name, f.parameters, keeper);
    EXCEPTION WHEN insufficient_privilege THEN
    END;
  END LOOP;
  IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'weir_shard_fence'::regclass AND tgname = 'weir_shard_exclude')
  THEN
    EXECUTE format('CREATE TRIGGER weir_shard_exclude BEFORE UPDATE OR DELETE ON weir_shard_fence
      FOR EACH ROW EXECUTE FUNCTION %s.weir_shard_exclude()', home);
  END IF;
  ALTER TABLE weir_shard_fence ENABLE ALWAYS TRIGGER weir_shard_exclude;
END $install$"""
POSTGRES_HOLD_BY_FUNCTION = "SELECT weir_shard_hold_v2(${owner_row}, ${cluster}, ${token}, ${idle})"
POSTGRES_FENCED_SESSIONS = """SELECT pid, virtualtransaction FROM pg_locks
WHERE locktype = 'advisory' AND objsubid = 1 AND mode = 'ShareLock' AND granted AND pid IS NOT NULL
  AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND (classid::bigint << 32 | objid::bigint) = hashtextextended(${row}, 'weir_shard_fence'::regclass::oid::bigint)"""
POSTGRES_TERMINATE = """SELECT pg_terminate_backend(pid) FROM pg_locks
WHERE pid = ${pid} AND virtualxid = ${transaction}
  AND EXISTS (SELECT FROM weir_shard_fence WHERE table_name = ${row} AND epoch = ${epoch})"""
POSTGRES_DESCRIBE = """SELECT pid || ' (' || concat_ws(', ', 'user ' || usename,
  'application ' || nullif(application_name, ''), 'client ' || host(client_addr)) || ')'
FROM pg_stat_activity WHERE ${condition}"""
POSTGRES_IS_ROW_LOCKER = "backend_xid = (SELECT xmax FROM weir_shard_fence WHERE table_name = ${row} LIMIT 1)"

MYSQL_OLDEST_LOCKERS = """SELECT trx_mysql_thread_id FROM information_schema.innodb_trx WHERE trx_rows_locked > 0
ORDER BY trx_started LIMIT 3"""
MYSQL_TABLE = """CREATE TABLE IF NOT EXISTS weir_shard_fence (
  table_name VARCHAR(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL, start_key VARBINARY(2000) NOT NULL,
  end_key VARBINARY(2000), epoch BIGINT NOT NULL, claim BIGINT NOT NULL,
  cluster TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL,
  changefeed TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL, run BIGINT NOT NULL,
  resume_ts VARCHAR(20) NOT NULL, resume_stage SMALLINT NOT NULL,
  session TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin NOT NULL, released SMALLINT NOT NULL,
  backend BIGINT UNSIGNED NOT NULL DEFAULT 0, PRIMARY KEY (table_name, start_key)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC"""
MYSQL_READ_ONLY = """CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF')
  OR CAST(@@innodb_read_only AS CHAR) NOT IN ('0', 'OFF')"""
MYSQL_LOCK = "SHA2(CONCAT(CAST(DATABASE() AS BINARY), '/', ${row}, '/', ${epoch}), 256)"
MYSQL_SLOT = "CONCAT(LEFT(${lock}, 60), '/', ${slot})"
MYSQL_SETTINGS = "SELECT @@innodb_rollback_on_timeout, 0 /*M! + @@log_bin */"
MYSQL_ENTER = """SET @weir_autocommit = @@autocommit, @weir_timeout = @@wait_timeout, @weir_unique = @@unique_checks,
  unique_checks = 1,"""
MYSQL_HOLD = """wait_timeout = ${idle}, autocommit = 0,
  autocommit = IF(GET_LOCK(${lock}, @@innodb_lock_wait_timeout) AND NOT (${read_only})
    AND EXISTS (SELECT 1 FROM weir_shard_fence WHERE ${own} ${locking}), 0, 1)"""
MYSQL_HOLD_AGAIN = """SET unique_checks = 1,
  autocommit = IF((IS_USED_LOCK(?) = CONNECTION_ID() OR RELEASE_LOCK(?) AND GET_LOCK(?, 0))
  AND CAST(@@read_only AS CHAR) IN ('0', 'OFF')
  AND EXISTS (SELECT 1 FROM weir_shard_fence
    WHERE table_name = CONVERT(UNHEX(?) USING utf8mb4) COLLATE utf8mb4_bin AND start_key = '' AND cluster = UNHEX(?)
      AND epoch = ? AND claim = 0 AND released = 0 ${locking}), 0, 1)"""
MYSQL_HOLD_IN_XA = """@weir_locked = GET_LOCK(${lock}, @@innodb_lock_wait_timeout), wait_timeout = CAST(
    IF(EXISTS (SELECT 1 FROM weir_shard_fence WHERE ${own} ${locking}), GREATEST(${idle}, 2), 1) AS UNSIGNED)"""
MYSQL_HELD_IN_XA = "SELECT @weir_locked <=> 1 AND @@wait_timeout > 1, ${read_only}"
MYSQL_COMMIT = "COMMIT AND NO CHAIN NO RELEASE"
MYSQL_ROLLBACK = "ROLLBACK AND NO CHAIN NO RELEASE"
MYSQL_LEAVE = """SET @weir_locked = RELEASE_LOCK(${lock}), autocommit = 1, autocommit = @weir_autocommit,
  wait_timeout = @weir_timeout, unique_checks = @weir_unique"""
MYSQL_UNLOCKED_ROWS = """SELECT table_name FROM weir_shard_fence FORCE INDEX (PRIMARY)
WHERE table_name IN (${rows}) AND start_key = '' AND ${condition} FOR UPDATE SKIP LOCKED"""
MYSQL_UPDATE = """UPDATE weir_shard_fence FORCE INDEX (PRIMARY) SET ${assignment}
WHERE table_name IN (${rows}) AND start_key = '' AND ${condition} AND ${free}"""
MYSQL_TERMINATE = "KILL IS_USED_LOCK(${lock})"

SQLITE_TABLE = """CREATE TABLE IF NOT EXISTS weir_shard_fence (
  table_name TEXT NOT NULL, start_key BLOB NOT NULL, end_key BLOB, epoch INTEGER NOT NULL, claim INTEGER NOT NULL,
  cluster TEXT NOT NULL, changefeed TEXT NOT NULL, run INTEGER NOT NULL, resume_ts TEXT NOT NULL,
  resume_stage INTEGER NOT NULL, session TEXT NOT NULL, released INTEGER NOT NULL, PRIMARY KEY (table_name, start_key)
)"""
SQLITE_HOLD = "UPDATE weir_shard_fence SET claim = 0 WHERE ${own}"
SQLITE_UPDATE = "UPDATE weir_shard_fence SET ${assignment} WHERE table_name IN (${rows}) AND ${condition}"

POSTGRES_IDENTIFY = """SELECT concat_ws('/', system_identifier, current_database(), current_setting('search_path')),
  coalesce(pg_relation_filenode(to_regclass('${table}'))::bigint, 0), coalesce(to_regclass('${table}')::oid::bigint, 0)
FROM pg_control_system()"""
MYSQL_IDENTIFY = """SELECT CONCAT_WS('/', @@server_id, @@hostname, @@port, DATABASE()),
  CAST(COALESCE(MAX(COALESCE(UNIX_TIMESTAMP(create_time), 1)), 0) AS UNSIGNED), 0
FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = '${table}'"""
SQLITE_IDENTIFY = "SELECT '', EXISTS (SELECT 1 FROM pragma_table_info('${table}')), 0"
