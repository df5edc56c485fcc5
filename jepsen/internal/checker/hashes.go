package checker

import (
	"cmp"
	"slices"
)

// Hash is a server's state hash right after the log entry at Index. A and B are the halves of the 128-bit hash. Life numbers
// the server's incarnations, from 1.
type Hash struct {
	Server string `json:"server"`
	Life   int    `json:"life"`
	Index  uint64 `json:"index"`
	A      uint64 `json:"a"`
	B      uint64 `json:"b"`
	At     int64  `json:"at"`
}

// AcrossRestarts is the figure of [Hashes] that counts the indexes compared across a server restart.
const AcrossRestarts = "indexes compared across a restart"

// Hashes checks that the state hash at an index is the same on all servers and across restarts.
func Hashes(samples []Hash) *Report {
	r := &Report{Check: "state hashes match"}
	sorted := slices.Clone(samples)
	slices.SortStableFunc(sorted, func(a, b Hash) int { return cmp.Compare(a.Index, b.Index) })
	var common, across int64
	for i := 0; i < len(sorted); {
		end := i
		servers, incarnations := map[string]bool{}, map[string]int{}
		restarted := false
		for end < len(sorted) && sorted[end].Index == sorted[i].Index {
			h := sorted[end]
			if incarnation, seen := incarnations[h.Server]; seen && incarnation != h.Life {
				restarted = true
			}
			servers[h.Server], incarnations[h.Server] = true, h.Life
			if h.A != sorted[i].A || h.B != sorted[i].B {
				r.violate("at entry %d, %s (incarnation %d) has state hash %016x%016x and %s (incarnation %d) has %016x%016x",
					h.Index, sorted[i].Server, sorted[i].Life, sorted[i].A, sorted[i].B, h.Server, h.Life, h.A, h.B)
			}
			end++
		}
		r.Looked += end - i - 1
		if len(servers) > 2 {
			common++
		}
		if restarted {
			across++
		}
		i = end
	}
	r.figure("indexes compared on three servers", common)
	r.figure(AcrossRestarts, across)
	return r
}
