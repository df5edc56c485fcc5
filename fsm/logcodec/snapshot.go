package logcodec

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc64"
	"io"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/internal/wire"
)

// SnapshotVersion is the snapshot format that this version reads and writes.
const SnapshotVersion = 2

// maxRow bounds a row, so that a damaged length does not allocate without limit.
const maxRow = 16 << 20

const magic = "WEIRSNAP"

// ErrSnapshot is returned for a snapshot that is corrupt, truncated or of an unsupported version.
var ErrSnapshot = errors.New("snapshot cannot be used")

// Header is the summary at the start of a snapshot.
type Header struct {
	Cluster     string
	Index, Term uint64
	Level       uint32
	Dispatchers uint64
}

func (h *Header) code(c *wire.Coder) {
	wire.Str(c, &h.Cluster)
	c.Uint64(&h.Index)
	c.Uint64(&h.Term)
	wire.Uint32(c, &h.Level)
	c.Uint64(&h.Dispatchers)
}

// WriteSnapshot encodes the view to w. It may run concurrently with Apply.
func WriteSnapshot(w io.Writer, v *fsm.View) error {
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	out := bufio.NewWriterSize(io.MultiWriter(w, sum), 1<<16)
	if err := writeHeader(out, v); err != nil {
		return err
	}
	rows := uint64(0)
	for section, row := range v.Rows() {
		rows++
		if err := writeRecord(out, section, row); err != nil {
			return fmt.Errorf("write snapshot row: %w", err)
		}
	}
	return writeTrailer(out, sum, rows, v.Hash())
}

func writeHeader(out *bufio.Writer, v *fsm.View) error {
	m := v.Meta()
	h := Header{Cluster: m.Cluster, Index: m.Index, Term: m.RaftTerm, Level: m.Level, Dispatchers: uint64(v.DispatcherCount())}
	c := wire.NewEncoder(nil)
	h.code(&c)
	buf := append([]byte(magic), SnapshotVersion)
	buf = binary.AppendUvarint(buf, uint64(len(c.Bytes())))
	if _, err := out.Write(append(buf, c.Bytes()...)); err != nil {
		return fmt.Errorf("write snapshot header: %w", err)
	}
	return nil
}

func writeRecord(out *bufio.Writer, section fsm.Section, row []byte) error {
	head := binary.AppendUvarint(append(out.AvailableBuffer(), byte(section)), uint64(len(row)))
	if _, err := out.Write(head); err != nil {
		return err
	}
	_, err := out.Write(row)
	return err
}

func writeTrailer(out *bufio.Writer, sum hash.Hash64, rows uint64, digest fsm.Digest) error {
	tail := binary.AppendUvarint([]byte{0}, rows)
	tail = binary.BigEndian.AppendUint64(tail, digest.A)
	tail = binary.BigEndian.AppendUint64(tail, digest.B)
	if _, err := out.Write(tail); err != nil {
		return fmt.Errorf("write snapshot trailer: %w", err)
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	if _, err := out.Write(binary.BigEndian.AppendUint64(nil, sum.Sum64())); err != nil {
		return fmt.Errorf("write snapshot checksum: %w", err)
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

// ReadSnapshot reads a snapshot completely, verifies its checksum, its state hash and the invariants of its rows, and
// only then returns the state. Every error is an ErrSnapshot.
func ReadSnapshot(r io.Reader) (*fsm.State, error) {
	s, err := readSnapshot(newChecksumReader(r))
	if err != nil && !errors.Is(err, ErrSnapshot) {
		err = fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return s, err
}

func readSnapshot(in *checksumReader) (*fsm.State, error) {
	header, err := readHeader(in)
	if err != nil {
		return nil, err
	}
	if header.Level > fsm.HighestLevel {
		return nil, fmt.Errorf("%w: it has feature level %d, this version understands %d: run a newer version",
			ErrSnapshot, header.Level, fsm.HighestLevel)
	}
	b := fsm.NewBuilder()
	rows := uint64(0)
	for {
		section, row, err := readRecord(in)
		if err != nil {
			return nil, fmt.Errorf("after %d rows: %w", rows, err)
		}
		if section == 0 {
			break
		}
		rows++
		if err := b.Add(section, row); err != nil {
			return nil, err
		}
	}
	digest, err := readTrailer(in, rows)
	if err != nil {
		return nil, err
	}
	s, err := b.Finish()
	if err != nil {
		return nil, err
	}
	if s.Hash() != digest || s.Meta().Index != header.Index {
		return nil, fmt.Errorf("%w: its rows have state hash %s, its trailer says %s", ErrSnapshot, s.Hash(), digest)
	}
	return s, nil
}

func readHeader(in *checksumReader) (Header, error) {
	var h Header
	head, err := in.next(len(magic) + 1)
	if err != nil || string(head[:len(magic)]) != magic {
		return h, fmt.Errorf("%w: not a Weir snapshot (bad magic)", ErrSnapshot)
	}
	if v := head[len(magic)]; v != SnapshotVersion {
		return h, fmt.Errorf("%w: it %s", ErrSnapshot, unsupportedVersion(v, SnapshotVersion))
	}
	raw, err := readBlob(in)
	if err != nil {
		return h, fmt.Errorf("header: %w", err)
	}
	c := wire.NewDecoder(raw)
	h.code(&c)
	if err := c.Finish(); err != nil {
		return h, fmt.Errorf("header: %w", err)
	}
	return h, nil
}

// ReadHeader reads a snapshot's header without verifying the rest.
func ReadHeader(r io.Reader) (Header, error) {
	return readHeader(newChecksumReader(r))
}

func readRecord(in *checksumReader) (fsm.Section, []byte, error) {
	section, err := in.ReadByte()
	if err != nil || section == 0 {
		return 0, nil, unexpectedEOF(err)
	}
	row, err := readBlob(in)
	return fsm.Section(section), row, err
}

// readBlob returns bytes that are valid until the next read.
func readBlob(in *checksumReader) ([]byte, error) {
	n, err := binary.ReadUvarint(in)
	if err != nil {
		return nil, unexpectedEOF(err)
	}
	if n > maxRow {
		return nil, fmt.Errorf("%w: a length of %d bytes", ErrSnapshot, n)
	}
	blob, err := in.next(int(n))
	return blob, unexpectedEOF(err)
}

func readTrailer(in *checksumReader, rows uint64) (fsm.Digest, error) {
	n, err := binary.ReadUvarint(in)
	if err != nil {
		return fsm.Digest{}, unexpectedEOF(err)
	}
	if n != rows {
		return fsm.Digest{}, fmt.Errorf("%w: it holds %d rows, its trailer says %d", ErrSnapshot, rows, n)
	}
	raw, err := in.next(16)
	if err != nil {
		return fsm.Digest{}, unexpectedEOF(err)
	}
	digest := fsm.Digest{A: binary.BigEndian.Uint64(raw[:8]), B: binary.BigEndian.Uint64(raw[8:])}
	want := in.checksum()
	raw, err = in.next(8)
	if err != nil {
		return fsm.Digest{}, unexpectedEOF(err)
	}
	if got := binary.BigEndian.Uint64(raw); got != want {
		return fsm.Digest{}, fmt.Errorf("%w: checksum is %016x, should be %016x", ErrSnapshot, got, want)
	}
	if _, err := in.ReadByte(); !errors.Is(err, io.EOF) {
		return fsm.Digest{}, fmt.Errorf("%w: unexpected bytes after the trailer", ErrSnapshot)
	}
	return digest, nil
}

func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
