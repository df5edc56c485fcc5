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
	text := fmt.Sprintf("scheduling delay of the harness: up to %v; %d of %d samples exceeded %v",
		l.worst.Round(time.Millisecond), l.late, l.looks, tooLate)
	if l.late*100 > l.looks {
		text += ": this machine is too busy, which may cause timeouts"
	}
	return text
}
