package availability

import (
	"fmt"
	"time"
)

// A crash without evidence looks the same whatever its cause, so a worker that is lost for an unrelated reason can mislead any policy.
// Run.Coincidence then allows the longer waits of this file, and in leaseWaits that for the leases of two workers in turn.

// runsPerCoincidence is the number of random runs among which one may need the longer bounds.
const runsPerCoincidence = 100

// CheckCoincidences returns an error if too many of a sample of random runs have needed the longer bounds. Even a small sample can have one.
func CheckCoincidences(coincidences, runs int) error {
	if allowed := max(1, runs/runsPerCoincidence); coincidences > allowed {
		return fmt.Errorf("%d of %d worlds needed the longer bounds for coinciding faults, and only %d may", coincidences, runs, allowed)
	}
	return nil
}

// relearning returns the times in which Weir may have to learn of a defect again, because of an unrelated loss. It has twice as
// long, because it must first undo what it has wrongly concluded.
func (f *facts) relearning(defect Defect) (times []Interval) {
	for _, l := range f.losses {
		if expired := f.expiry(l.at); f.Coincidence && !l.defect && defect.touches(Interval{l.at, expired}) {
			times = append(times, Interval{l.at, f.learnedAt(f.learnedAt(expired))})
		}
	}
	return times
}

// retriedBy returns by when Weir must have tried a poison shard that was repaired at the given time. If a worker is lost before the shard
// can have worked for Diagnosis, that looks like its next crash.
func (f *facts) retriedBy(repaired time.Duration) time.Duration {
	unable := union(f.leaderless, f.noSpare)
	due := unable.after(f.expiry(repaired), Recovery)
	for _, l := range f.losses {
		if f.Coincidence && l.at > repaired && l.at < due+Diagnosis {
			due = unable.after(f.expiry(l.at), Recovery)
		}
	}
	return due
}

// diagnosedBy returns by when a healthy shard must have been tried after the last of several losses. While Weir is misled, it may take
// that shard for the poison one.
func (f *facts) diagnosedBy(lost time.Duration) time.Duration {
	if f.misled.has(lost) {
		return union(f.leaderless, f.noSpare).after(f.expiry(lost), Recovery)
	}
	return f.expiry(lost) + Diagnosis
}
