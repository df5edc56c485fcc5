// Package sqlfence implements the format of docs/reference/sql-fence.md: the rows and statements with which a database rejects a shard's stale
// owners. It knows no clock, lease or pool. Package shardsql decides when to run its steps, and for how long.
//
// Each shard has two rows. Its transactions lock the owner row, and compare the token there. The key row records the highest token for
// one set of keys, so that it remains when the shard's name is reused for other keys.
//
// A claim first stores its token in both rows, and then reads the key rows that overlap its keys. It gives up if one has a higher
// token, and revokes the owners of the others. Of two concurrent claims, at least one therefore sees the other, and in either case the
// lower token loses. Every statement of a claim commits by itself, so a process that is paused in a claim holds no lock.
package sqlfence
