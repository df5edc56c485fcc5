package wal2json

import (
	"bufio"
	"errors"
	"io"
)

const (
	readBuffer = 64 << 10
	// maxLine exceeds the largest row that the source can emit.
	maxLine = 2 << 30
)

var errLineTooLong = errors.New("the line is longer than 2 GiB")

// scanner splits a stream into lines and tracks their offsets. It keeps an unterminated line, so that reading a growing file
// can resume after io.EOF.
type scanner struct {
	r     *bufio.Reader
	buf   []byte
	ended bool  // buf holds the complete line that next last returned
	start int64 // byte offset of the line in buf
	lines int64 // complete lines read
}

func newScanner(r io.Reader, offset int64) *scanner {
	return &scanner{r: bufio.NewReaderSize(r, readBuffer), start: offset}
}

// next returns the next line without its newline, or io.EOF if no complete line is available. The line is valid until the
// next call.
func (s *scanner) next() ([]byte, error) {
	if s.ended {
		s.start += int64(len(s.buf))
		s.buf = s.buf[:0]
		s.ended = false
	}
	for {
		chunk, err := s.r.ReadSlice('\n')
		s.buf = append(s.buf, chunk...)
		switch {
		case len(s.buf) > maxLine:
			return nil, errLineTooLong
		case err == nil:
			s.ended = true
			s.lines++
			return s.buf[:len(s.buf)-1], nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		}
	}
}

// end returns the offset after the current line, complete or not.
func (s *scanner) end() int64 { return s.start + int64(len(s.buf)) }

// lines iterates over the lines of a log.
type lines interface {
	// next returns the next line, or io.EOF if no complete line is available yet.
	next() (line, error)
	position() readPosition
	// unterminated returns the text after the last newline, once next has returned io.EOF.
	unterminated() ([]byte, error)
}

// readPosition is a reader's position in a file.
type readPosition struct {
	start   int64 // byte offset of the current line, which may be unterminated
	end     int64 // offset after the current line
	partial int64 // length of the current line if it is unterminated
	lines   int64 // complete lines read
}

// uncachedLines reads lines directly from a scanner. A line is valid until the next call.
type uncachedLines struct{ *scanner }

func (a uncachedLines) next() (line, error) {
	text, err := a.scanner.next()
	return line{start: a.start, text: text}, err
}

func (a uncachedLines) position() readPosition {
	p := readPosition{start: a.start, end: a.end(), lines: a.lines}
	if !a.ended {
		p.partial = int64(len(a.buf))
	}
	return p
}

func (a uncachedLines) unterminated() ([]byte, error) { return a.buf, nil }
