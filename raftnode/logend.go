package raftnode

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// logEndFile records an index that the log is known to reach. bbolt keeps the pages of recent transactions in the file, so a
// damaged page number can lead to an older version of the log whose entries all have valid checksums. Only a record outside
// the database shows that acknowledged entries are missing from its end.
//
// The record is a lower bound: it rises after the entries are durable, and falls durably before they are deleted. It therefore
// needs no sync per append, and a record that is missing, stale or invalid only weakens the check.
type logEndFile struct{ file *os.File }

func encodeLogEnd(index uint64) []byte {
	data := binary.BigEndian.AppendUint64(nil, index)
	return append(data, checksum(data)...)
}

// readLogEnd returns the recorded index, or 0.
func readLogEnd(dir string) uint64 {
	data, err := os.ReadFile(filepath.Join(dir, logEndName))
	if err != nil || len(data) < 8 {
		return 0
	}
	index := binary.BigEndian.Uint64(data)
	if !bytes.Equal(data, encodeLogEnd(index)) {
		return 0
	}
	return index
}

// openLogEnd opens the file, and records that the log ends at last.
func openLogEnd(dir string, last uint64) (*logEndFile, error) {
	file, err := os.OpenFile(filepath.Join(dir, logEndName), os.O_WRONLY|os.O_CREATE, fileMode)
	if err != nil {
		return nil, fmt.Errorf("record the end of the log: %w", err)
	}
	end := &logEndFile{file: file}
	if err := end.reset(last); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return end, nil
}

func (e *logEndFile) raise(last uint64) {
	_, _ = e.file.WriteAt(encodeLogEnd(last), 0) // after a failure the earlier bound still holds
}

// reset durably records an index, which may be lower than the current one.
func (e *logEndFile) reset(last uint64) error {
	_, err := e.file.WriteAt(encodeLogEnd(last), 0)
	if err == nil {
		err = e.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("record the end of the log: %w", err)
	}
	return nil
}
