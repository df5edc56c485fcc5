package sqltoken

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// A database can lose commits that it has acknowledged: in a failover to an asynchronous standby, in a crash with relaxed
// durability, or when it is restored. Its fence rows go back with its data, and a connection pool hides the event. A guard
// therefore remembers what it last stored in its fence row, and each write requires the row to be at least that far. The row
// may be further, after a commit whose outcome was unknown.

// LostError reports that the database no longer has what the guard has written. Nothing was changed. The owner must claim the
// range again, and continue from the position that the claim returns.
type LostError struct {
	Table string
	// Stored is the resume position that the guard last stored.
	Stored Position
}

// Error names the table and the position.
func (e *LostError) Error() string {
	return fmt.Sprintf("the database has lost commits: %s was written up to position %d/%d, and its fence row has gone back",
		e.Table, e.Stored.TS, e.Stored.Stage)
}

// progress orders the writes under one token. The position alone does not, because all pages of a copy have the same one.
type progress struct {
	resume Position
	// repeats counts the writes that have stored resume again.
	repeats uint64
	// mark is stored with the progress, but does not order it; see [Marker].
	mark string
}

func (p progress) compare(q progress) int {
	return cmp.Or(p.resume.Compare(q.resume), cmp.Compare(p.repeats, q.repeats))
}

// next returns the progress after a write that stores resume.
func (p progress) next(resume Position, mark string) progress {
	if resume == p.resume {
		return progress{resume: resume, repeats: p.repeats + 1, mark: mark}
	}
	return progress{resume: resume, mark: mark}
}

// repeatsSeparator precedes progress.repeats in the session column. A column of its own would need a migration, which the sink's
// account may not be allowed to run. Releases 0.1.0 and 0.2.0 only display the session column, so they can share the table.
const repeatsSeparator = " +"

// markSeparator precedes the mark, which is in the same column, before the repeats.
const markSeparator = " mark="

func encodeSession(session string, p progress) string {
	if p.mark != "" {
		session += markSeparator + p.mark
	}
	if p.repeats == 0 {
		return session
	}
	return session + repeatsSeparator + strconv.FormatUint(p.repeats, 10)
}

func decodeSession(column string) (session string, repeats uint64) {
	session, count, _ := strings.CutLast(column, repeatsSeparator)
	repeats, err := strconv.ParseUint(count, 10, 64)
	if err != nil {
		return column, 0
	}
	return session, repeats
}

// hasLost reports whether the rows that overlap the guard's range are from before its last claim or write.
func (g *Guard) hasLost(overlapping []row) bool {
	if !g.claimed {
		return false
	}
	for _, r := range overlapping {
		order := r.token.Compare(g.token)
		if order > 0 || (order == 0 && (r.released || r.progress().compare(g.stored) >= 0)) {
			return false
		}
	}
	return true
}
