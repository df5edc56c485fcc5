package history

// Restore records that from time At on, the cluster continued from an earlier state that ended at log entry Index.
type Restore struct {
	At    int64  `json:"at"`
	Index uint64 `json:"index"`
}

// Restores lists the restores of one run, in order.
//
// A restore discards the end of the log, and the cluster then uses those indexes again. The checkers need to order all entries
// of a run, so they compare positions instead: an entry's index plus generationStride for each restore before it was written.
type Restores []Restore

// generationStride is more entries than any run writes.
const generationStride = 1_000_000_000

// Before counts the restores up to a time.
func (rs Restores) Before(at int64) (n int) {
	for n < len(rs) && rs[n].At <= at {
		n++
	}
	return n
}

// Position returns the position of the entry that had the given index at a time. An entry that survived a restore keeps its
// position, and the entries written after a restore come after all that the restore discarded.
func (rs Restores) Position(at int64, index uint64) uint64 {
	n := rs.Before(at)
	for n > 0 && index <= rs[n-1].Index {
		n--
	}
	return uint64(n)*generationStride + index
}

// Lost reports whether a restore up to a time has discarded the entry at a position.
func (rs Restores) Lost(at int64, position uint64) bool {
	return rs.Position(at, position%generationStride) != position
}

// Rebase replaces the log indexes in the responses by positions.
//
// A restored cluster rejects a request from before the restore with REQUEST_TOO_OLD if it has no verdict for it. Rebase turns
// that outcome into unknown. If the request's verdict survived the restore, the cluster should have returned it. The rejection
// is then left as it is, so that the checkers report the contradiction.
func (rs Restores) Rebase(ops []*Operation) {
	decidedAt := map[string]uint64{}
	var tooOld []*Operation
	for _, op := range ops {
		op.Answer.Index = rs.Position(op.Return, op.Answer.Index)
		if op.Answer.Reason == "REQUEST_TOO_OLD" && rs.Before(op.Return) > 0 {
			tooOld = append(tooOld, op)
		} else if op.Answer.Outcome.Acknowledged() {
			decidedAt[op.Request] = op.Answer.Index
		}
	}
	for _, op := range tooOld {
		if position, decided := decidedAt[op.Request]; !decided || rs.Lost(op.Return, position) {
			op.Answer.Outcome = Unknown
		}
	}
}
