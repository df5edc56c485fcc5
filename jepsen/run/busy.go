package run

import (
	"context"
	"fmt"
	"time"
)

// lateness measures the harness's scheduling delay. On an overloaded machine, servers lose contact without any injected
// fault.
type lateness struct {
	looks, late int
	worst       time.Duration
}

const (
	lookEvery = 20 * time.Millisecond
	tooLate   = 50 * time.Millisecond
)

func (l *lateness) run(ctx context.Context) {
	for ctx.Err() == nil {
		begun := time.Now()
		pause(ctx, lookEvery)
		l.add(time.Since(begun) - lookEvery)
	}
}

func (l *lateness) add(by time.Duration) {
	l.looks++
	l.worst = max(l.worst, by)
	if by > tooLate {
		l.late++
	}
}

// String formats the measurement for the summary.
func (l *lateness) String() string {
	text := fmt.Sprintf("the harness got its turn up to %v late, %d of %d times by more than %v", l.worst.Round(time.Millisecond), l.late, l.looks, tooLate)
	if l.late*100 > l.looks {
		text += ": this machine is too busy for the timing of the run, and what follows may be its doing"
	}
	return text
}
