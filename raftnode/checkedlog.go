package raftnode

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

var errChecksum = errors.New("the checksum does not match")

// checksum returns the CRC-32C of the concatenated parts, as 4 bytes.
func checksum(parts ...[]byte) []byte {
	table := crc32.MakeTable(crc32.Castagnoli) // cached by the standard library
	var sum uint32
	for _, part := range parts {
		sum = crc32.Update(sum, table, part)
	}
	return binary.BigEndian.AppendUint32(nil, sum)
}

// entryChecksum is stored in raft.Log.Extensions, which releases 0.1.0 and 0.2.0 ignore.
func entryChecksum(l *raft.Log) []byte {
	header := make([]byte, 0, 17)
	header = binary.BigEndian.AppendUint64(header, l.Index)
	header = binary.BigEndian.AppendUint64(header, l.Term)
	return checksum(append(header, byte(l.Type)), l.Data)
}

// readEntry reads an entry and verifies it. The error is raft.ErrLogNotFound or describes damage.
func readEntry(logs logReader, index uint64, l *raft.Log) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer recoverDamage(&err)
	*l = raft.Log{} // the decoder keeps the fields that a record lacks
	if err := logs.GetLog(index, l); err != nil {
		return err
	}
	stored := l.Extensions
	l.Extensions = nil
	switch {
	case l.Index != index:
		return fmt.Errorf("the stored entry has index %d", l.Index)
	case len(stored) == 0:
		return checkWithoutChecksum(l)
	case !bytes.Equal(stored, entryChecksum(l)):
		return errChecksum
	default:
		return nil
	}
}

// verifiedLog is a read-only log that verifies every entry.
type verifiedLog struct{ logReader }

// GetLog reads and verifies one entry.
func (v verifiedLog) GetLog(index uint64, l *raft.Log) error { return readEntry(v.logReader, index, l) }

// checkedLog is the log of a running server. It adds a checksum to every entry that it stores, and verifies every entry that
// it reads. It knows which entries it must have, so that one that has disappeared counts as damaged too.
type checkedLog struct {
	raft.LogStore
	end   *logEndFile
	found *damageReport

	// writing serializes changes, as bbolt does anyway, so that first, last and end always describe the stored log.
	writing     sync.Mutex
	first, last atomic.Uint64 // zeros if the log is empty
}

// GetLog reads one entry. The error is raft.ErrLogNotFound or a [*damagedEntryError].
func (c *checkedLog) GetLog(index uint64, l *raft.Log) error {
	err := readEntry(c.LogStore, index, l)
	if errors.Is(err, raft.ErrLogNotFound) && c.holds(index) {
		// A deletion may be in progress. Only with the lock held does a missing entry prove damage.
		c.writing.Lock()
		defer c.writing.Unlock()
		err = readEntry(c.LogStore, index, l)
		if errors.Is(err, raft.ErrLogNotFound) && c.holds(index) {
			err = errors.New("it is missing")
		}
	}
	if err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	damage := &damagedEntryError{index: index, err: err}
	c.found.noteEntry(damage)
	return damage
}

func (c *checkedLog) holds(index uint64) bool {
	return index != 0 && c.first.Load() <= index && index <= c.last.Load()
}

// StoreLog stores one entry.
func (c *checkedLog) StoreLog(l *raft.Log) error { return c.StoreLogs([]*raft.Log{l}) }

// StoreLogs stores consecutive entries.
func (c *checkedLog) StoreLogs(logs []*raft.Log) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer recoverDamage(&err)
	copies := make([]*raft.Log, len(logs)) // the library shares the originals with the goroutines that replicate them
	for i, l := range logs {
		copies[i] = new(*l)
		copies[i].Extensions = entryChecksum(l)
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if err := c.LogStore.StoreLogs(copies); err != nil {
		return err
	}
	if c.last.Load() == 0 || logs[0].Index > c.last.Load()+1 {
		c.first.Store(logs[0].Index)
	}
	c.last.Store(max(c.last.Load(), logs[len(logs)-1].Index))
	c.end.raise(c.last.Load())
	return nil
}

// DeleteRange deletes the head of the log, its tail, or all of it.
func (c *checkedLog) DeleteRange(from, through uint64) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer recoverDamage(&err)
	c.writing.Lock()
	defer c.writing.Unlock()
	first, last := c.first.Load(), c.last.Load()
	switch {
	case from <= first && through >= last:
		first, last = 0, 0
	case through >= last:
		last = min(last, from-1)
	default:
		first = max(first, through+1)
	}
	if last < c.last.Load() {
		if err := c.end.reset(last); err != nil {
			return err
		}
	}
	if err := c.LogStore.DeleteRange(from, through); err != nil {
		return err
	}
	c.first.Store(first)
	c.last.Store(last)
	return nil
}
