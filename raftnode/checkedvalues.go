package raftnode

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// The keys of the library's stable store.
const (
	keyCurrentTerm   = "CurrentTerm"
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

// A stored value is followed by a zero byte and the checksum of its key and itself.
//
// Releases 0.1.0 and 0.2.0 do not know this trailer, but a rollback to them is safe. They read only the first 8 bytes of a
// number. They read the trailer as part of a vote's candidate, which then matches no server, so they grant no further vote in
// that term.
const valueTrailerSize = 5

func sealValue(key, value []byte) []byte {
	return slices.Concat(value, []byte{0}, checksum(key, value))
}

// unsealValue verifies a stored value and removes its trailer. It also accepts the values of releases 0.1.0 and 0.2.0, which
// have no checksum: a number of exactly 8 bytes, or a candidate without a term.
func unsealValue(key, stored []byte) ([]byte, error) {
	end := len(stored) - valueTrailerSize
	if end >= 0 && bytes.Equal(stored, sealValue(key, stored[:end])) {
		return stored[:end], nil
	}
	isNumber := string(key) == keyCurrentTerm || string(key) == keyVoteTerm
	isBareCandidate := string(key) == keyVoteCandidate && !slices.Contains(stored, 0) && !bytes.Contains(stored, []byte(voteTermPrefix))
	if isNumber && len(stored) == 8 || isBareCandidate {
		return stored, nil
	}
	return nil, fmt.Errorf("the record %q: %w", key, errChecksum)
}

// checkedValues holds the term and the vote of a running server. They are verified at startup and then served from memory, so
// that later damage to the file cannot make the server vote twice.
type checkedValues struct {
	store raft.StableStore

	mu     sync.Mutex
	values map[string][]byte
}

// Set stores a value with its checksum.
func (c *checkedValues) Set(key, value []byte) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer recoverDamage(&err)
	if err := c.store.Set(key, sealValue(key, value)); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.values[string(key)] = bytes.Clone(value)
	return nil
}

// Get returns a value. The library recognizes a missing one by the text of the error.
func (c *checkedValues) Get(key []byte) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	value, ok := c.values[string(key)]
	if !ok {
		return nil, raftboltdb.ErrKeyNotFound
	}
	return value, nil
}

// SetUint64 stores a number.
func (c *checkedValues) SetUint64(key []byte, value uint64) error {
	return c.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 returns a number.
func (c *checkedValues) GetUint64(key []byte) (uint64, error) {
	value, err := c.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}
