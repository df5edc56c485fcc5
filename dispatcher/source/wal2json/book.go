package wal2json

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"sync"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
)

const (
	// pageSize is how much of a file is read at once.
	pageSize = 64 << 10
	// pagesKept bounds what is remembered of a file: 4 MiB of text, and about as much for what its lines begin with.
	pagesKept = 64
)

// books are the files that readers of this process have open.
type books struct {
	mu sync.Mutex
	of map[string]*book // by path
}

// book is a change log that many read, one for each span: a node has hundreds of dispatchers of one log, and what they all do
// for each line would leave time for nothing else. So a line is read and looked at once, by whoever comes to it first.
type book struct {
	info    os.FileInfo // of the file when it was opened last
	readers int
	index   tableIndex
	pages   *lru.Cache[int64, *page] // by offset in the file, in sizes of a page
}

// borrow returns the book of an open file, which has to be given back. A file that has shrunk is another one.
func (b *books) borrow(path string, file *os.File) (*book, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	info, err := file.Stat() // here, so that the sizes of many who begin at once grow
	if err != nil {
		return nil, fmt.Errorf("open change log: %w", err)
	}
	k := b.of[path]
	if k == nil || !os.SameFile(k.info, info) || info.Size() < k.info.Size() {
		pages, err := lru.New[int64, *page](pagesKept)
		if err != nil {
			return nil, fmt.Errorf("remember pages of %s: %w", path, err)
		}
		k = &book{pages: pages}
		b.of[path] = k // readers of the file that had this name keep theirs
	}
	k.info = info
	k.readers++
	return k, nil
}

func (b *books) giveBack(path string, k *book) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if k.readers--; k.readers == 0 && b.of[path] == k {
		delete(b.of, path)
	}
}

// page returns the page with the lines that begin between number and number+1 page sizes.
func (k *book) page(number int64) *page {
	if known, there := k.pages.Get(number); there {
		return known
	}
	fresh := &page{until: (number + 1) * pageSize}
	if known, there, _ := k.pages.PeekOrAdd(number, fresh); there {
		return known
	}
	return fresh
}

// page holds lines that follow each other. The last page of a growing file grows, too.
type page struct {
	until int64 // no line begins here or later

	mu    sync.Mutex
	lines []line
	next  int64 // offset behind them
	rest  int64 // bytes of a line that has no end yet
}

// line is a line of a log, without its end. It is never changed.
type line struct {
	start  int64
	text   []byte
	looked bool            // head is known
	head   *changelog.Line // nil: only changelog.Decode can tell
}

// beginning is what [changelog.Head] makes of the line.
func (l *line) beginning() (*changelog.Line, bool) {
	if l.looked {
		return l.head, l.head != nil
	}
	return changelog.Head(l.text)
}

// from returns the lines from offset at on, where a line begins. If there are none, rest is how much there is of the next one.
func (p *page) from(file io.ReaderAt, at int64) (lines []line, rest int64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.lines) == 0 || at < p.lines[0].start { // nobody has begun so early in the page
		p.lines, p.next = nil, at
	}
	i := p.index(at)
	if i == len(p.lines) {
		err = p.read(file)
		i = p.index(at)
	}
	if lines = slices.Clip(p.lines[i:]); len(lines) > 0 {
		return lines, 0, nil // what is wrong behind them is found again there
	}
	return nil, p.rest, err
}

func (p *page) index(at int64) int {
	i, _ := slices.BinarySearchFunc(p.lines, at, func(l line, at int64) int { return cmp.Compare(l.start, at) })
	return i
}

// read looks for further lines.
func (p *page) read(file io.ReaderAt) error {
	if n, err := file.ReadAt(make([]byte, 1), p.next); n == 0 && errors.Is(err, io.EOF) { // mostly so, when a file is followed
		p.rest = 0
		return nil
	}
	s := newScanner(io.NewSectionReader(file, p.next, math.MaxInt64-p.next), p.next)
	for p.next < p.until {
		text, err := s.next()
		p.rest = s.end() - p.next
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		l := line{start: s.start, text: slices.Clone(text), looked: true}
		if head, ok := changelog.Head(l.text); ok {
			l.head = head
		}
		p.lines, p.next, p.rest = append(p.lines, l), s.end(), 0
	}
	return nil
}

// bookmark is where a reader of a book is.
type bookmark struct {
	book  *book
	file  io.ReaderAt
	lines []line // read already
	place place
}

func (m *bookmark) next() (line, error) {
	if len(m.lines) == 0 {
		at := m.place.end - m.place.rest
		lines, rest, err := m.book.page(at/pageSize).from(m.file, at)
		if err != nil {
			return line{}, err // the place stays, so that the next try goes on there
		}
		m.lines, m.place.rest = lines, rest
		if len(m.lines) == 0 {
			m.place.start, m.place.end = at, at+m.place.rest
			return line{}, io.EOF
		}
	}
	l := m.lines[0]
	m.lines = m.lines[1:]
	m.place = place{start: l.start, end: l.start + int64(len(l.text)) + 1, lines: m.place.lines + 1}
	return l, nil
}

func (m *bookmark) where() place { return m.place }
