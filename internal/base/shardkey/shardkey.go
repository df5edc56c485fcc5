// Package shardkey maps keys to the shards of a group, for the servers and the router.
package shardkey

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"strconv"
)

// ShardOf returns the name of the shard that a key belongs to, in a group with the given count. In a group of named shards,
// whose count is zero, that is the key itself. Programs in other languages repeat this function, so it must never change.
func ShardOf(key string, count uint32) string {
	if count == 0 {
		return key
	}
	return nameOf(Hash(key), count)
}

// Hash returns the number whose remainder selects a key's shard.
func Hash(key string) uint64 {
	sum := sha256.Sum256([]byte(key))
	return binary.BigEndian.Uint64(sum[:8])
}

func nameOf(hash uint64, count uint32) string { return strconv.FormatUint(hash%uint64(count), 10) }

// Index finds the shard of a key among shards that can have different counts. The zero value is empty.
type Index[V any] struct {
	byCount map[uint32]map[string]V
}

// Put adds or replaces a shard.
func (x *Index[V]) Put(name string, count uint32, value V) {
	if x.byCount == nil {
		x.byCount = map[uint32]map[string]V{}
	}
	if x.byCount[count] == nil {
		x.byCount[count] = map[string]V{}
	}
	x.byCount[count][name] = value
}

// Delete removes the shards with that name, of any count, for which remove returns true.
func (x *Index[V]) Delete(name string, remove func(V) bool) {
	for count, shards := range x.byCount {
		if value, ok := shards[name]; ok && remove(value) {
			delete(shards, name)
		}
		if len(shards) == 0 {
			delete(x.byCount, count)
		}
	}
}

// Find yields the shards that have the key. There are several only if the caller has put overlapping ones.
func (x *Index[V]) Find(key string) iter.Seq[V] {
	return func(yield func(V) bool) {
		hash := Hash(key)
		for count, shards := range x.byCount {
			name := key
			if count > 0 {
				name = nameOf(hash, count)
			}
			if value, ok := shards[name]; ok && !yield(value) {
				return
			}
		}
	}
}

// Values returns all shards, in no particular order.
func (x *Index[V]) Values() (all []V) {
	for _, shards := range x.byCount {
		for _, value := range shards {
			all = append(all, value)
		}
	}
	return all
}

// MetaExpectedCount is the metadata of a GetGroup call with which a worker says that it exits, because it expects that other count.
const MetaExpectedCount = "weir-expected-count"

// AnyCount, as the first value of MetaExpectedCount, overrides the others: the worker does not exit, but accepts the group's count.
const AnyCount = "any"
