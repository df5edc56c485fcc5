package changelog

import (
	"container/heap"
	"hash/fnv"
	"slices"
)

const (
	// sampleKeys is the capacity of a Sample.
	sampleKeys = 32 << 10
	// MaxSplit is the maximum number of spans in a split. It is far below sampleKeys so that the quantiles are accurate.
	MaxSplit = 1024
)

// Sample is a bottom-k sample: it keeps the keys with the lowest hashes. It is uniform over the distinct keys and
// independent of their order.
type Sample struct {
	capacity int
	keys     map[string]struct{}
	top      hashHeap // the same keys, highest hash first
}

type hashedKey struct {
	hash uint64
	key  string
}

// NewSample returns an empty sample.
func NewSample() *Sample { return newSample(sampleKeys) }

func newSample(limit int) *Sample { return &Sample{capacity: limit, keys: make(map[string]struct{})} }

// Len returns the number of distinct keys in the sample.
func (s *Sample) Len() int { return len(s.keys) }

// Add offers a key to the sample.
func (s *Sample) Add(key string) {
	if _, ok := s.keys[key]; ok {
		return
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(key)) // a hash never fails
	item := hashedKey{mix(h.Sum64()), key}
	if len(s.top) == s.capacity {
		if item.hash >= s.top[0].hash {
			return
		}
		delete(s.keys, s.top[0].key)
		heap.Pop(&s.top)
	}
	s.keys[key] = struct{}{}
	heap.Push(&s.top, item)
}

// mix spreads FNV's weak high bits, so that "lowest hashes" does not mean "similar keys".
func mix(h uint64) uint64 {
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

// Quantiles returns k-1 distinct, evenly spaced keys. The sample must have at least k keys.
func (s *Sample) Quantiles(k int) []string {
	keys := make([]string, 0, len(s.keys))
	for _, item := range s.top {
		keys = append(keys, item.key)
	}
	slices.Sort(keys)
	splitKeys := make([]string, 0, k-1)
	for i := 1; i < k; i++ {
		splitKeys = append(splitKeys, keys[i*len(keys)/k])
	}
	return splitKeys
}

type hashHeap []hashedKey

func (h hashHeap) Len() int           { return len(h) }
func (h hashHeap) Less(i, j int) bool { return h[i].hash > h[j].hash }
func (h hashHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

// Push adds x, a hashedKey.
func (h *hashHeap) Push(x any) {
	item, ok := x.(hashedKey)
	if ok {
		*h = append(*h, item)
	}
}

// Pop removes the last item.
func (h *hashHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
