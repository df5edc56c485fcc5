package show

import (
	"cmp"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/advice"
)

// Clock formats a time of today as the time of day, and any other with its date. It returns "" for zero.
func Clock(unixMS int64, now time.Time) string {
	at := time.UnixMilli(unixMS).In(now.Location())
	switch {
	case unixMS == 0:
		return ""
	case at.Format(time.DateOnly) == now.Format(time.DateOnly):
		return at.Format(time.TimeOnly)
	default:
		return at.Format(time.DateTime)
	}
}

// Ownership is the time for which one worker had a shard.
type Ownership struct {
	Worker string `json:"worker"`
	Token  string `json:"token"`
	// From and Until are in RFC 3339 format. From is empty if it is unknown, and Until for the current owner.
	From  string `json:"from"`
	Until string `json:"until"`
	// Reason and Detail say why the ownership has ended.
	Reason string `json:"reason"`
	Detail string `json:"detail"`

	fromMS, untilMS int64
}

// Ownerships lists a shard's retained owners, oldest first, and then its current one.
func Ownerships(records []*weirv1.PlacementRecord, shard *weirv1.Shard) []Ownership {
	owners := []Ownership{}
	add := func(o Ownership) {
		o.From, o.Until = EventTime(o.fromMS), EventTime(o.untilMS)
		owners = append(owners, o)
	}
	current := shard.GetToken()
	for _, r := range records {
		o := Ownership{Worker: r.GetNode(), Token: FencingToken(r.GetEpoch()), Reason: r.GetReason(), Detail: r.GetDetail(), untilMS: r.GetWallMs()}
		if r.GetRanMs() > 0 && o.untilMS != 0 {
			o.fromMS = o.untilMS - int64(r.GetRanMs())
		}
		if r.GetEpoch() == current { // it has ended between the two reads
			current = 0
		}
		add(o)
	}
	if current != 0 {
		add(Ownership{Worker: shard.GetNode(), Token: FencingToken(current), fromMS: shard.GetSinceUnixMs()})
	}
	return owners
}

// OwnersGrid lists ownerships with their clock times.
func OwnersGrid(owners []Ownership, now time.Time) *Grid {
	g := NewGrid("FROM", "UNTIL", "WORKER", "TOKEN", "ENDED BECAUSE")
	for i, o := range owners {
		from := Clock(o.fromMS, now)
		if o.fromMS == 0 && i > 0 && owners[i-1].untilMS != 0 {
			from = "after " + Clock(owners[i-1].untilMS, now)
		}
		until, why := Clock(o.untilMS, now), cmp.Or(OneLine(advice.Parse(o.Detail).Problem()), o.Reason)
		if o.Reason == "" && o.untilMS == 0 {
			until = "now"
		}
		g.Add(from, until, o.Worker, o.Token, why)
	}
	return g
}
