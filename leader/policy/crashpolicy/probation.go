package crashpolicy

import "github.com/weir-project/weir/fsm"

// A bad release crashes some time after each start, and its supervisor starts it again, often under a new name. Neither names nor hosts
// tell its processes from the healthy ones. Their age does: none of them grows old.

// Workers describes a group's latest series of workers that have crashed young.
type Workers struct {
	Count int
	// LifeMS is the longest life among them. It leaves out the first, which may have been a healthy worker that the bad release then replaced.
	LifeMS uint64
	// FirstMS is when the first one crashed, and LastMS when the latest was found to be lost.
	FirstMS, LastMS uint64
	// Last is the latest one's name, and Cause how it has ended, if it has said so.
	Last  fsm.NodeName
	Cause string

	// crashedMS has the time of each crash, like FirstMS.
	crashedMS []uint64
}

// OutlivedAt returns the age at which a worker has clearly outlived them.
func (w Workers) OutlivedAt() uint64 { return outliveMS(w.LifeMS) }

// After returns the part of the series that follows a time.
func (w Workers) After(ms uint64) Workers {
	for len(w.crashedMS) > 0 && w.crashedMS[0] < ms {
		w.Count, w.crashedMS = w.Count-1, w.crashedMS[1:]
		if len(w.crashedMS) > 0 {
			w.FirstMS = w.crashedMS[0]
		}
	}
	return w
}

func (w *Workers) add(l *loss) {
	switch {
	case !l.crashedYoung():
		return
	case w.Count == 0 || l.EndedMS-w.LastMS > memoryMS:
		*w = Workers{FirstMS: minus(l.EndedMS, l.undetectedMS())}
	case l.RegisteredMS < w.FirstMS: // it may have been lost together with the first
		return
	default:
		w.LifeMS = max(w.LifeMS, l.lifeMS())
	}
	w.Count++
	w.crashedMS = append(w.crashedMS, minus(l.EndedMS, l.undetectedMS()))
	w.LastMS, w.Last, w.Cause = l.EndedMS, l.Node, l.Cause
}

// outliveMS returns the age at which a worker has clearly outlived another.
func outliveMS(lifeMS uint64) uint64 { return lifeMS + lifeMS/2 + promptMS }

// ProbationMS returns the age below which a worker gets shards only if no other can take them, or zero. That is pointless unless the
// oldest worker is one and a half times as old.
func (a *Assessment) ProbationMS(oldestMS uint64) uint64 {
	if a.Workers.Count < 2 || a.view.Meta().TimeMS-a.Workers.LastMS > memoryMS {
		return 0
	}
	return min(outliveMS(a.Workers.LifeMS), maxProbationMS, oldestMS*2/3)
}
