package fsm

import (
	"strings"

	"github.com/weir-project/weir/fsm/internal/wire"
)

// requestRow is a Request as the state retains it. Verdicts are many and rarely read, so they stay encoded: a decoded
// batch is several times larger, and full of pointers for the garbage collector to scan.
type requestRow struct {
	ID                  RequestID
	Seq, TimeMS, KeptMS uint64
	encoded             string
}

func newRequestRow(r *Request, encoded string) requestRow {
	return requestRow{ID: r.ID, Seq: r.Seq, TimeMS: r.TimeMS, KeptMS: r.KeptMS, encoded: encoded}
}

// encodeRequest encodes a request for retention. To save allocations, it packs consecutive rows into shared blocks. Rows are
// evicted in the order in which they were stored, so a block becomes garbage soon after its first row does.
func (s *State) encodeRequest(r *Request) requestRow {
	const maxBlock = 4096
	s.hash.coder.Reset()
	r.code(&s.hash.coder)
	encoded := s.hash.coder.Bytes()
	if old := s.requestBlock; old == nil || old.Cap()-old.Len() < len(encoded) {
		size := len(encoded) // the first block holds one row, because a fork for a dry run stores no more
		if old != nil {
			size = max(size, maxBlock)
		}
		s.requestBlock = &strings.Builder{}
		s.requestBlock.Grow(size)
	}
	start := s.requestBlock.Len()
	s.requestBlock.Write(encoded)
	return newRequestRow(r, s.requestBlock.String()[start:])
}

// code has the format of Request.code. A decoder must hold exactly one row.
func (r *requestRow) code(c *wire.Coder) {
	if !c.Decoding() {
		c.Raw(r.encoded)
		return
	}
	var request Request
	request.code(c)
	*r = newRequestRow(&request, string(c.Bytes()))
}

func (r *requestRow) decode() (request Request) {
	c := wire.NewDecoder([]byte(r.encoded))
	request.code(&c)
	return request
}
