package sqlfence

import "strconv"

// Keys is the set of keys that a shard owns: those whose hash, modulo Modulus, is the number in Shard. With a modulus of 0, the shard is
// named, and only the application knows its keys.
type Keys struct {
	Shard   string
	Modulus uint64
}

// layout encodes how a group's keys were divided when a row was claimed. It is stored in the column run, which the table has only because
// it shares its definition with a sink's fence. It is 0 only in stored rows whose modulus is unknown.
func layout(modulus uint64) uint64 { return modulus + 1 }

// overlaps reports whether a key can belong to both sets. By the Chinese remainder theorem, that is so if the remainders agree modulo
// the greatest common divisor.
func (k Keys) overlaps(other Keys) bool {
	if k.Modulus == other.Modulus {
		return k.Shard == other.Shard
	}
	if k.Modulus == 0 || other.Modulus == 0 {
		return true
	}
	divisor := gcd(k.Modulus, other.Modulus)
	return k.remainder()%divisor == other.remainder()%divisor
}

// overlappingShards lists the shards of another modulus that overlap k. It returns nil if there may be more than limit.
func (k Keys) overlappingShards(modulus, limit uint64) (shards []string) {
	if k.Modulus == 0 || modulus == 0 {
		return nil
	}
	divisor := gcd(k.Modulus, modulus)
	if modulus/divisor > limit {
		return nil
	}
	for n := k.remainder() % divisor; n < modulus; n += divisor {
		shards = append(shards, decimal(n))
	}
	return shards
}

func (k Keys) remainder() uint64 {
	n, _ := strconv.ParseUint(k.Shard, 10, 64) // the cluster names such shards by their numbers
	return n
}

func gcd(a, b uint64) uint64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

func decimal(n uint64) string { return strconv.FormatUint(n, 10) }
