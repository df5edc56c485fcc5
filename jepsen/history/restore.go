package history

// Restore records that from time At on, the cluster continued from an earlier state that ended at log entry Index.
type Restore struct {
	At    int64  `json:"at"`
	Index uint64 `json:"index"`
}

// Restores are those of one run, in order. A restore reuses log indexes, so the checkers compare positions instead.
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

// Position maps a log index that was observed at a time to a number that never goes back. An entry that survived a restore
// keeps its position, and the entries written after a restore come after all that it lost.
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

// Rebase replaces the indexes in the responses by positions. After a restore, REQUEST_TOO_OLD means that the outcome is unknown,
// unless the restored state holds the request's verdict: then the rejection stays, and contradicts that verdict.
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
