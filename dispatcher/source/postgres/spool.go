package postgres

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/weir-project/weir/internal/base/advice"
)

// spoolBytes is the size from which a transaction's rows go to a file.
const spoolBytes = 1 << 20

// spool collects the row messages of one table until their transaction commits. It keeps them in memory up to spoolBytes,
// and moves them to a temporary file beyond that.
type spool struct {
	dir       string
	relations []*pglogrepl.RelationMessage
	buffer    []byte // records of a relation's index, a length and a message
	// file is unlinked as soon as it is created, so it disappears with the process. Once the spool is handed to the sink,
	// which may read it long after the reader has moved on, only the garbage collector closes it.
	file *os.File
	size int64 // of file
	rows int
}

const recordHeader = 8

// reusedBytes is the largest buffer that a spool keeps for the next transaction.
const reusedBytes = 4 << 10

func (s *spool) empty() bool { return len(s.relations) == 0 }

func (s *spool) add(m *message) error {
	if n := len(s.relations); n == 0 || s.relations[n-1] != m.relation {
		s.relations = append(s.relations, m.relation)
	}
	s.rows++
	s.buffer = binary.BigEndian.AppendUint32(s.buffer, uint32(len(s.relations)-1))
	s.buffer = binary.BigEndian.AppendUint32(s.buffer, uint32(len(m.row)))
	if len(s.buffer)+len(m.row) < spoolBytes {
		s.buffer = append(s.buffer, m.row...)
		return nil
	}
	err := s.write(s.buffer, m.row)
	s.buffer = s.buffer[:0]
	return err
}

func (s *spool) write(parts ...[]byte) (err error) {
	if s.file == nil {
		s.file, err = os.CreateTemp(s.dir, "weir-transaction-")
		if err == nil {
			err = os.Remove(s.file.Name())
		}
	}
	for i := 0; i < len(parts) && err == nil; i++ {
		_, err = s.file.Write(parts[i])
		s.size += int64(len(parts[i]))
	}
	if err != nil {
		return advice.Errorf("store a large transaction: %w", err).Next("free space there")
	}
	return nil
}

// each calls fn for every message, with the index of its relation. The message is valid only during the call.
func (s *spool) each(fn func(relation int, row []byte) error) error {
	if s.file != nil {
		if err := eachRecord(bufio.NewReaderSize(io.NewSectionReader(s.file, 0, s.size), 64<<10), fn); err != nil {
			return err
		}
	}
	for rest := s.buffer; len(rest) > 0; {
		end := recordHeader + int(binary.BigEndian.Uint32(rest[4:]))
		if err := fn(int(binary.BigEndian.Uint32(rest)), rest[recordHeader:end]); err != nil {
			return err
		}
		rest = rest[end:]
	}
	return nil
}

func eachRecord(from io.Reader, fn func(relation int, row []byte) error) error {
	var header [recordHeader]byte
	var row []byte
	for {
		_, err := io.ReadFull(from, header[:])
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			size := int(binary.BigEndian.Uint32(header[4:]))
			row = slices.Grow(row[:0], size)[:size]
			_, err = io.ReadFull(from, row)
		}
		if err != nil {
			return fmt.Errorf("read a large transaction: %w", err)
		}
		if err := fn(int(binary.BigEndian.Uint32(header[:])), row); err != nil {
			return err
		}
	}
}

// discard drops rows that will not be delivered.
func (s *spool) discard() {
	if s.file != nil {
		_ = s.file.Close() // its content is not needed
	}
	empty := spool{dir: s.dir}
	if cap(s.buffer) <= reusedBytes {
		empty.buffer, empty.relations = s.buffer[:0], s.relations[:0]
	}
	*s = empty
}
