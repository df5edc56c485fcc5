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

	"github.com/weir-project/weir/dispatcher/internal/changelog"
)

const (
	// pageSize is how much of a file is read at once.
	pageSize = 64 << 10
	// maxCachedPages bounds a file's cache to 4 MiB of text, and about as much again for the parsed line heads.
	maxCachedPages = 64
)

// cacheRegistry holds the caches of the files that a Source has open.
type cacheRegistry struct {
	mu     sync.Mutex
	byPath map[string]*fileCache
}

// fileCache is the page cache that all readers of one change log share. A node can run hundreds of dispatchers on one log,
// and parsing each line in all of them would use all its CPU. The first reader to reach a line reads it and parses its head.
type fileCache struct {
	info    os.FileInfo // as of the latest acquire
	readers int
	index   tableIndex
	pages   *lru.Cache[int64, *page] // keyed by offset / pageSize
}

// acquire returns the cache for an open file. The caller must release it. A file that has shrunk gets a new cache.
func (r *cacheRegistry) acquire(path string, file *os.File) (*fileCache, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	info, err := file.Stat() // under the lock, so that concurrent callers do not see the size decrease
	if err != nil {
		return nil, fmt.Errorf("open change log: %w", err)
	}
	cache := r.byPath[path]
	if cache == nil || !os.SameFile(cache.info, info) || info.Size() < cache.info.Size() {
		pages, err := lru.New[int64, *page](maxCachedPages)
		if err != nil {
			return nil, fmt.Errorf("create page cache for %s: %w", path, err)
		}
		cache = &fileCache{pages: pages}
		r.byPath[path] = cache // readers of the replaced file keep their cache
	}
	cache.info = info
	cache.readers++
	return cache, nil
}

func (r *cacheRegistry) release(path string, cache *fileCache) {
	r.mu.Lock()
	defer r.mu.Unlock()
	cache.readers--
	if cache.readers == 0 && r.byPath[path] == cache {
		delete(r.byPath, path)
	}
}

// page returns the page of the lines that start in [number*pageSize, (number+1)*pageSize).
func (c *fileCache) page(number int64) *page {
	if known, cached := c.pages.Get(number); cached {
		return known
	}
	fresh := &page{until: (number + 1) * pageSize}
	if known, cached, _ := c.pages.PeekOrAdd(number, fresh); cached {
		return known
	}
	return fresh
}

// page holds consecutive lines. The last page grows with the file.
type page struct {
	until int64 // all lines start before this offset

	mu      sync.Mutex
	lines   []line
	next    int64 // offset after the last line
	partial int64 // length of the unterminated line at next
}

// line is an immutable log line without its newline.
type line struct {
	start      int64
	text       []byte
	headParsed bool
	head       *changelog.Line // nil if the line needs changelog.Decode
}

// parseHead returns the result of [changelog.Head], from the cache if possible.
func (l *line) parseHead() (*changelog.Line, bool) {
	if l.headParsed {
		return l.head, l.head != nil
	}
	return changelog.Head(l.text)
}

// from returns the page's lines from the offset at, which must be the start of a line. It reads from the file if the page
// has none yet. If the file has no complete line there either, rest is the length of the unterminated one.
func (p *page) from(file io.ReaderAt, at int64) (lines []line, rest int64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.lines) == 0 || at < p.lines[0].start { // this part of the page is not cached
		p.lines, p.next = nil, at
	}
	i := p.index(at)
	if i == len(p.lines) {
		err = p.read(file)
		i = p.index(at)
	}
	lines = slices.Clip(p.lines[i:])
	if len(lines) > 0 {
		return lines, 0, nil // an error recurs when the reader reaches it
	}
	return nil, p.partial, err
}

func (p *page) index(at int64) int {
	i, _ := slices.BinarySearchFunc(p.lines, at, func(l line, at int64) int { return cmp.Compare(l.start, at) })
	return i
}

// read appends further lines from the file.
func (p *page) read(file io.ReaderAt) error {
	if n, err := file.ReadAt(make([]byte, 1), p.next); n == 0 && errors.Is(err, io.EOF) { // the common case when following a file
		p.partial = 0
		return nil
	}
	s := newScanner(io.NewSectionReader(file, p.next, math.MaxInt64-p.next), p.next)
	for p.next < p.until {
		text, err := s.next()
		p.partial = s.end() - p.next
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		l := line{start: s.start, text: slices.Clone(text), headParsed: true}
		if head, ok := changelog.Head(l.text); ok {
			l.head = head
		}
		p.lines = append(p.lines, l)
		p.next = s.end()
		p.partial = 0
	}
	return nil
}

// cachedLines reads lines through a fileCache.
type cachedLines struct {
	cache *fileCache
	file  io.ReaderAt
	lines []line // fetched but not yet returned
	pos   readPosition
}

func (c *cachedLines) next() (line, error) {
	if len(c.lines) == 0 {
		at := c.pos.end - c.pos.partial
		lines, rest, err := c.cache.page(at/pageSize).from(c.file, at)
		if err != nil {
			return line{}, err // pos is unchanged, so a retry resumes there
		}
		c.lines, c.pos.partial = lines, rest
		if len(c.lines) == 0 {
			c.pos.start, c.pos.end = at, at+c.pos.partial
			return line{}, io.EOF
		}
	}
	l := c.lines[0]
	c.lines = c.lines[1:]
	c.pos = readPosition{start: l.start, end: l.start + int64(len(l.text)) + 1, lines: c.pos.lines + 1}
	return l, nil
}

func (c *cachedLines) position() readPosition { return c.pos }

func (c *cachedLines) unterminated() ([]byte, error) {
	return io.ReadAll(io.NewSectionReader(c.file, c.pos.start, c.pos.partial))
}
