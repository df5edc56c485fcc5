package noderuntime

import (
	"hash/fnv"
	"strconv"
	"time"
)

// Backoff returns the delay before retry n, counted from 1. It is capped exponential backoff with jitter in the upper half,
// which keeps callers that failed together from retrying together. The jitter is a hash of key and n, so runs are
// reproducible.
func Backoff(key string, n int, minDelay, maxDelay time.Duration) time.Duration {
	d := maxDelay
	if shift := max(n-1, 0); shift < 20 {
		d = min(minDelay<<shift, maxDelay)
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(key + "/" + strconv.Itoa(n)))
	half := d / 2
	return d - half + time.Duration(h.Sum64()%uint64(half+1))
}
