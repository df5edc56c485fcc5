package run

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// lag measures how long ago the source wrote the WAL that the watermark has not passed yet. The watermark is a WAL position, so
// samples of the source's position are needed to convert it to a time.
type lag struct {
	mu      sync.Mutex
	begun   time.Time
	start   uint64      // the watermark while the tables are copied
	copied  time.Time   // when the watermark first advanced
	passed  []walSample // WAL position samples, oldest first
	figures []time.Duration
}

type walSample struct {
	at  time.Time
	end uint64
}

const logEnd = "SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint"

func (p *postgres) sampleLag(ctx context.Context) {
	var end uint64
	if p.upstream.db.QueryRowContext(ctx, logEnd).Scan(&end) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if feed, err := p.admin.Changefeed(ctx, benchFeed, &weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE}); err == nil {
		p.lag.add(time.Now(), end, feed.GetWatermark().GetTs())
	}
}

func (l *lag) add(now time.Time, end, watermark uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.passed = append(l.passed, walSample{now, end})
	switch {
	case l.begun.IsZero():
		l.begun, l.start = now, watermark
		return
	case watermark == l.start:
		return
	case l.copied.IsZero():
		l.copied = now
	}
	at := slices.IndexFunc(l.passed, func(m walSample) bool { return m.end > watermark })
	if at < 0 {
		l.figures = append(l.figures, 0)
		return
	}
	l.figures = append(l.figures, now.Sub(l.passed[at].at))
	l.passed = l.passed[at:]
}

// text formats the lag statistics.
func (l *lag) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.figures) == 0 {
		return "the watermark never advanced"
	}
	all := slices.Sorted(slices.Values(l.figures))
	of := func(quantile float64) time.Duration {
		return all[int(quantile*float64(len(all)-1))].Round(10 * time.Millisecond)
	}
	return fmt.Sprintf("initial copy %.1f s, then median %v, p95 %v, maximum %v (%d samples)",
		l.copied.Sub(l.begun).Seconds(), of(0.5), of(0.95), of(1), len(all))
}
