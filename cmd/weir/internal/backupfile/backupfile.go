// Package backupfile reads and writes the files of `weir backup create`: a snapshot, followed by an optional trailer with
// the time of its creation.
//
// The trailer has 20 bytes: the Unix time in milliseconds (8 bytes, big-endian), the CRC-32 of those bytes (4 bytes), and
// "WEIRTIME". It is not a header, so that release 0.2.0 still finds the snapshot's own header at the start of the file,
// and can report that the backup needs a newer version.
package backupfile

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"time"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

const (
	magic       = "WEIRTIME"
	timeSize    = 8
	trailerSize = timeSize + crc32.Size + len(magic)
)

// Backup is the verified content of a file.
type Backup struct {
	State *fsm.View
	// Created is zero if the file has no trailer.
	Created time.Time
}

// Read verifies and decodes a backup. It reads sequentially, so r may be a pipe.
func Read(r io.Reader) (Backup, error) {
	in := &withoutTrailer{r: r}
	state, err := logcodec.ReadSnapshot(in)
	if err != nil {
		return Backup{}, err
	}
	b := Backup{State: state.View()}
	if in.trailer == nil {
		return b, nil
	}
	if crc32.ChecksumIEEE(in.trailer[:timeSize]) != binary.BigEndian.Uint32(in.trailer[timeSize:]) {
		return Backup{}, errors.New("the creation time has a wrong checksum")
	}
	b.Created = time.UnixMilli(int64(binary.BigEndian.Uint64(in.trailer)))
	return b, nil
}

// Stamp appends the creation time to w, which holds the snapshot of b.State.
func (b *Backup) Stamp(w io.Writer, created time.Time) error {
	b.Created = time.UnixMilli(created.UnixMilli())
	trailer := binary.BigEndian.AppendUint64(nil, uint64(created.UnixMilli()))
	trailer = binary.BigEndian.AppendUint32(trailer, crc32.ChecksumIEEE(trailer))
	_, err := w.Write(append(trailer, magic...))
	return err
}

// withoutTrailer passes a file on without its trailer. It holds back the last bytes read until it knows whether they end the
// file.
type withoutTrailer struct {
	r       io.Reader
	held    []byte
	ended   bool
	trailer []byte // set at the end of the file, if it has one
}

// Read implements io.Reader.
func (w *withoutTrailer) Read(p []byte) (int, error) {
	for !w.ended && len(w.held) <= trailerSize {
		if err := w.fill(); err != nil {
			return 0, err
		}
	}
	available := w.held
	if !w.ended {
		available = w.held[:len(w.held)-trailerSize]
	}
	if len(available) == 0 {
		return 0, io.EOF
	}
	n := copy(p, available)
	w.held = w.held[n:]
	return n, nil
}

func (w *withoutTrailer) fill() error {
	const chunk = 64 << 10
	buffer := make([]byte, len(w.held)+chunk)
	kept := copy(buffer, w.held)
	n, err := w.r.Read(buffer[kept:])
	w.held = buffer[:kept+n]
	if !errors.Is(err, io.EOF) {
		return err
	}
	w.ended = true
	if start := len(w.held) - trailerSize; start >= 0 && string(w.held[len(w.held)-len(magic):]) == magic {
		w.held, w.trailer = w.held[:start], w.held[start:]
	}
	return nil
}
