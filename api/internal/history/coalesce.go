package history

import (
	"hash/crc32"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
)

// laneID names a class of events with its own rate limit, so that a storm of one class does not hide the others.
type laneID int

const (
	requestLane laneID = iota
	operatorLane
	leaderLane
	nodeLane
	failureLane
	schemaLane
	barrierLane
	concernLane
	laneCount
)

type routedEvent struct {
	*event
	lane laneID
}

const (
	// A lane may store burstBytes at once, and bytesPerRound in the long run. All lanes together then need more than two days to
	// replace the events that an eviction keeps.
	burstBytes    = 256 << 10
	bytesPerRound = 34
	// maxSimilar events with the same similarity can wait separately, and maxWaiting in all. Further ones are only counted.
	maxSimilar = 20
	maxWaiting = 200
	// A retried failure recurs for as long as its cause lasts, so similar ones are only counted for repeatRounds.
	repeatRounds = 12
)

// similarity is what the events have in common that one event may stand for.
type similarity struct {
	kind, reason, by, changefeed, group string
	severity                            weirv1.Severity
}

func similarityOf(e *event) similarity {
	return similarity{e.GetKind(), e.GetReason(), e.GetBy(), e.GetChangefeed(), e.GetGroup(), e.GetSeverity()}
}

// lane is a queue of events behind a token bucket. The longer events wait, the more of them it merges.
type lane struct {
	round     int
	spent     int // bytes of the burst
	waiting   []*event
	similar   map[similarity][]*event // the waiting events
	heldUntil map[similarity]int      // the round that stores the merged repeats
}

func (l *lane) nextRound() {
	l.round++
	l.spent = max(0, l.spent-bytesPerRound)
	maps.DeleteFunc(l.heldUntil, func(_ similarity, round int) bool { return round < l.round })
}

func (l *lane) add(e *event) {
	if l.similar == nil {
		l.similar, l.heldUntil = map[similarity][]*event{}, map[similarity]int{}
	}
	like, full := similarityOf(e), len(l.waiting) >= maxWaiting
	if full && len(l.similar[like]) == 0 {
		e = &event{
			UnixMs: e.GetUnixMs(), Kind: e.GetKind(), Severity: e.GetSeverity(), Count: e.GetCount(),
			Summary: "There were too many events of this kind to record them all.",
		}
		like = similarityOf(e)
	}
	limit := maxSimilar
	if full || l.spent >= burstBytes || l.heldUntil[like] != 0 {
		limit = 1
	}
	if others := l.similar[like]; len(others) >= limit {
		last := others[len(others)-1]
		last.Count = max(last.GetCount(), 1) + max(e.GetCount(), 1)
		return
	}
	l.waiting = append(l.waiting, e)
	l.similar[like] = append(l.similar[like], e)
}

// take returns the waiting events that may be stored now, as records with the given index.
func (l *lane) take(index uint64, holdRepeats bool) (records []*record) {
	var taken []similarity
	clear(l.similar)
	l.waiting = slices.DeleteFunc(l.waiting, func(e *event) bool {
		like := similarityOf(e)
		if l.spent >= burstBytes || l.round < l.heldUntil[like] {
			l.similar[like] = append(l.similar[like], e)
			return false
		}
		r := eventRecord(e, index)
		l.spent += r.cost()
		records, taken = append(records, r), append(taken, like)
		return true
	})
	if holdRepeats {
		for _, like := range taken {
			l.heldUntil[like] = l.round + repeatRounds
		}
	}
	return records
}

// eventRecord encodes an event. The key depends only on the event, so one that two leaders have derived is stored once. Within
// a millisecond, keys are in log order.
func eventRecord(original *event, index uint64) *record {
	e := proto.CloneOf(original)
	cleanEvent(e)
	e.UnixMs = 0
	if e.GetCount() == 1 {
		e.Count = 0
	}
	payload, _ := proto.Marshal(e) // fails only for invalid UTF-8
	id := e.GetIndex()<<32 | uint64(crc32.ChecksumIEEE([]byte(e.GetReason()+e.GetBy()+e.GetSummary())))
	return &record{stream: eventStream, key: key{original.GetUnixMs(), id}, index: index, payload: payload}
}
