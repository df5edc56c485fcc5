package run

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// schedulingDelay measures how late the harness wakes from a short sleep. On an overloaded machine, servers lose contact
// without any injected fault, and this figure lets the reader of a summary recognize that.
type schedulingDelay struct {
	samples, late int
	worst         time.Duration
}

const (
	sampleEvery = 20 * time.Millisecond
	tooLate     = 50 * time.Millisecond
)

func (l *schedulingDelay) run(ctx context.Context) {
	for ctx.Err() == nil {
		begun := time.Now()
		sleep.For(ctx, sampleEvery)
		l.add(time.Since(begun) - sampleEvery)
	}
}

func (l *schedulingDelay) add(by time.Duration) {
	l.samples++
	l.worst = max(l.worst, by)
	if by > tooLate {
		l.late++
	}
}

// String formats the measurement for the summary.
func (l *schedulingDelay) String() string {
	text := fmt.Sprintf("scheduling delay of the harness: up to %v; %d of %d samples exceeded %v",
		l.worst.Round(time.Millisecond), l.late, l.samples, tooLate)
	if l.late*100 > l.samples {
		text += ": this machine is too busy, which may cause timeouts"
	}
	return text
}
