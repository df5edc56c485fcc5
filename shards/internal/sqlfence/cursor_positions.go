package sqlfence

import (
	"cmp"
	"maps"
	"math/big"
	"slices"
)

// maxPeriod limits the memory and the time that Positions.Lowest needs after a history of coprime counts.
const maxPeriod = 1 << 16

// Position is a place in the order of events.
type Position struct{ Sequence, ID int64 }

// Compare orders by Sequence, and then by ID.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Sequence, other.Sequence), cmp.Compare(p.ID, other.ID))
}

// Leading returns the value of the column of [Events].
func (p Position) Leading() int64 { return cmp.Or(p.Sequence, p.ID) }

// Positions holds the cursor rows of other counts that overlap a shard, by count and then by number. Each says that the events of its
// keys are handled up to its position. That stays true whoever owns the keys later, so a key's position is the highest of its rows.
type Positions map[uint64]map[uint64]Position

// Covers reports whether an event has been handled.
func (p Positions) Covers(hash uint64, at Position) bool {
	for count, rows := range p {
		if rows[hash%count].Compare(at) >= 0 {
			return true
		}
	}
	return false
}

// Lowest returns a position that every key of the shard has reached. It adds rows, highest first, until they contain all the keys.
// Leaving out a row can only lower the result, and the shard then reads events that Covers filters out.
func (p Positions) Lowest(shard Keys) Position {
	// covered[i] stands for the hashes number + i*count, and repeats with its length as the period.
	covered, missing := []bool{false}, 1
	for _, row := range p.highestFirst() {
		first, step := row.within(shard)
		period := uint64(len(covered))
		factor := step / gcd(period, step)
		if period*factor > maxPeriod {
			continue
		}
		if factor > 1 {
			covered = slices.Repeat(covered, int(factor))
			missing *= int(factor)
		}
		for i := first; i < uint64(len(covered)); i += step {
			if !covered[i] {
				covered[i] = true
				missing--
			}
		}
		if missing == 0 {
			return row.at
		}
	}
	return Position{}
}

func (p Positions) highestFirst() (all []inheritedRow) {
	for _, count := range slices.Sorted(maps.Keys(p)) {
		for number, at := range p[count] {
			all = append(all, inheritedRow{number: number, count: count, at: at})
		}
	}
	slices.SortStableFunc(all, func(a, b inheritedRow) int { return b.at.Compare(a.at) })
	return all
}

type inheritedRow struct {
	number, count uint64
	at            Position
}

// within finds the i for which the row contains the shard's hash number + i*count. They are first, first+step and so on.
func (r inheritedRow) within(shard Keys) (first, step uint64) {
	divisor := gcd(shard.Modulus, r.count)
	step = r.count / divisor
	distance := (r.number + r.count - shard.remainder()%r.count) / divisor
	inverse := new(big.Int).ModInverse(new(big.Int).SetUint64(shard.Modulus/divisor), new(big.Int).SetUint64(step))
	return distance * inverse.Uint64() % step, step
}
