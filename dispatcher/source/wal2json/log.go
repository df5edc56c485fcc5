package wal2json

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// errIncomplete means that the file ends inside a line or a transaction.
var errIncomplete = errors.New("the log ends inside a transaction")

// log reads a file line by line and validates the order of the lines. Between calls to next it is at a line boundary.
type log struct {
	loc      location
	file     *os.File
	info     os.FileInfo
	unzip    *gzip.Reader
	lines    lines
	offset   int64          // where reading began
	caches   *cacheRegistry // nil for an uncached reader
	cache    *fileCache
	sequence changelog.Sequence
	resends  resendFilter
	finished bool                       // the unterminated last line has been read
	wants    func(*changelog.Line) bool // reports whether to decode a row line fully; nil means always
}

// openLog opens a log and seeks to a transaction boundary at or before start. If caches is nil, reads bypass the page cache.
func openLog(loc location, start fsm.Position, caches *cacheRegistry) (*log, error) {
	f, err := os.Open(loc.path)
	if err != nil {
		return nil, fmt.Errorf("open change log: %w", err)
	}
	g := &log{loc: loc, file: f, caches: caches, sequence: changelog.Sequence{LastGood: start}}
	if err := g.begin(start); err != nil {
		if cerr := f.Close(); cerr != nil {
			return nil, errors.Join(err, cerr)
		}
		return nil, err
	}
	return g, nil
}

func (g *log) begin(start fsm.Position) error {
	var err error
	g.info, err = g.file.Stat()
	if err != nil {
		return fmt.Errorf("open change log: %w", err)
	}
	if !g.info.Mode().IsRegular() {
		return &dispatcher.StopError{Reason: ReasonInvalidSource, Text: fmt.Sprintf("change log %s is not a regular file", g.loc.path)}
	}
	if g.loc.zipped() {
		g.unzip, err = gzip.NewReader(bufio.NewReaderSize(g.file, readBuffer))
		if err != nil {
			return g.damaged(err)
		}
		g.lines = uncachedLines{newScanner(g.unzip, 0)}
		return nil
	}
	g.offset, g.sequence.LastTS = seek(g.file, g.info.Size(), start)
	if g.caches == nil {
		g.lines = uncachedLines{newScanner(io.NewSectionReader(g.file, g.offset, math.MaxInt64-g.offset), g.offset)}
		return nil
	}
	g.cache, err = g.caches.acquire(g.loc.path, g.file)
	if err != nil {
		return err
	}
	g.lines = &cachedLines{cache: g.cache, file: g.file, pos: readPosition{start: g.offset, end: g.offset}}
	return nil
}

func (g *log) close() error {
	if g.cache != nil {
		g.caches.release(g.loc.path, g.cache)
	}
	if err := g.file.Close(); err != nil {
		return fmt.Errorf("close change log %s: %w", g.loc.path, err)
	}
	return nil
}

// next returns the next line. It returns io.EOF after the last transaction, errIncomplete if the file ends anywhere else,
// and a *dispatcher.StopError for a malformed or out-of-order line.
func (g *log) next() (*changelog.Line, error) {
	g.sequence.Next()
	for {
		text, err := g.nextLine()
		if err != nil {
			return nil, g.translateReadError(err)
		}
		text.text = trim(text.text)
		if len(text.text) == 0 {
			continue
		}
		l, err := g.decode(&text)
		if err != nil || l.Action == "" {
			err = cmp.Or(otherFormat(text.text), err)
		}
		resent := false
		if err == nil {
			resent, err = g.resends.skip(l, text.text)
		}
		if err != nil {
			return nil, g.malformed(err.Error())
		}
		if resent {
			continue
		}
		if why := g.sequence.Accept(l); why != "" {
			return nil, g.malformed(why)
		}
		return l, nil
	}
}

// nextLine also returns a complete last line that lacks its newline, unless the file is followed and may still get one.
func (g *log) nextLine() (line, error) {
	if g.finished {
		return line{}, io.EOF
	}
	text, err := g.lines.next()
	if !errors.Is(err, io.EOF) || g.loc.follow || g.lines.position().partial == 0 {
		return text, err
	}
	rest, err := g.lines.unterminated()
	if err != nil {
		return line{}, err
	}
	rest = trim(rest)
	if len(rest) > 0 && !json.Valid(rest) {
		return line{}, io.EOF
	}
	g.finished = true
	return line{start: g.Offset(), text: rest}, nil
}

func (g *log) endsInsideLine() bool { return g.lines.position().partial > 0 && !g.finished }

func (g *log) decode(text *line) (*changelog.Line, error) {
	if g.wants != nil {
		if l, ok := text.parseHead(); ok && (l.Table == "" || !g.wants(l)) {
			return l, nil
		}
	}
	return changelog.Decode(text.text)
}

func (g *log) translateReadError(err error) error {
	switch {
	case errors.Is(err, io.EOF) && (g.endsInsideLine() || g.sequence.Open != nil || g.resends.active):
		return errIncomplete
	case errors.Is(err, io.EOF):
		return io.EOF
	case errors.Is(err, errLineTooLong):
		return g.malformed(err.Error())
	case g.unzip != nil:
		return g.damaged(err)
	default:
		return fmt.Errorf("read change log %s: %w", g.loc.path, err)
	}
}

// malformed returns a [ReasonMalformed] error for the current line.
func (g *log) malformed(why string) error {
	return g.Stop(changelog.Problem{
		Reason:   ReasonMalformed,
		Text:     why,
		NextStep: "repair the log or capture a new one, then start the dispatcher again",
	})
}

// truncated returns the error for a file that ends prematurely and is not being followed.
func (g *log) truncated() error {
	why := "the file ends inside a transaction, whose C line is missing"
	switch {
	case g.endsInsideLine():
		why = "the file ends inside a line"
	case g.resends.active:
		why = g.resends.notAResend().Error()
	}
	return g.malformed(why + " (truncated; a log that still grows needs ?follow=true)")
}

func (g *log) damaged(err error) error {
	return &dispatcher.StopError{
		Reason: ReasonMalformed,
		Text: fmt.Sprintf("change log %s is damaged or truncated gzip data (%v) after line %d, last good position %s; take a fresh copy",
			g.loc.path, err, g.line(), g.sequence.LastGood),
	}
}

// Stop implements [changelog.Log]. It adds the file, line and offset to a problem.
func (g *log) Stop(p changelog.Problem) *dispatcher.StopError {
	p.Text = fmt.Sprintf("change log %s, line %d (byte offset %d), last good position %s: %s",
		g.loc.path, g.line(), g.lines.position().start, g.sequence.LastGood, p.Text)
	if p.NeedsResync {
		p.NextStep = p.Then("capture a new log")
	}
	return p.Stop()
}

// line returns the 1-based number of the current line, which may be unterminated. It is slow after a seek, because it must
// count the skipped lines.
func (g *log) line() int64 {
	if g.lines == nil {
		return 0
	}
	at := g.lines.position()
	n := at.lines
	if at.partial > 0 {
		n++
	}
	if g.offset == 0 {
		return n
	}
	before := io.NewSectionReader(g.file, 0, g.offset)
	buf := make([]byte, readBuffer)
	for {
		read, err := before.Read(buf)
		n += int64(bytes.Count(buf[:read], []byte{'\n'}))
		if err != nil {
			return n
		}
	}
}

// changed describes how a followed file was removed, replaced or truncated. It returns "" if it was not.
func (g *log) changed() string {
	now, err := os.Stat(g.loc.path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return "was removed"
	case err != nil:
		return "" // unknown; the next poll checks again
	case !os.SameFile(g.info, now):
		return "was replaced by another file"
	case now.Size() < g.lines.position().end:
		return fmt.Sprintf("was truncated to %d bytes, of which %d were read", now.Size(), g.lines.position().end)
	default:
		return ""
	}
}

// Offset returns the byte offset of the current line.
func (g *log) Offset() int64 { return g.lines.position().start }

// ColumnsBefore implements [changelog.Log] by rereading the file from the start.
func (g *log) ColumnsBefore(table fsm.TableRef) ([]string, error) {
	return columnsBefore(g.loc, g.Offset(), table)
}
