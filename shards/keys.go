package shards

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/shardkey"
)

// Keys is the set of keys whose hash, modulo Count, is Number. It is zero for a named shard, whose keys only the application knows.
//
// Routers use the hash of [ShardOf]. An application that needs no routing can use any other, or an integer id, as in the SQL condition
// "id % $Count = $Number": shards with different keys never select the same number.
type Keys struct{ Number, Count int }

// Contains reports whether the key is in the set, by the hash of [ShardOf].
func (k Keys) Contains(key string) bool {
	return k.Count > 0 && Hash(key)%uint64(k.Count) == uint64(k.Number)
}

// Overlaps reports whether a key can be in both sets.
func (k Keys) Overlaps(other Keys) bool { return k.internal().Overlaps(other.internal()) }

// Buckets divides all keys into total buckets, by their hash modulo total, and returns the numbers of those in the set. A bucket keeps
// its keys through every resize, so a token or an offset that is stored for each bucket stays valid, unlike one for each shard.
//
// Never change total. Buckets fails if Count does not divide it, because two shards would then share a bucket.
func (k Keys) Buckets(total int) ([]int, error) {
	if k.Count < 1 {
		return nil, errors.New("BUCKETS_MISMATCH: a named shard has no buckets; store its token under its name")
	}
	if total < 1 || total%k.Count != 0 {
		return nil, fmt.Errorf("BUCKETS_MISMATCH: %d buckets cannot be divided evenly among %d shards; "+
			"the count must divide the number of buckets, so undo a resize by requesting the earlier count", total, k.Count)
	}
	buckets := make([]int, 0, total/k.Count)
	for bucket := k.Number; bucket < total; bucket += k.Count {
		buckets = append(buckets, bucket)
	}
	return buckets, nil
}

// String returns NUMBER/COUNT.
func (k Keys) String() string { return k.internal().String() }

// Hash returns the hash of [ShardOf]. Store it with a row, instead of a shard's name, to select rows under any count.
func Hash(key string) uint64 { return shardkey.Hash(key) }

func (k Keys) internal() fsm.ShardKeys {
	return fsm.ShardKeys{Number: uint32(k.Number), Count: uint32(k.Count)}
}

func keysOf(name string, count int) Keys {
	if count == 0 {
		return Keys{}
	}
	number, _ := strconv.Atoi(name) // the cluster names such shards by their numbers
	return Keys{Number: number, Count: count}
}

func predecessorsOf(heir Keys, listed fsm.Predecessors) (all []Keys) {
	for _, k := range listed.Of(heir.internal()) {
		all = append(all, Keys{Number: int(k.Number), Count: int(k.Count)})
	}
	return all
}
