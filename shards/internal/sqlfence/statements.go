package sqlfence

// These statements are the format, and a test compares them with docs/reference/sql-fence.md. Owner.expand fills in each ${name}.

// The statements of a claim.
const (
	readRows = `SELECT table_name, epoch, claim, cluster, session FROM weir_shard_fence WHERE ${condition}`

	readNextLayout = `SELECT table_name FROM weir_shard_fence WHERE table_name >= ${from} AND table_name < ${to} ORDER BY table_name LIMIT 1`

	insertRow = `INSERT INTO weir_shard_fence
  (table_name, start_key, epoch, claim, cluster, changefeed, run, resume_ts, resume_stage, session, released)
VALUES (${row}, ${empty}, ${token}, 0, ${cluster}, ${group}, ${layout}, '0', 0, ${worker}, 0)`

	publishCondition  = `cluster = ${cluster} AND epoch < ${token}`
	publishAssignment = `epoch = ${token}, claim = 0, run = ${layout}, session = ${worker}, released = 0`
	revokeCondition   = `cluster = ${cluster} AND run = ${other_layout} AND epoch < ${token} AND claim = 0`
	revokeAssignment  = `claim = 1`
	formerCondition   = `cluster = ${cluster} AND epoch IN (${tokens}) AND claim = 0`
)

// readClaims is the statement of a confirmation.
const readClaims = `SELECT table_name, epoch, claim, cluster, session, ${read_only} FROM weir_shard_fence
WHERE table_name IN (${rows}) OR (claim = 0 OR epoch > ${below})
  AND (table_name >= ${from} AND table_name < ${own_from} OR table_name >= ${own_to} AND table_name < ${to})`

// ownRow matches the owner row for as long as the owner may write.
const ownRow = `table_name = ${owner_row} AND start_key = ${empty} AND cluster = ${cluster} AND epoch = ${token} AND claim = 0 AND released = 0`

// The statements for PostgreSQL.
const (
	postgresUpdate = `UPDATE weir_shard_fence SET ${assignment} WHERE table_name = ANY (ARRAY(
  SELECT CASE WHEN table_name !~ '^[^:]*/' OR pg_try_advisory_xact_lock(hashtextextended(table_name, tableoid::bigint))
    THEN table_name END
  FROM (SELECT table_name, tableoid FROM weir_shard_fence
    WHERE table_name IN (${rows}) AND ${condition} FOR UPDATE SKIP LOCKED) AS unlocked))`

	postgresReadOnly = `pg_is_in_recovery() OR current_setting('default_transaction_read_only') = 'on'`

	postgresProbe = `SELECT
  EXISTS (SELECT FROM pg_proc WHERE oid = to_regprocedure('weir_shard_hold_v2(text, text, bigint, text)')
    AND has_function_privilege(oid, 'EXECUTE') AND strpos(prosrc, format('LOCK %s.', relnamespace::regnamespace)) > 0)
  AND EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'weir_shard_exclude' AND tgenabled = 'A')
    AS installed,
  pg_has_role(relowner, 'USAGE') AND has_schema_privilege(relnamespace, 'CREATE') AS may_install
FROM pg_class c WHERE oid = 'weir_shard_fence'::regclass`

	postgresBrieflyWait = `SELECT set_config('lock_timeout', '1s', true);`

	postgresInstall = `DO $install$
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
END $install$`

	postgresHoldByFunction = `SELECT weir_shard_hold_v2(${owner_row}, ${cluster}, ${token}, ${idle})`

	postgresHoldPrepared = `SELECT weir_shard_hold_v2($1, $2, $3, $4)`

	postgresHold = `SELECT pg_try_advisory_xact_lock_shared(hashtextextended(table_name, tableoid::bigint)),
  set_config('idle_in_transaction_session_timeout', ${idle}, true)
FROM weir_shard_fence WHERE ${own} FOR SHARE`

	postgresFencedSessions = `SELECT pid, virtualtransaction FROM pg_locks
WHERE locktype = 'advisory' AND objsubid = 1 AND mode = 'ShareLock' AND granted AND pid IS NOT NULL
  AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND (classid::bigint << 32 | objid::bigint) = hashtextextended(${row}, 'weir_shard_fence'::regclass::oid::bigint)`

	postgresTerminate = `SELECT pg_terminate_backend(pid) FROM pg_locks WHERE pid = ${pid} AND virtualxid = ${transaction}
  AND EXISTS (SELECT FROM weir_shard_fence WHERE table_name = ${row} AND epoch = ${epoch})`
)

// The statements for MySQL and MariaDB. Without the index hint, a small table would be scanned, which locks the rows of other shards.
const (
	mysqlReadOnly = `CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF') OR CAST(@@innodb_read_only AS CHAR) NOT IN ('0', 'OFF')`

	mysqlLockName = `SHA2(CONCAT(CAST(DATABASE() AS BINARY), '/', ${row}, '/', ${epoch}), 256)`

	mysqlUnlockedRows = `SELECT table_name FROM weir_shard_fence FORCE INDEX (PRIMARY)
WHERE table_name IN (${rows}) AND start_key = '' AND ${condition} FOR UPDATE SKIP LOCKED`

	mysqlUpdate = `UPDATE weir_shard_fence FORCE INDEX (PRIMARY) SET ${assignment}
WHERE table_name IN (${rows}) AND start_key = '' AND ${condition} AND ${free}`

	mysqlSlotName = `CONCAT(LEFT(${lock}, 60), '/', ${slot})`

	mysqlRollback = `ROLLBACK AND NO CHAIN NO RELEASE`

	mysqlTerminate = `KILL IS_USED_LOCK(${lock})`
)

// The statements of a wrapped connection to MySQL or MariaDB.
const (
	mysqlEnterSession = `SET @weir_autocommit = @@autocommit, @weir_timeout = @@wait_timeout, @weir_unique = @@unique_checks,
  @weir_locked = GET_LOCK(${lock}, @@innodb_lock_wait_timeout), wait_timeout = ${idle}, unique_checks = 1, autocommit = 0`

	mysqlEndOpenTransaction = `, autocommit = 1, autocommit = 0`

	mysqlHoldInSession = `SELECT IF(${read_only}, 2, @weir_locked) AS held, @@innodb_rollback_on_timeout
FROM weir_shard_fence WHERE ${own} LOCK IN SHARE MODE`

	mysqlHoldAgain = `SELECT IF(${read_only}, 2, RELEASE_LOCK(?) AND GET_LOCK(?, 0)) AS held FROM weir_shard_fence
WHERE table_name = CONVERT(UNHEX(?) USING utf8mb4) COLLATE utf8mb4_bin AND start_key = '' AND cluster = UNHEX(?) AND epoch = ?
  AND claim = 0 AND released = 0 LOCK IN SHARE MODE`

	mysqlCommit = `COMMIT AND NO CHAIN NO RELEASE`

	mysqlLosesXA    = `SELECT 0 /*M! + @@log_bin */`
	mysqlStartXA    = `XA START ${xid}`
	mysqlEndXA      = `XA END ${xid}`
	mysqlCommitXA   = `XA COMMIT ${xid} ONE PHASE`
	mysqlRollbackXA = `XA ROLLBACK ${xid}`

	mysqlLeaveSession = `SET @weir_locked = RELEASE_LOCK(${lock}), autocommit = 1, autocommit = @weir_autocommit, wait_timeout = @weir_timeout,
  unique_checks = @weir_unique`
)

// The statements for SQLite.
const (
	sqliteUpdate = `UPDATE weir_shard_fence SET ${assignment} WHERE table_name IN (${rows}) AND ${condition}`

	sqliteHold = `UPDATE weir_shard_fence SET claim = 0 WHERE ${own}`
)

// The statements that identify one of Weir's tables; see restore.go.
const (
	postgresIdentify = `SELECT concat_ws('/', system_identifier, current_database(), current_setting('search_path')),
  coalesce(pg_relation_filenode(to_regclass('${table}'))::bigint, 0), coalesce(to_regclass('${table}')::oid::bigint, 0)
FROM pg_control_system()`

	mysqlIdentify = `SELECT CONCAT_WS('/', @@server_id, @@hostname, @@port, DATABASE()),
  CAST(COALESCE(MAX(COALESCE(UNIX_TIMESTAMP(create_time), 1)), 0) AS UNSIGNED), 0
FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = '${table}'`

	sqliteIdentify = `SELECT '', EXISTS (SELECT 1 FROM pragma_table_info('${table}')), 0`
)
