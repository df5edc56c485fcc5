package postgres

import (
	"context"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
)

// Every reader checks the event triggers when it opens, which takes longer than the rest of opening it. The dispatchers that start
// together on an agent therefore share one check.
//
// A reader accepts the result only if the check began after its own placement had begun to start, with the same URI and on the same
// server. It could have made that very check itself, had its claim been faster. A result is thus never older than a start, and needs
// no invalidation. A failure is not shared.

// logicalClock orders events within the process.
type logicalClock struct{ last atomic.Uint64 }

func (m *logicalClock) now() uint64 { return m.last.Add(1) }

// triggerCheck is the latest successful check of a changefeed's event triggers.
type triggerCheck struct {
	turn  semaphore // guards the other fields
	began uint64    // 0 if there is none
	found triggers
}

// checkTriggersSince is checkTrigger for pgoutput, but accepts the result of a check that began after the moment since.
func (s *Source) checkTriggersSince(ctx context.Context, conn *pgconn.PgConn, u *upstream, since uint64) (triggers, error) {
	latest := &u.triggerCheck
	if err := latest.turn.acquire(ctx); err != nil {
		return triggers{}, err
	}
	defer latest.turn.release()
	if latest.began > since {
		return latest.found, nil
	}
	began := s.logicalClock.now()
	latest.began = 0
	installed, err := readInstallation(ctx, conn)
	if err != nil {
		return triggers{}, u.loc.translateError(findTriggers, err)
	}
	if err := u.loc.checkInstallation(ctx, conn, &installed, pgoutput); err != nil {
		return triggers{}, err
	}
	latest.began, latest.found = began, installed.triggers
	return latest.found, nil
}

// startOf returns the moment at which a placement began to start, if this is its first reader. For any other it returns the present.
func (s *Source) startOf(placement *placementTimeline) uint64 {
	if placement != nil {
		if began := placement.began.Swap(0); began != 0 {
			return began
		}
	}
	return s.logicalClock.now()
}
