package changelog

import (
	"bytes"
	"fmt"

	"github.com/weir-project/weir/fsm"
)

// Transaction holds the data of a B line.
type Transaction struct {
	TS    uint64
	begin *Line
}

// CommitTimeMS returns the commit time in Unix milliseconds, or 0 if it is unknown or t is nil. It is parsed lazily, because
// readers skip most transactions.
func (t *Transaction) CommitTimeMS() int64 {
	if t == nil {
		return 0
	}
	return t.begin.CommitTimeMS()
}

// Position returns the transaction's commit position.
func (t *Transaction) Position() fsm.Position { return RowsAt(t.TS) }

// Sequence validates the order of log lines and tracks the open transaction.
type Sequence struct {
	Open      *Transaction // set from the B line through the C line
	committed bool         // the C line of Open has been accepted
	LastTS    uint64       // of the newest B line
	LastGood  fsm.Position // of the newest complete transaction, and at least the start
}

// Next clears Open after its C line. Call it before reading each line.
func (s *Sequence) Next() {
	if s.committed {
		s.Open, s.committed = nil, false
	}
}

// Accept advances past a line. It returns why the line is out of order, or "" if it is valid.
func (s *Sequence) Accept(l *Line) string {
	switch l.Action {
	case "B":
		return s.begin(l)
	case "C":
		return s.commit(l)
	case "M":
		if !l.InTransaction() {
			return ""
		}
		return s.checkInTransaction(l)
	case "I", "U", "D", "T":
		if l.Table == "" {
			return "a row line names no table"
		}
		return s.checkInTransaction(l)
	default:
		return fmt.Sprintf("its action %q is unknown", Clip(l.Action))
	}
}

func (s *Sequence) begin(l *Line) string {
	if s.Open != nil {
		return "a transaction begins inside another one; is the C line of the earlier one missing?"
	}
	ts, err := ParseLSN(l.NextLSN)
	if err != nil {
		return "nextlsn " + err.Error() + " (the plug-in needs include-lsn)"
	}
	if ts <= s.LastTS {
		return fmt.Sprintf("nextlsn %s is not above that of the previous transaction (%d)", l.NextLSN, s.LastTS)
	}
	s.LastTS = ts
	s.Open = &Transaction{TS: ts, begin: l}
	return ""
}

func (s *Sequence) commit(l *Line) string {
	if why := s.checkInTransaction(l); why != "" {
		return why
	}
	if ts, err := ParseLSN(l.NextLSN); l.NextLSN != "" && (err != nil || ts != s.Open.TS) {
		return fmt.Sprintf("nextlsn %q of the C line does not match its B line (%d)", Clip(l.NextLSN), s.Open.TS)
	}
	s.LastGood = s.LastGood.Max(s.Open.Position())
	s.committed = true
	return ""
}

func (s *Sequence) checkInTransaction(l *Line) string {
	if s.Open == nil {
		return fmt.Sprintf("a %s line is outside a transaction (the plug-in needs include-transaction)", l.Action)
	}
	if !bytes.Equal(l.XID, s.Open.begin.XID) {
		return fmt.Sprintf("xid %s does not match the open transaction (%s)", l.XID, s.Open.begin.XID)
	}
	return ""
}
