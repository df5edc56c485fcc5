package clock

import (
	"bytes"
	"debug/elf"
	_ "embed" // the code that is written over the vDSO
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-project/weir/internal/testing/process"
)

// The clocks are changed by overwriting the function __vdso_clock_gettime in the process's memory with the code of clock.S.
// That code makes the real system call, and converts the result with an offset and a rate that are stored behind it.
//
// A thread must never run half-written code or read half-written parameters. [Clock.Set] therefore stops the process at a
// moment when no thread is inside the vDSO. The parameters exist twice: a change fills the unused block, and then points the
// selector to it.

//go:embed clock.bin
var code []byte

const (
	blockSize = 64
	dataSize  = 8 + 2*blockSize // the selector and two blocks
	unit      = 1 << 32         // rate 1 in fixed point
)

// Missing returns why clock faults are unavailable, or "".
func Missing() string {
	switch {
	case runtime.GOARCH != "amd64":
		return "requires amd64"
	case os.Getuid() != 0:
		return "writing to another process's memory requires root"
	default:
		return ""
	}
}

// Clock controls the clocks of one process.
type Clock struct {
	pid      int
	low, end uint64 // the vDSO
	at       uint64 // address of clock_gettime
}

// Of finds the clock of a running process.
func Of(pid int) (*Clock, error) {
	c := &Clock{pid: pid}
	maps, err := os.ReadFile(c.file("maps"))
	if err != nil {
		return nil, fmt.Errorf("find the vDSO: %w", err)
	}
	for line := range strings.Lines(string(maps)) {
		if strings.HasSuffix(strings.TrimSpace(line), "[vdso]") {
			if _, err := fmt.Sscanf(line, "%x-%x", &c.low, &c.end); err != nil {
				return nil, fmt.Errorf("find the vDSO: %w", err)
			}
		}
	}
	image := make([]byte, c.end-c.low)
	if err := c.access(func(mem *os.File) error {
		_, err := mem.ReadAt(image, int64(c.low))
		return err
	}); err != nil {
		return nil, err
	}
	program, err := elf.NewFile(bytes.NewReader(image))
	if err != nil {
		return nil, fmt.Errorf("read the vDSO: %w", err)
	}
	symbols, err := program.DynamicSymbols()
	if err != nil {
		return nil, fmt.Errorf("read the vDSO: %w", err)
	}
	for _, s := range symbols {
		if s.Name == "__vdso_clock_gettime" && s.Size >= uint64(len(code)) {
			c.at = c.low + s.Value
			return c, nil
		}
	}
	return nil, errors.New("this kernel's vDSO has no clock_gettime that is large enough to patch")
}

func (c *Clock) file(name string) string { return filepath.Join("/proc", strconv.Itoa(c.pid), name) }

func (c *Clock) access(do func(mem *os.File) error) error {
	mem, err := os.OpenFile(c.file("mem"), os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("open the memory of process %d: %w", c.pid, err)
	}
	if err := errors.Join(do(mem), mem.Close()); err != nil {
		return fmt.Errorf("change the clock of process %d: %w", c.pid, err)
	}
	return nil
}

// Set offsets the wall clock and sets the rate of the wall and monotonic clocks. Set(0, 1) heals the fault, but the
// monotonic clock keeps its accumulated drift.
func (c *Clock) Set(offset time.Duration, rate float64) error {
	if err := c.halt(); err != nil {
		return errors.Join(err, syscall.Kill(c.pid, syscall.SIGCONT))
	}
	err := c.access(func(mem *os.File) error { return c.write(mem, offset, rate) })
	return errors.Join(err, syscall.Kill(c.pid, syscall.SIGCONT))
}

// write installs the patch if necessary, and sets its parameters. The monotonic clock continues from the value that the process
// reads now, so that a change of rate never makes it jump.
func (c *Clock) write(mem *os.File, offset time.Duration, rate float64) error {
	now := [2]int64{read(unix.CLOCK_REALTIME), read(unix.CLOCK_MONOTONIC)}
	data := int64(c.at) + int64(len(code)) - dataSize
	old, present := make([]byte, len(code)), now[1]
	if _, err := mem.ReadAt(old, int64(c.at)); err != nil {
		return err
	}
	patched := bytes.Equal(old[:len(code)-dataSize], code[:len(code)-dataSize])
	selector := uint64(0)
	if patched {
		params := old[len(code)-dataSize:]
		selector = binary.LittleEndian.Uint64(params)
		present = virtual(params[8+selector:], 1, now[1])
		selector = blockSize - selector
	}
	block := make([]byte, 0, blockSize)
	for _, v := range []int64{now[0], now[0] + int64(offset), now[1], present, int64(rate * unit)} {
		block = binary.LittleEndian.AppendUint64(block, uint64(v))
	}
	if !patched {
		fresh := bytes.Clone(code)
		copy(fresh[len(code)-dataSize+8:], block)
		_, err := mem.WriteAt(fresh, int64(c.at))
		return err
	}
	if _, err := mem.WriteAt(block, data+8+int64(selector)); err != nil {
		return err
	}
	_, err := mem.WriteAt(binary.LittleEndian.AppendUint64(nil, selector), data)
	return err
}

// virtual converts a real time to the time that the process reads.
func virtual(block []byte, clock int, now int64) int64 {
	base, begun := binary.LittleEndian.Uint64(block[16*clock:]), binary.LittleEndian.Uint64(block[16*clock+8:])
	high, low := bits.Mul64(uint64(now)-base, binary.LittleEndian.Uint64(block[32:]))
	return int64(begun + (high<<32 | low>>32))
}

// halt stops the process at a moment when none of its threads is reading a clock.
func (c *Clock) halt() error {
	const timeout = 2 * time.Second
	for end := time.Now().Add(timeout); time.Now().Before(end); {
		if err := syscall.Kill(c.pid, syscall.SIGSTOP); err != nil {
			return fmt.Errorf("stop process %d: %w", c.pid, err)
		}
		for wait := 0; wait < 100 && !process.Paused(c.pid); wait++ {
			time.Sleep(50 * time.Microsecond)
		}
		if process.Paused(c.pid) && !c.inVDSO() {
			return nil
		}
		if err := syscall.Kill(c.pid, syscall.SIGCONT); err != nil {
			return fmt.Errorf("resume process %d: %w", c.pid, err)
		}
		time.Sleep(time.Millisecond)
	}
	return fmt.Errorf("process %d could not be paused outside the vDSO within %v", c.pid, timeout)
}

// inVDSO reports whether any thread is executing in the vDSO.
func (c *Clock) inVDSO() bool {
	threads, _ := filepath.Glob(c.file("task/*/syscall")) // fails only for a malformed pattern
	for _, path := range threads {
		text, _ := os.ReadFile(path) // empty if the thread has ended
		counter := bytes.TrimSpace(text[bytes.LastIndexByte(text, ' ')+1:])
		if at, err := strconv.ParseUint(string(counter), 0, 64); err == nil && at >= c.low && at < c.end {
			return true
		}
	}
	return len(threads) == 0
}

func read(id int32) int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(id, &ts); err != nil {
		panic("read a clock: " + err.Error()) // Linux always has the two clocks that this package reads
	}
	return ts.Nano()
}
