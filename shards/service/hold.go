package service

import (
	"container/list"
	"errors"
	"sync"
)

var errHoldFull = errors.New("too many requests are waiting for this shard's owner already")

// hold limits the requests that wait for an owner. One shard may use all the room, but when the hold is full, the shard that uses the
// most loses its newest request. A broken shard thus cannot keep out the requests of one that is just moving.
type hold struct {
	limit usage

	mu     sync.Mutex
	used   usage
	queues map[string]*queue // by shard
}

type usage struct{ requests, bytes int64 }

func (u *usage) add(requests, bytes int64) {
	u.requests += requests
	u.bytes += bytes
}

type queue struct {
	usage

	places list.List
}

// place is one request's share of the hold.
type place struct {
	shard   string
	bytes   int64
	expel   func(cause error)
	element *list.Element // nil once it has left
}

// enter calls expel if the request has to give up its place, which can be at once. The caller must call leave in either case.
func (h *hold) enter(shard string, bytes int64, expel func(error)) *place {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.queues[shard] == nil {
		h.queues[shard] = &queue{}
	}
	p, q := &place{shard: shard, bytes: bytes, expel: expel}, h.queues[shard]
	p.element = q.places.PushBack(p)
	q.add(1, bytes)
	h.used.add(1, bytes)
	for h.used.requests > h.limit.requests || h.used.bytes > h.limit.bytes {
		newest, _ := h.largest(q).places.Back().Value.(*place)
		h.remove(newest)
		newest.expel(errHoldFull)
	}
	return p
}

// largest returns the queue that uses the most of what is scarce. A tie goes against the newcomer's.
func (h *hold) largest(newcomers *queue) *queue {
	largest, byBytes := newcomers, h.used.bytes > h.limit.bytes
	for _, q := range h.queues {
		if byBytes && q.bytes > largest.bytes || !byBytes && q.requests > largest.requests {
			largest = q
		}
	}
	return largest
}

func (h *hold) leave(p *place) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.remove(p)
}

func (h *hold) remove(p *place) {
	if p.element == nil {
		return
	}
	q := h.queues[p.shard]
	q.places.Remove(p.element)
	p.element = nil
	q.add(-1, -p.bytes)
	h.used.add(-1, -p.bytes)
	if q.requests == 0 {
		delete(h.queues, p.shard)
	}
}
