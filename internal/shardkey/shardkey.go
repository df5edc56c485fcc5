// Package shardkey maps keys to the shards of a group, for the servers and the router.
package shardkey

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
)

// ShardOf returns the name of the shard that a key belongs to, in a group with the given count. In a group of named shards,
// whose count is zero, that is the key itself. Programs in other languages repeat this function, so it must never change.
func ShardOf(key string, count uint32) string {
	if count == 0 {
		return key
	}
	sum := sha256.Sum256([]byte(key))
	return strconv.FormatUint(binary.BigEndian.Uint64(sum[:8])%uint64(count), 10)
}
