package proctree

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-project/weir/fence/clock"
)

// finalWait is so short that the two clocks of a deadline cannot drift apart in it to any effect.
const finalWait = 250 * time.Millisecond

// alarm wakes a watchdog for its deadline. Unlike Go's timers, it counts the time for which the machine is suspended, so the watchdog
// need not poll. It lasts as long as the process.
type alarm struct {
	timer int
	rings chan struct{}
}

func newAlarm() (alarm, error) {
	timer, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return alarm{}, fmt.Errorf("create the watchdog's timer: %w", err)
	}
	a := alarm{timer: timer, rings: make(chan struct{})}
	go func() {
		expirations := os.NewFile(uintptr(timer), "timer")
		for count := make([]byte, 8); ; a.rings <- struct{}{} {
			_, _ = expirations.Read(count) // the watchdog reads the clocks, so a false alarm is harmless
		}
	}()
	return a, nil
}

// set makes the alarm ring at the deadline or earlier. The kernel has no timer for the raw clock, which is the faster one while the
// other is slewed, so a long wait is halved.
func (a alarm) set(deadline clock.Reading) error {
	now := clock.System().Now()
	remaining := max(-clock.MaxElapsed(deadline, now), 0)
	at := now.Boot + min(remaining, max(remaining/2, finalWait))
	if err := unix.TimerfdSettime(a.timer, unix.TFD_TIMER_ABSTIME, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(at))}, nil); err != nil {
		return fmt.Errorf("set the watchdog's timer: %w", err)
	}
	return nil
}
