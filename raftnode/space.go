package raftnode

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/dustin/go-humanize"
	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/internal/base/diskspace"
)

// exhaustedChecks is the number of checks for which the disk must be full before the reserve is released without a failed
// write. The delay lets the process that filled the disk fail first, instead of taking the reserve too.
const exhaustedChecks = 8

// spaceReading is the result of one check.
type spaceReading struct {
	free, required, reserved int64
	low                      bool
}

// spaceMonitor decides whether the server is low on space, and maintains the reserve file. That file holds preallocated space,
// and is deleted when the disk is full, so that the server can keep committing while an operator frees space. The monitor has no
// lock, because any of its system calls may hang with the disk.
type spaceMonitor struct {
	cfg  *Config
	log  hclog.Logger
	dir  string // empty for a server without a data directory
	last atomic.Pointer[spaceReading]

	// The remaining fields belong to check.
	exhausted int
	noReserve bool // the file system cannot allocate one
}

func (m *spaceMonitor) enabled() bool {
	return m.dir != "" || m.cfg.Faults != nil && m.cfg.Faults.DiskSpace != nil
}

func (m *spaceMonitor) reading() spaceReading { return *cmp.Or(m.last.Load(), &spaceReading{}) }

// release deletes the reserve file and reports whether there was one.
func (m *spaceMonitor) release() bool {
	if m.dir == "" || !diskspace.Release(m.dir) {
		return false
	}
	m.log.Warn("the disk is full: released the reserve file", "dir", m.dir)
	return true
}

// measure returns the usage of the file system and the size of the log file.
func (m *spaceMonitor) measure() (u diskspace.Usage, logBytes int64, err error) {
	if m.dir == "" {
		u.Free, u.Total = m.cfg.Faults.DiskSpace()
		return u, 0, nil
	}
	if info, err := os.Stat(filepath.Join(m.dir, databaseFile)); err == nil {
		logBytes = info.Size()
	}
	u, err = diskspace.Measure(m.dir)
	return u, logBytes, err
}

func (m *spaceMonitor) check(snapshotBytes int64) {
	u, logBytes, err := m.measure()
	if err != nil {
		m.log.Warn("cannot check the free disk space", "error", err)
	}
	if u.Total == 0 {
		return
	}
	wasLow := m.reading().low
	r := spaceReading{free: u.Free, required: max(0, cmp.Or(m.cfg.MinFreeSpace, u.DefaultThreshold(logBytes+snapshotBytes)))}
	if wasLow {
		r.required += r.required / 8 // hysteresis
	}
	if m.dir != "" && !m.noReserve {
		m.maintainReserve(&r, max(0, cmp.Or(m.cfg.DiskReserve, u.DefaultReserve())))
	}
	r.low = m.cfg.MinFreeSpace >= 0 && (r.low || r.free < r.required)
	m.last.Store(&r)
	switch {
	case r.low && u.NoInodes:
		m.log.Warn("disk space is low: the file system has no free inodes; delete some files; no restart is needed", "dir", m.dir)
	case r.low:
		m.log.Warn("disk space is low: free some space; no restart is needed", "dir", m.dir,
			"free", humanize.IBytes(uint64(r.free)), "required", humanize.IBytes(uint64(r.required)))
	case wasLow:
		m.log.Info("disk space has recovered", "free", humanize.IBytes(uint64(r.free)))
	}
}

// maintainReserve allocates or releases the reserve. A missing reserve counts as required space, so that releasing it does
// not look like a recovery.
func (m *spaceMonitor) maintainReserve(r *spaceReading, size int64) {
	if r.free >= diskspace.Minimum {
		m.exhausted = 0
	} else {
		m.exhausted++
		if m.exhausted == exhaustedChecks {
			m.release()
		}
	}
	if m.last.Load() == nil && diskspace.Reserved(m.dir) > size+diskspace.Minimum {
		diskspace.Release(m.dir) // the configured size was lowered
	}
	r.reserved = diskspace.Reserved(m.dir)
	missing := max(0, size-r.reserved)
	r.required += missing
	if missing == 0 || r.free < r.required {
		return
	}
	switch err := diskspace.Reserve(m.dir, size); {
	case err == nil:
		r.reserved, r.free, r.required = size, r.free-missing, r.required-missing
	case diskspace.IsExhausted(err): // statfs does not show quotas
		r.low = true
	default:
		m.noReserve = errors.Is(err, errors.ErrUnsupported)
		m.log.Warn("running without a reserve file", "error", err)
	}
}
