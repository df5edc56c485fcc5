package proctree

import (
	"errors"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-project/weir/internal/base/advice"
)

const (
	// lastPIDFile holds the id that the reader's PID namespace has last given out. The next process gets the first free id above it.
	lastPIDFile = "/proc/sys/kernel/ns_last_pid"
	// The ids are divided into at most maxRanges ranges, of at least minRangeSize ids.
	maxRanges, minRangeSize = 1024, 128
	// reservedPIDs are those that every namespace gives to its watchdog's threads.
	reservedPIDs = 300
	// A range is checked at the short interval while its processes fork, and otherwise at the long one.
	busyRangePoll, idleRangePoll = 10 * time.Millisecond, 100 * time.Millisecond
)

// pidRange is the process ids of one namespace. Every namespace would otherwise count from 1, and commands that share a directory would
// overwrite each other's files with names like batch.$$.
type pidRange struct{ first, size int }

// enterPIDRange reserves a range, and keeps this namespace's new ids inside it for as long as the process lives.
func enterPIDRange() error {
	maxPID, err := openSetting("/proc/sys/kernel/pid_max", unix.O_RDONLY)
	if err != nil {
		return err
	}
	limit, err := maxPID.get()
	_ = unix.Close(int(maxPID))
	if err != nil {
		return err
	}
	r, err := reservePIDRange(limit)
	if err != nil {
		return err
	}
	lastPID, err := openSetting(lastPIDFile, unix.O_RDWR)
	if err != nil {
		return err
	}
	// The random start keeps a command from taking its predecessor's stale PID file for its own.
	if err := lastPID.set(r.first + rand.N(r.size/2)); err != nil {
		return fmt.Errorf("choose the namespace's process ids: %w", err)
	}
	go r.confine(lastPID)
	return nil
}

// pidRanges lists the ranges below limit in bit-reversed order. Those that are in use are then far apart, so that a command with more
// threads than its range has ids runs into unused ones.
func pidRanges(limit int) (ranges []pidRange) {
	size := max(limit/maxRanges, minRangeSize)
	for i := range uint(maxRanges) {
		first := int(bits.Reverse(i)>>(bits.UintSize-bits.Len(maxRanges-1))) * size
		if first >= reservedPIDs && first+size <= limit {
			ranges = append(ranges, pidRange{first: first, size: size})
		}
	}
	return ranges
}

// reservePIDRange takes the first range that no watchdog of any user or wrapper has. The lock is the name of an abstract socket, which
// needs no directory and ends with the process. The socket never listens.
func reservePIDRange(limit int) (pidRange, error) {
	lock, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return pidRange{}, fmt.Errorf("reserve process ids: %w", err)
	}
	ranges := pidRanges(limit)
	for _, r := range ranges {
		err := unix.Bind(lock, &unix.SockaddrUnix{Name: "@weir-process-ids-" + strconv.Itoa(r.first)})
		if err == nil {
			return r, nil
		}
		if !errors.Is(err, unix.EADDRINUSE) {
			return pidRange{}, fmt.Errorf("reserve process ids: %w", err)
		}
	}
	return pidRange{}, advice.Errorf("all %d ranges of process ids on this machine are in use", len(ranges)).
		Next("use --pid-namespace never")
}

// confine restarts the ids at the beginning of the range when they near its end. The kernel has no lower limit for ids, so it cannot do
// that itself. The last quarter of the range absorbs the forks between two checks.
func (r pidRange) confine(lastPID setting) {
	for previous := 0; ; {
		last, err := lastPID.get()
		if err == nil && (last < r.first || last >= r.first+r.size*3/4) {
			_ = lastPID.set(r.first) // the next check tries again
		}
		wait := busyRangePoll
		if last == previous {
			wait = idleRangePoll
		}
		previous = last
		time.Sleep(wait)
	}
}

// setting is the descriptor of a number in /proc/sys. Opening the file for each check of a range would cost as much as the rest of it.
type setting int

func openSetting(path string, mode int) (setting, error) {
	fd, err := unix.Open(path, mode|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("choose the namespace's process ids: open %s: %w", path, err)
	}
	return setting(fd), nil
}

func (s setting) get() (int, error) {
	var text [16]byte
	n, err := unix.Pread(int(s), text[:], 0)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text[:n])))
}

func (s setting) set(n int) error {
	_, err := unix.Pwrite(int(s), []byte(strconv.Itoa(n)), 0)
	return err
}
