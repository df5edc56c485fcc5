// Package boltfile checks the structure of a bbolt database without trusting any part of it.
//
// bbolt has checksums only for its two meta pages, and its own consistency check cannot be used on a damaged file: it follows
// offsets through a memory mapping in a goroutine whose faults cannot be recovered, and allocates memory according to the page
// counts that it reads. It also falls back silently to the previous transaction if the newest meta page is invalid, which for
// a Raft server means forgetting a vote or an acknowledged entry.
//
// The package supports what raft-boltdb writes: top-level buckets that contain no other buckets.
package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
)

// The layout of version 2 of bbolt's file format. Numbers have the byte order of the machine.
const (
	magic   = 0xED0CDAED
	version = 2

	pageHeaderSize   = 16 // id (8), flags (2), element count (2), number of overflow pages (4)
	elementSize      = 16
	bucketHeaderSize = 16 // root page (8), sequence (8); the root page is 0 if the bucket's only page follows inline
	metaSize         = 64 // ends with a checksum (8) of the rest

	branchPage    = 1
	leafPage      = 2
	bucketElement = 1

	minPageSize = 512
	// maxDepth is far more than a tree of any real file has. It bounds the recursion.
	maxDepth = 32
)

// File is a database whose meta pages and list of buckets are intact.
type File struct {
	from     io.ReaderAt
	pageSize uint64
	pages    uint64
	// seen holds the pages read so far. A page has one parent, so a second visit proves damage, and no walk can loop.
	seen    map[uint64]bool
	buckets map[string][]byte
}

// Open reads the meta pages and the list of buckets of a file of size bytes. No process may write to the file while it is in use.
func Open(from io.ReaderAt, size int64) (*File, error) {
	f := &File{from: from, seen: map[uint64]bool{}, buckets: map[string][]byte{}}
	newest, err := f.readMeta(0)
	if err != nil {
		return nil, err
	}
	other, err := f.readMeta(newest.pageSize)
	if err != nil {
		return nil, err
	}
	if other.transaction > newest.transaction {
		newest = other
	}
	f.pageSize, f.pages = newest.pageSize, newest.pages
	if f.pages > uint64(max(size, 0))/f.pageSize {
		return nil, fmt.Errorf("it is truncated to %d bytes, and should have %d pages of %d bytes", size, f.pages, f.pageSize)
	}
	err = f.walk(newest.root, keyRange{}, 0, func(e element) error {
		if e.flags != bucketElement || len(e.value) < bucketHeaderSize {
			return fmt.Errorf("the record of bucket %q is invalid", e.key)
		}
		f.buckets[string(e.key)] = e.value
		return nil
	})
	return f, err
}

// Buckets returns the number of buckets.
func (f *File) Buckets() int { return len(f.buckets) }

// Walk checks every page of a bucket, and calls visit for each record in key order. A bucket can be walked once.
func (f *File) Walk(bucket string, visit func(key, value []byte) error) error {
	header, ok := f.buckets[bucket]
	if !ok {
		return fmt.Errorf("the bucket %q is missing", bucket)
	}
	visitRecord := func(e element) error {
		if e.flags != 0 {
			return fmt.Errorf("the record %x has the flags %#x", e.key, e.flags)
		}
		return visit(e.key, e.value)
	}
	if root := binary.NativeEndian.Uint64(header); root != 0 {
		return f.walk(root, keyRange{}, 0, visitRecord)
	}
	inline, err := parsePage(header[bucketHeaderSize:], keyRange{})
	if err == nil && (inline.isBranch || inline.size != len(header)-bucketHeaderSize) {
		err = errors.New("its type or size is wrong")
	}
	if err != nil {
		return fmt.Errorf("the page of bucket %q: %w", bucket, err)
	}
	return inline.visit(visitRecord)
}

type meta struct{ pageSize, root, pages, transaction uint64 }

// readMeta rejects an invalid meta page even if the other one is valid. The data fits in one disk sector, so a power failure
// cannot leave it partly written.
func (f *File) readMeta(offset uint64) (meta, error) {
	data := make([]byte, metaSize)
	if _, err := f.from.ReadAt(data, int64(offset+pageHeaderSize)); err != nil {
		return meta{}, fmt.Errorf("read the meta page at offset %d: %w", offset, err)
	}
	order := binary.NativeEndian
	m := meta{
		pageSize: uint64(order.Uint32(data[8:])), root: order.Uint64(data[16:]), pages: order.Uint64(data[40:]),
		transaction: order.Uint64(data[48:]),
	}
	sum := fnv.New64a()
	_, _ = sum.Write(data[:metaSize-8]) // never returns an error
	if order.Uint32(data) != magic || order.Uint32(data[4:]) != version || order.Uint64(data[metaSize-8:]) != sum.Sum64() ||
		m.pageSize < minPageSize {
		return meta{}, fmt.Errorf("the meta page at offset %d is invalid", offset)
	}
	return m, nil
}

func (f *File) walk(id uint64, keys keyRange, depth int, visit func(element) error) error {
	if depth > maxDepth {
		return fmt.Errorf("page %d is more than %d levels below its root", id, maxDepth)
	}
	p, err := f.readPage(id, keys)
	if err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	if !p.isBranch {
		return p.visit(visit)
	}
	for i, e := range p.elements {
		below := keyRange{from: e.key, before: keys.before}
		if i+1 < len(p.elements) {
			below.before = p.elements[i+1].key
		}
		if err := f.walk(e.child, below, depth+1, visit); err != nil {
			return err
		}
	}
	return nil
}

func (f *File) readPage(id uint64, keys keyRange) (page, error) {
	if id < 2 || id >= f.pages {
		return page{}, fmt.Errorf("the file has %d pages", f.pages)
	}
	offset := int64(id * f.pageSize)
	header := make([]byte, pageHeaderSize)
	if _, err := f.from.ReadAt(header, offset); err != nil {
		return page{}, err
	}
	count := 1 + uint64(binary.NativeEndian.Uint32(header[12:]))
	if binary.NativeEndian.Uint64(header) != id || count > f.pages-id {
		return page{}, errors.New("its header is invalid")
	}
	for i := id; i < id+count; i++ {
		if f.seen[i] {
			return page{}, errors.New("it is in use twice")
		}
		f.seen[i] = true
	}
	data := make([]byte, count*f.pageSize)
	if _, err := f.from.ReadAt(data, offset); err != nil {
		return page{}, err
	}
	return parsePage(data, keys)
}

// keyRange holds the keys that a page may contain. A nil bound is open.
type keyRange struct{ from, before []byte }

func (r keyRange) contains(key []byte) bool {
	return bytes.Compare(key, r.from) >= 0 && (r.before == nil || bytes.Compare(key, r.before) < 0)
}

type page struct {
	isBranch bool
	elements []element
	size     int // bytes in use
}

// element is a record of a leaf page, with flags and a value, or a child of a branch page.
type element struct {
	key, value []byte
	flags      uint32
	child      uint64
}

func (p page) visit(visit func(element) error) error {
	for _, e := range p.elements {
		if err := visit(e); err != nil {
			return err
		}
	}
	return nil
}

// parsePage relies on bbolt writing the keys and values directly after the element headers, in order and without padding. A
// damaged count, offset or size therefore contradicts the offset of an element, instead of hiding records.
func parsePage(data []byte, keys keyRange) (page, error) {
	if len(data) < pageHeaderSize {
		return page{}, errors.New("it has no header")
	}
	order := binary.NativeEndian
	kind, count := order.Uint16(data[8:]), uint64(order.Uint16(data[10:]))
	p := page{isBranch: kind == branchPage}
	next := pageHeaderSize + count*elementSize
	if (kind != leafPage && kind != branchPage) || (p.isBranch && count == 0) || next > uint64(len(data)) {
		return page{}, errors.New("its type or element count is invalid")
	}
	for i := range count {
		at := pageHeaderSize + i*elementSize
		field := func(n uint64) uint64 { return uint64(order.Uint32(data[at+4*n:])) }
		e := element{flags: uint32(field(0))}
		offset, keySize, valueSize := field(1), field(2), field(3)
		if p.isBranch {
			e = element{child: order.Uint64(data[at+8:])}
			offset, keySize, valueSize = field(0), field(1), 0
		}
		end := next + keySize + valueSize
		if at+offset != next || keySize == 0 || end > uint64(len(data)) {
			return page{}, fmt.Errorf("the offset or size of element %d is invalid", i)
		}
		e.key, e.value = data[next:next+keySize], data[next+keySize:end]
		if !keys.contains(e.key) || (i > 0 && bytes.Compare(p.elements[i-1].key, e.key) >= 0) {
			return page{}, fmt.Errorf("the key of element %d is out of order", i)
		}
		p.elements = append(p.elements, e)
		next = end
	}
	p.size = int(next)
	return p, nil
}
