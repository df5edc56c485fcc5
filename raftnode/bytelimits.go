package raftnode

import (
	"math"
	"sync"

	"github.com/hashicorp/raft"
)

// The library measures the log only in entries, which have between 20 bytes and 8 MiB. This file adds a limit in bytes wherever it
// counts: to the requests that carry entries, to the log cache, to the distance between snapshots, and to the log that a snapshot leaves.

const (
	// maxAppendBytes is the size from which a request takes no further entry.
	maxAppendBytes = 256 << 10
	// maxCachedBytes is the largest entry in the cache. Batching stops at MaxEntryBytes, so only a single large command exceeds it.
	maxCachedBytes = 2 * MaxEntryBytes
	// snapshotBytes of new entries make a snapshot due, unless the snapshot itself is larger than that.
	snapshotBytes = 64 << 20
	// trailingBytes is the most that a snapshot leaves of the log, apart from MinTrailingLogs entries.
	trailingBytes = 256 << 20
	// markBytes is the resolution of logSizes.
	markBytes = 1 << 20
)

// appendInParts sends the entries of a request as several requests of about maxAppendBytes, and stops at the first that fails. The
// library would send them as one, and after a timeout repeat that same request forever.
func appendInParts(q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse, send func(*raft.AppendEntriesRequest) error) error {
	rest := *q
	for {
		n, size := 0, 0
		for n < len(rest.Entries) && size < maxAppendBytes {
			size += len(rest.Entries[n].Data)
			n++
		}
		if n == len(rest.Entries) {
			return send(&rest)
		}
		part, last := rest, rest.Entries[n-1]
		// A follower of an earlier release would commit entries after this part, which it has not compared with the leader's.
		part.Entries, part.LeaderCommitIndex = rest.Entries[:n], min(rest.LeaderCommitIndex, last.Index)
		if err := send(&part); err != nil || !a.Success {
			return err
		}
		*a = raft.AppendEntriesResponse{}
		rest.Entries, rest.PrevLogEntry, rest.PrevLogTerm = rest.Entries[n:], last.Index, last.Term
	}
}

// logCache keeps large entries out of the library's cache. That leaves no stale entry behind, because an index is written again only
// after DeleteRange, which empties the cache.
type logCache struct {
	*raft.LogCache

	store raft.LogStore
}

func (c logCache) StoreLog(l *raft.Log) error { return c.StoreLogs([]*raft.Log{l}) }

func (c logCache) StoreLogs(logs []*raft.Log) error {
	for _, l := range logs {
		if len(l.Data) > maxCachedBytes {
			return c.store.StoreLogs(logs)
		}
	}
	return c.LogCache.StoreLogs(logs)
}

// logSizes knows about how many bytes this process has stored since each index. Entries from before its start count as empty.
type logSizes struct {
	mu    sync.Mutex
	marks []uint64 // one index for each markBytes, oldest first
	rest  int      // bytes since the last mark
}

func (s *logSizes) add(logs []*raft.Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range logs {
		for s.rest += len(l.Data); s.rest >= markBytes; s.rest -= markBytes {
			s.marks = append(s.marks, l.Index)
		}
	}
}

// after returns the size of the entries after an index.
func (s *logSizes) after(index uint64) (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := len(s.marks) - 1; i >= 0 && s.marks[i] > index; i-- {
		bytes += markBytes
	}
	return bytes
}

// trailing returns how many of the entries up to last fit into trailingBytes. It forgets the marks that neither this nor a later call of
// after with the snapshot's index needs.
func (s *logSizes) trailing(last, snapshot uint64) uint64 {
	const marks = trailingBytes / markBytes
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.marks) > marks && s.marks[0] <= snapshot {
		s.marks = s.marks[1:]
	}
	if len(s.marks) < marks {
		return math.MaxUint64
	}
	return last - min(last, s.marks[len(s.marks)-marks])
}

// limitLogBytes lowers the library's counts while the entries are large. The library reads them at its next SnapshotInterval.
func (w *watchdog) limitLogBytes(want *raft.ReloadableConfig) {
	n, snapshot := w.n, w.snaps.index.Load()
	want.SnapshotThreshold = n.cfg.SnapshotThreshold
	if n.logs.sizes.after(snapshot) >= max(snapshotBytes, w.snaps.size.Load()) {
		want.SnapshotThreshold = 1
	}
	want.TrailingLogs = min(uint64(max(0, n.cfg.TrailingLogs)), max(MinTrailingLogs, n.logs.sizes.trailing(n.raft.LastIndex(), snapshot)))
}
