package sqlfence

// These statements are the cursor's format, and a test compares them with docs/reference/sql-cursor.md.
const (
	cursorTable = `CREATE TABLE IF NOT EXISTS weir_shard_cursor (
  group_name    ${text} NOT NULL,
  cursor_name   ${text} NOT NULL,
  shard_count   INTEGER NOT NULL,
  shard         ${text} NOT NULL,
  last_sequence BIGINT NOT NULL,
  last_id       BIGINT NOT NULL,
  PRIMARY KEY (group_name, cursor_name, shard_count, shard)
)`
	cursorMySQLText    = `VARBINARY(255)`
	cursorMySQLOptions = ` ENGINE = InnoDB ROW_FORMAT = DYNAMIC`

	cursorBesideFence = `SELECT set_config('search_path', relnamespace::regnamespace::text, true) FROM pg_class
WHERE oid = 'weir_shard_fence'::regclass;
${create}`

	cursorInsert = `INSERT INTO weir_shard_cursor (group_name, cursor_name, shard_count, shard, last_sequence, last_id)
VALUES (${group}, ${cursor}, ${count}, ${shards}, 0, 0)`

	cursorNextCount = `SELECT shard_count FROM weir_shard_cursor
WHERE group_name = ${group} AND cursor_name = ${cursor} AND shard_count > ${count} ORDER BY shard_count LIMIT 1`

	cursorAnyRow = `SELECT shard FROM weir_shard_cursor WHERE group_name = ${group} AND cursor_name = ${cursor} LIMIT 1`

	cursorOrigins = `SELECT shard FROM weir_shard_cursor
WHERE group_name = ${group} AND cursor_name = ${cursor} AND shard_count = -1 ORDER BY shard`

	cursorRead = `SELECT shard, last_sequence, last_id FROM weir_shard_cursor
WHERE group_name = ${group} AND cursor_name = ${cursor} AND shard_count = ${count} AND shard IN (${shards})`

	cursorReadSame = `SELECT shard, last_sequence, last_id FROM weir_shard_cursor
WHERE group_name = ${group} AND cursor_name = ${cursor} AND (${same_rows})`

	cursorSameRow = `shard_count = ${count} AND shard = ${shards} AND last_sequence = ${sequence} AND last_id = ${id}`

	cursorAdvance = `UPDATE weir_shard_cursor SET last_sequence = ${new_sequence}, last_id = ${new_id}
WHERE group_name = ${group} AND cursor_name = ${cursor} AND shard_count = ${count} AND shard IN (${shards})`

	cursorUnchanged = ` AND last_sequence = ${sequence} AND last_id = ${id}`
)
