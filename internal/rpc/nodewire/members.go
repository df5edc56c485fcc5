package nodewire

import (
	"hash/fnv"
	"slices"
)

// MembersHash returns Ack.members_hash for the addresses that ListMembers would return, in any order. Empty ones do not count.
func MembersHash(addresses []string) uint64 {
	h := fnv.New64a()
	for _, address := range slices.Sorted(slices.Values(addresses)) {
		if address != "" {
			_, _ = h.Write([]byte(address + " "))
		}
	}
	return h.Sum64()
}
