package fsm

import (
	"fmt"
	"strconv"
	"strings"
)

// Epochs, operator ids and incarnations are tokens: numbers that are never issued twice, even after a restore from backup. The
// high bits hold the generation (wall-clock minutes, raised by every restore) and the low bits a sequence. Tokens stay below 2^63
// because SQL integers are signed. A sequence that overflows carries into the generation. That is harmless: issuing 2^36 tokens
// takes longer than a minute, so a later restore still gets a higher generation.
//
//	63 62           36 35                 0
//	 0 | generation 27 |    sequence 36    |
const (
	// SequenceBits is the width of the sequence part of every token.
	SequenceBits = 36
	// GenerationBits is the width of the generation part; 2^27 minutes end in the year 2225.
	GenerationBits = 27
	// MaxGeneration is the largest generation that a token can carry.
	MaxGeneration Generation = 1<<GenerationBits - 1

	sequenceMask = 1<<SequenceBits - 1
)

// Generation increases with each bootstrap, restore and recovery of the cluster.
type Generation uint64

// Epoch identifies a placement. Epochs come from one cluster-wide sequence, strictly increase per dispatcher and are never
// reused; an epoch is the first half of the fencing token at sinks. Zero means none.
type Epoch uint64

// OpID identifies an operator. Operator ids come from the same sequence as epochs. Zero means none.
type OpID uint64

// Incarnation identifies one registration of a node and is never reused. The sequence is dense so that ticks can use a
// bitmap. Zero means none.
type Incarnation uint64

// DispatcherID identifies a dispatcher. A move keeps the id, while a split or merge creates new ones. Zero means none.
type DispatcherID uint64

// ChangefeedID identifies a changefeed; a name that is used again gets a new number. Zero means none.
type ChangefeedID uint64

// TableID identifies a table of a changefeed. A renamed table gets a new id; see [TableRename].
type TableID int64

// NodeName identifies a worker across its incarnations.
type NodeName string

// ServerID is the stable identity of a control-plane server.
type ServerID string

// RequestID identifies a client request across retries. It has at most [MaxRequestID] bytes; an empty id disables
// deduplication.
type RequestID string

// MaxRequestID is the longest request id, in bytes.
const MaxRequestID = 64

func token(g Generation, sequence uint64) uint64 { return uint64(g)<<SequenceBits + sequence }

func tokenString(v uint64) string {
	return strconv.FormatUint(v>>SequenceBits, 10) + "." + strconv.FormatUint(v&sequenceMask, 10)
}

// ParseToken reads an epoch, op id or incarnation as it is printed: GENERATION.SEQUENCE, or one plain number.
func ParseToken(s string) (uint64, error) {
	g, q, dotted := strings.Cut(s, ".")
	if !dotted {
		v, err := strconv.ParseUint(s, 10, 63)
		if err != nil {
			return 0, fmt.Errorf("parse token %s: want GENERATION.SEQUENCE or a number below 2^63", quote(s))
		}
		return v, nil
	}
	gen, gerr := strconv.ParseUint(g, 10, GenerationBits)
	seq, serr := strconv.ParseUint(q, 10, SequenceBits)
	if gerr != nil || serr != nil {
		return 0, fmt.Errorf("parse token %s: want GENERATION.SEQUENCE", quote(s))
	}
	return token(Generation(gen), seq), nil
}

// String returns generation.sequence.
func (e Epoch) String() string { return tokenString(uint64(e)) }

// Generation returns the generation in which e was issued.
func (e Epoch) Generation() Generation { return Generation(e >> SequenceBits) }

// String returns generation.sequence.
func (o OpID) String() string { return tokenString(uint64(o)) }

// String returns generation.sequence.
func (i Incarnation) String() string { return tokenString(uint64(i)) }

// Generation returns the generation in which i was issued.
func (i Incarnation) Generation() Generation { return Generation(i >> SequenceBits) }
