// Package shardsql runs transactions that only the current owner of a shard can commit, on PostgreSQL, MySQL, MariaDB and SQLite. It
// links no driver, and recognizes the database by querying it.
//
// [Do] runs one transaction, and [Poll] runs one after the other for as long as the worker owns the shard. [Deliver] empties an outbox,
// and sends between two of them. [Every] runs one for each period of a schedule, and [Together] runs several such loops in one handler.
// [Pgx] and [Adapt] do the same for the transactions of native pgx and of libraries such as GORM and sqlx.
//
// Open PostgreSQL with package shardpgx, and MySQL or MariaDB with package shardmysql. Any other connection to those is refused,
// because a statement on it could escape the fence.
//
// Before its first transaction, an owner claims the shard: it stores its fencing token in the table weir_shard_fence, and terminates
// the open transactions of earlier owners. Each transaction then locks the shard's row and compares the token. Once an owner's first
// transaction has begun, no earlier owner of any of its keys can commit, whatever its clock says. Read a shard's progress inside a
// transaction for that reason: an earlier read could miss the predecessor's last commit.
//
// docs/shards/sql.md covers pools, privileges and limits, and docs/reference/sql-fence.md the table and its statements.
package shardsql
