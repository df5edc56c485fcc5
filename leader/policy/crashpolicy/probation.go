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
	// firstRegisteredMS is when the first one registered.
	firstRegisteredMS uint64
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
		*w = Workers{FirstMS: minus(l.EndedMS, l.undetectedMS()), firstRegisteredMS: l.RegisteredMS}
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
	w, nowMS := &a.Workers, a.view.Meta().TimeMS
	switch {
	case w.Count == 0 || nowMS-w.LastMS > memoryMS:
		return 0
	case w.Count == 1:
		return w.afterOneCrashMS(nowMS, oldestMS)
	default:
		return min(outliveMS(w.LifeMS), maxProbationMS, oldestMS*2/3)
	}
}

// afterOneCrashMS is a short probation for the replacement of a worker that has joined a settled group and crashed soon. One crash is weak
// evidence, but a new worker gets its share within seconds, so a second crash would cost as much again.
func (w *Workers) afterOneCrashMS(nowMS, oldestMS uint64) uint64 {
	lifeMS := minus(w.FirstMS, w.firstRegisteredMS)
	hasJoinedLater := oldestMS >= nowMS-w.firstRegisteredMS+soonMS
	if !hasJoinedLater || lifeMS >= soonMS || nowMS-w.LastMS >= 2*soonMS {
		return 0
	}
	return lifeMS + promptMS
}
