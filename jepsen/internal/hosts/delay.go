package hosts

import (
	"container/heap"
	"hash/fnv"
	"slices"
	"time"
)

// delayedPacket is a packet queued for later delivery.
type delayedPacket struct {
	at    time.Time
	order uint64
	to    *host
	raw   []byte
	held  *rule
}

// held is the effectively infinite delay of a packet under a Hold rule.
const held = 24 * time.Hour

// free makes the packets held by the given rules due now.
func (l *delayQueue) free(rules []*rule) {
	now := time.Now()
	for i := range *l {
		if p := &(*l)[i]; p.held != nil && slices.Contains(rules, p.held) {
			p.at = now
		}
	}
	heap.Init(l)
}

// delayQueue is a min-heap ordered by delivery time.
type delayQueue []delayedPacket

func (l delayQueue) Len() int { return len(l) }
func (l delayQueue) Less(i, j int) bool {
	if l[i].at.Equal(l[j].at) {
		return l[i].order < l[j].order
	}
	return l[i].at.Before(l[j].at)
}
func (l delayQueue) Swap(i, j int) { l[i], l[j] = l[j], l[i] }
func (l *delayQueue) Push(x any)   { *l = append(*l, x.(delayedPacket)) } //nolint:forcetypeassert // only this package pushes
func (l *delayQueue) Pop() any {
	last := (*l)[len(*l)-1]
	*l = (*l)[:len(*l)-1]
	return last
}

// deliverLate delivers delayed packets as they fall due.
func (n *Net) deliverLate() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		due, next, closed := n.due(time.Now())
		if closed {
			return
		}
		for _, p := range due {
			n.write(p.to, p.raw)
		}
		timer.Reset(next)
		select {
		case <-timer.C:
		case <-n.wake:
		}
	}
}

// due pops the packets that are due and returns the time until the next one.
func (n *Net) due(now time.Time) (list []delayedPacket, next time.Duration, closed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for len(n.late) > 0 && !n.late[0].at.After(now) {
		list = append(list, heap.Pop(&n.late).(delayedPacket)) //nolint:forcetypeassert // only this package pushes
	}
	next = time.Hour
	if len(n.late) > 0 {
		next = n.late[0].at.Sub(now)
	}
	return list, next, n.closed
}

// wakeDelivery makes deliverLate recheck the queue.
func (n *Net) wakeDelivery() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

func hash(text string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(text)) // writing to a hash never fails
	return h.Sum64()
}
