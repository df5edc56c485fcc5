package fsm

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// In a group with a count, a shard owns the keys whose hash leaves its number as the remainder. Shard i of n divides exactly into shards i
// and i+n of 2n, so a split needs no other hash: each shard just has its own count. Shards do not overlap, and the hash i belongs to
// shard i, so the numbers remain unique within a group whatever the counts.

// ShardKeys is the set of keys whose hash, modulo Count, is Number.
type ShardKeys struct{ Number, Count uint32 }

// String returns NUMBER/COUNT.
func (k ShardKeys) String() string { return k.Name() + "/" + decimal(k.Count) }

// Name returns the name of the shard that has the keys.
func (k ShardKeys) Name() string { return decimal(k.Number) }

// Overlaps reports whether a key can belong to both sets. By the Chinese remainder theorem, that is so if the numbers agree modulo the
// greatest common divisor of the counts.
func (k ShardKeys) Overlaps(other ShardKeys) bool {
	return k.firstIn(other.Count) == other.firstIn(k.Count)
}

// firstIn returns the lowest number of another count that shares keys with k. The others follow at intervals of stride.
func (k ShardKeys) firstIn(count uint32) uint32 { return k.Number % k.stride(count) }

func (k ShardKeys) stride(count uint32) uint32 { return max(gcd(k.Count, count), 1) }

// Sibling returns the shard with which k can be merged into half of its count. It returns false if that count is odd.
func (k ShardKeys) Sibling() (ShardKeys, bool) {
	if k.Count == 0 || k.Count%2 != 0 {
		return ShardKeys{}, false
	}
	return ShardKeys{(k.Number + k.Count/2) % k.Count, k.Count}, true
}

// KeysOf returns the keys of one of the group's shards. They are zero for a named shard.
func (f *Changefeed) KeysOf(shard *Table) ShardKeys {
	if f.Group.Kind != GroupCounted {
		return ShardKeys{}
	}
	return ShardKeys{parseCount(shard.Name), cmp.Or(shard.Descent.Count, f.Group.Count)}
}

// Descent describes a shard that a split or a merge has created. It is zero for any other, and below [Level5].
type Descent struct {
	Count        uint32
	Predecessors Predecessors
}

// Predecessors lists the shards that had a shard's keys before it, as words of the form NUMBER/COUNT. A word */COUNT stands for every
// shard of that count that overlaps. It replaces more than maxListedPredecessors words, because each of 10,000 shards can succeed 9,999.
type Predecessors string

const maxListedPredecessors = 64

// Of returns the predecessors of the shard with the given keys.
func (p Predecessors) Of(heir ShardKeys) (all []ShardKeys) {
	for word := range strings.FieldsSeq(string(p)) {
		number, text, _ := strings.Cut(word, "/")
		count := min(parseCount(text), MaxShardsPerCommand)
		if number != "*" {
			all = append(all, ShardKeys{parseCount(number), count})
			continue
		}
		for n := heir.firstIn(count); n < count; n += heir.stride(count) {
			all = append(all, ShardKeys{n, count})
		}
	}
	return all
}

// succession finds the predecessors of new shards in a time that does not grow with the number of old ones.
type succession struct {
	count  uint32
	counts []uint32 // of the old shards
	// words has the old shards of each count by the lowest new number that they overlap.
	words map[ShardKeys][]string
}

func newSuccession(old []ShardKeys, count uint32) succession {
	u := succession{count: count, words: make(map[ShardKeys][]string)}
	for _, k := range old {
		class := ShardKeys{k.firstIn(count), k.Count}
		u.words[class] = append(u.words[class], k.String())
		u.counts = append(u.counts, k.Count)
	}
	slices.Sort(u.counts)
	u.counts = slices.Compact(u.counts)
	return u
}

func (u succession) descentOf(number uint32) Descent {
	var all []string
	for _, old := range u.counts {
		words := u.words[ShardKeys{ShardKeys{number, u.count}.firstIn(old), old}]
		if len(words) > maxListedPredecessors {
			words = []string{"*/" + decimal(old)}
		}
		all = append(all, words...)
	}
	return Descent{u.count, Predecessors(strings.Join(all, " "))}
}

// successors returns the ascending numbers of the shards of a count that have exactly the keys of some disjoint shards. It returns nil
// if there are no such shards.
func successors(old []ShardKeys, count uint32) []uint32 {
	var numbers []uint32
	classes, found := make(map[ShardKeys]bool), make(map[uint32]bool)
	for _, k := range old {
		class := ShardKeys{k.firstIn(count), k.stride(count)}
		for n := class.Number; n < count && !classes[class]; n += class.Count {
			if !found[n] {
				found[n] = true
				numbers = append(numbers, n)
			}
		}
		classes[class] = true
	}
	// The new shards cover the old ones, so they have the same keys if they have the same share of all keys.
	if !haveShare(old, uint64(len(numbers)), uint64(count)) {
		return nil
	}
	slices.Sort(numbers)
	return numbers
}

// haveShare reports whether disjoint shards together have exactly part/whole of all keys.
func haveShare(shards []ShardKeys, part, whole uint64) bool {
	const maxDenominator = 1 << 48 // one more factor of at most 10,000 cannot overflow
	denominator, sum := whole, uint64(0)
	for _, k := range shards {
		factor := uint64(k.Count) / gcd(denominator, uint64(k.Count))
		denominator *= factor
		if denominator > maxDenominator {
			return false
		}
		sum = sum*factor + denominator/uint64(k.Count)
	}
	return sum == part*(denominator/whole)
}

func gcd[T uint32 | uint64](a, b T) T {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

func decimal(n uint32) string { return strconv.FormatUint(uint64(n), 10) }

func parseCount(text string) uint32 {
	n, _ := strconv.ParseUint(text, 10, 32) // the state machine has written the text
	return uint32(n)
}
