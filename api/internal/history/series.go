package history

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

const (
	maxSeries      = 50
	defaultPoints  = 300
	maxPoints      = 1000
	defaultRangeMS = 3_600_000
)

// Series serves ListSeries. An unknown name is no error, because history outlives a changefeed.
func (r *Recorder) Series(ctx context.Context, req *weirv1.ListSeriesRequest) (*weirv1.ListSeriesResponse, error) {
	if n := len(req.GetNames()); n == 0 || n > maxSeries {
		return nil, apierror.Malformed("names", "must list 1 to 50 changefeeds or groups")
	}
	untilMS := cmp.Or(req.GetUntilUnixMs(), r.host.Wall())
	sinceMS := cmp.Or(req.GetSinceUnixMs(), max(0, untilMS-defaultRangeMS))
	if err := checkRange(sinceMS, untilMS); err != nil {
		return nil, err
	}
	if err := r.refresh(ctx); err != nil {
		return nil, err
	}
	c := newChart(sinceMS, untilMS, int64(min(cmp.Or(req.GetMaxPoints(), defaultPoints), maxPoints)))
	for _, name := range req.GetNames() {
		c.series[name] = make([]aggregate, c.points)
	}
	c.fill(r.store.snapshot())
	resp := &weirv1.ListSeriesResponse{StartUnixMs: c.startMS, StepMs: c.stepMS}
	for _, name := range req.GetNames() {
		points := c.series[name]
		resp.Series = append(resp.Series, &weirv1.Series{
			Name: name, LagSeconds: column(points, LagSeconds), RowsPerSecond: column(points, RowsPerSecond),
			RetainedWalBytes: column(points, RetainedWALBytes), Shards: column(points, Shards),
			RunningShards: column(points, RunningShards), Workers: column(points, Workers),
		})
	}
	return resp, nil
}

// chart divides a time range into equal steps.
type chart struct {
	startMS, stepMS, points int64
	series                  map[string][]aggregate
}

// newChart starts at a multiple of the step, so that the points keep their values while a client's range slides. That can take
// one more point.
func newChart(sinceMS, untilMS, limit int64) *chart {
	c := &chart{startMS: sinceMS, series: map[string][]aggregate{}}
	c.stepMS = ((untilMS-sinceMS)/max(limit-1, 1)/periodMS + 1) * periodMS
	if limit > 1 {
		c.startMS -= sinceMS % c.stepMS
	}
	c.points = (untilMS-c.startMS)/c.stepMS + 1
	return c
}

// fill uses a summary only if some of the records behind it have been evicted.
func (c *chart) fill(streams [streamCount]contents) {
	var finer []*record
	from := func(unixMS int64) int {
		return sort.Search(len(finer), func(i int) bool { return finer[i].unixMS >= unixMS })
	}
	margin := quarterStream.windowMS()
	for which := sampleStream; which <= quarterStream; which++ {
		records := streams[which].between(c.startMS-margin, c.startMS+c.points*c.stepMS+margin)
		for _, r := range records {
			if which == sampleStream || from(r.unixMS+which.windowMS())-from(r.unixMS) < r.summarized() {
				c.add(r)
			}
		}
		finer = records
	}
}

// add counts a record in every step that it overlaps.
func (c *chart) add(r *record) {
	begin := max(r.unixMS-c.startMS, 0)
	end := min(r.unixMS+r.spanMS()-c.startMS, c.points*c.stepMS)
	if begin >= end {
		return
	}
	for name, sample := range r.samples() {
		points := c.series[string(name)]
		for i := begin / c.stepMS; points != nil && i*c.stepMS < end; i++ {
			points[i].add(&sample, min(end, (i+1)*c.stepMS)-max(begin, i*c.stepMS))
		}
	}
}

// column returns nil if nothing was measured.
func column(points []aggregate, c Column) []float64 {
	var values []float64
	for i := range points {
		if !points[i].has(c) {
			continue
		}
		if values == nil {
			values = slices.Repeat([]float64{-1}, len(points))
		}
		values[i] = math.Round(float64(points[i].values[c])*1000) / 1000 // hides the rounding error of float32
	}
	return values
}
