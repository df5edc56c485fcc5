package history

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
)

// The encoding of a record is in docs/reference/formats.md.
const (
	// magic is not valid UTF-8, so the text of an event cannot pass for a record while a reader skips damage.
	magic      = "\xffWH1"
	headerSize = 37
	maxPayload = 1 << 20
	// maxUnixMS is in the year 10889. Limiting times to it keeps their sums and differences from overflowing.
	maxUnixMS = 1 << 48
)

// stream is a kind of record. Each has its own file and size limit, so that one kind cannot evict another.
type stream uint8

const (
	eventStream stream = iota
	concernStream
	sampleStream
	minuteStream
	quarterStream
	streamCount
)

func (s stream) file() string {
	return [streamCount]string{"events", "concerns", "samples", "samples-1m", "samples-15m"}[s]
}

// limit bounds the total cost of the stream's records.
func (s stream) limit() int { return [streamCount]int{16, 1, 3, 6, 6}[s] << 20 }

// key identifies a record within its stream, and orders records by time.
type key struct {
	unixMS int64
	id     uint64
}

func (k key) compare(other key) int {
	return cmp.Or(cmp.Compare(k.unixMS, other.unixMS), cmp.Compare(k.id, other.id))
}

// record is immutable once it is in a store.
type record struct {
	key
	// index is the log index up to which the writer had derived events or observed concerns; 0 in samples.
	index   uint64
	payload []byte
	// sequence numbers the records in the order in which this process has received them. Like loaded, it is not encoded.
	sequence uint64
	stream   stream
	loaded   bool // it came from this server's file
}

// recordOverhead approximates the memory that a record takes besides its payload. It exceeds headerSize, so a limit on the
// cost also bounds the file.
const recordOverhead = 100

func (r *record) cost() int { return len(r.payload) + recordOverhead }

func (r *record) appendTo(b []byte) []byte {
	start := len(b)
	b = append(b, magic+"\x00\x00\x00\x00"...)
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.payload)))
	b = append(b, byte(r.stream))
	b = binary.BigEndian.AppendUint64(b, uint64(r.unixMS))
	b = binary.BigEndian.AppendUint64(b, r.id)
	b = binary.BigEndian.AppendUint64(b, r.index)
	b = append(b, r.payload...)
	binary.BigEndian.PutUint32(b[start+4:], crc32.ChecksumIEEE(b[start+8:]))
	return b
}

// parseRecords returns the intact records in data, and the number of other bytes.
func parseRecords(data []byte) (records []*record, skipped int) {
	for len(data) > 0 {
		r := parseRecord(data)
		if r == nil {
			data = data[1:]
			skipped++
			continue
		}
		records = append(records, r)
		data = data[headerSize+len(r.payload):]
	}
	return records, skipped
}

// parseRecord returns nil unless data begins with an intact record of a known stream.
func parseRecord(data []byte) *record {
	if len(data) < headerSize || string(data[:len(magic)]) != magic {
		return nil
	}
	size, unixMS := binary.BigEndian.Uint32(data[8:]), binary.BigEndian.Uint64(data[13:])
	if size > maxPayload || int(size) > len(data)-headerSize || stream(data[12]) >= streamCount || unixMS > maxUnixMS {
		return nil
	}
	data = data[:headerSize+size]
	if binary.BigEndian.Uint32(data[4:]) != crc32.ChecksumIEEE(data[8:]) {
		return nil
	}
	return &record{
		unixMS: int64(unixMS), id: binary.BigEndian.Uint64(data[21:]),
		stream: stream(data[12]), index: binary.BigEndian.Uint64(data[29:]), payload: bytes.Clone(data[headerSize:]),
	}
}
