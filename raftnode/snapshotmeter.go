package raftnode

import (
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/diskspace"
)

// snapshotMeter records the progress of snapshots for the watchdog, and releases the reserve if one finds the disk full.
type snapshotMeter struct {
	raft.SnapshotStore
	cfg   *Config
	space *spaceMonitor

	began    atomic.Pointer[clock.Reading] // of the snapshot being written
	failures atomic.Uint64
	// index and size describe the newest snapshot.
	index atomic.Uint64
	size  atomic.Int64
}

func (m *snapshotMeter) readNewest() {
	if all, err := m.List(); err == nil && len(all) > 0 {
		m.index.Store(all[0].Index)
		m.size.Store(all[0].Size)
	}
}

// Create starts a snapshot.
func (m *snapshotMeter) Create(
	v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport,
) (raft.SnapshotSink, error) {
	s := &meteredSink{meter: m, began: m.cfg.Clock.Now()}
	m.began.CompareAndSwap(nil, &s.began)
	err := m.cfg.Faults.storeSnapshot()
	if err == nil {
		s.SnapshotSink, err = m.SnapshotStore.Create(v, index, term, c, cIndex, t)
	}
	if err != nil {
		return nil, s.finish(false, err)
	}
	return s, nil
}

type meteredSink struct {
	raft.SnapshotSink
	meter    *snapshotMeter
	began    clock.Reading
	finished bool // both the state machine and the library close a sink
}

func (s *meteredSink) Close() error {
	err := s.SnapshotSink.Close()
	return s.finish(err == nil, err)
}

// Cancel follows a failed Write, whose error the file store returns again.
func (s *meteredSink) Cancel() error { return s.finish(false, s.SnapshotSink.Cancel()) }

func (s *meteredSink) finish(stored bool, err error) error {
	if s.finished {
		return err
	}
	s.finished = true
	s.meter.began.CompareAndSwap(&s.began, nil)
	if stored {
		s.meter.readNewest()
	} else {
		s.meter.failures.Add(1)
	}
	if diskspace.IsExhausted(err) {
		s.meter.space.release()
	}
	return err
}
