package run

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// The workload shard-resize is shard-fencing for an outbox whose group is resized without a break. Its shards come and go, so the evidence
// is checked by key: every count divides outboxKeys, and a record of a shard stands for one record of each of its keys.

const (
	outboxKeys     = 24
	deliveriesFile = "deliveries.json"
)

// outboxCounts includes neighbors that are no multiples of each other.
var outboxCounts = []uint32{3, 4, 6, 8, 12, 24}

// ShardResize runs an outbox under the faults of [ShardFencing] while its group is split, merged and resized. It also checks that every
// event is delivered once, in the order of its key.
//
// In the control run, the workers ignore the end of their leases, and the fence ignores shards of other counts. The checkers must find
// stale writes there.
func ShardResize(ctx context.Context, o *Options) error { return resizedOutbox.run(ctx, o) }

// keysOf returns the units of evidence that a shard stands for. The workers of an outbox record their shards as NUMBER/COUNT.
func keysOf(shard string) (keys []string) {
	first, rest, resizable := strings.Cut(shard, "/")
	if !resizable {
		return []string{shard}
	}
	number, _ := strconv.Atoi(first)
	count, _ := strconv.Atoi(rest)
	for key := number; key < outboxKeys; key += max(count, 1) {
		keys = append(keys, strconv.Itoa(key))
	}
	return keys
}

// keysOfListed is keysOf for a shard that the cluster lists.
func (u *shardSetup) keysOfListed(s *weirv1.Shard) []string {
	if !u.resizes {
		return []string{s.GetName()}
	}
	return keysOf(fmt.Sprintf("%s/%d", s.GetName(), s.GetCount()))
}

// resizeTasks returns the producer of events, and the requests that change the shards. Most of those are rejected or fail during some
// fault, so the schedule requires minimum counts.
func (f *shardFencing) resizeTasks() []task {
	resizes, reshards := rand.New(rand.NewPCG(f.Seed, 0x5e5)), rand.New(rand.NewPCG(f.Seed, 0x5e6))
	pace := time.Second
	if f.control { // an anomaly needs a change that meets a partition
		pace /= 4
	}
	return []task{
		every(200*time.Millisecond, func(ctx context.Context) {
			_, _ = f.store.db.ExecContext(ctx, "SELECT produce($1)", outboxKeys) // the checker reads what was committed
		}),
		every(8*pace, func(ctx context.Context) { f.resize(ctx, outboxCounts[resizes.IntN(len(outboxCounts))]) }),
		every(3*pace, func(ctx context.Context) { f.reshard(ctx, reshards) }),
	}
}

func (f *shardFencing) resize(ctx context.Context, count uint32) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, _ = weirv1.NewGroupsClient(f.admin).ResizeGroup(ctx, &weirv1.ResizeGroupRequest{Name: shardGroup, Count: count})
}

// reshard splits a random shard, or merges it with its other half.
func (f *shardFencing) reshard(ctx context.Context, r *rand.Rand) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	shards, _ := f.shards(ctx)
	if len(shards) == 0 {
		return
	}
	shard := shards[r.IntN(len(shards))]
	request := &weirv1.ReshardRequest{Dispatchers: []uint64{shard.GetDispatcher()}, Count: 2 * shard.GetCount()}
	if outboxKeys%request.GetCount() != 0 || r.IntN(2) == 0 {
		number, _ := strconv.ParseUint(shard.GetName(), 10, 32)
		count := shard.GetCount()
		other := strconv.FormatUint((number+uint64(count/2))%uint64(count), 10)
		i := slices.IndexFunc(shards, func(s *weirv1.Shard) bool { return count%2 == 0 && s.GetName() == other && s.GetCount() == count })
		if i < 0 || (!f.control && (!shard.GetWorking() || !shards[i].GetWorking())) { // the working half would wait for the other
			return
		}
		request.Dispatchers, request.Count = append(request.GetDispatchers(), shards[i].GetDispatcher()), shard.GetCount()/2
	}
	_, _ = weirv1.NewGroupsClient(f.admin).Reshard(ctx, request)
}

// deliveries holds the ids of each key's events, in the order in which they were produced and delivered.
type deliveries struct {
	Produced  map[int][]int64 `json:"produced"`
	Delivered map[int][]int64 `json:"delivered"`
	// Shards lists the shards that have written, as NUMBER/COUNT, in the order of their tokens.
	Shards []string `json:"shards"`
}

func (f *shardFencing) awaitEmptyOutbox(ctx context.Context) error {
	return sleep.Until(ctx, time.Minute, func() error {
		var waiting int
		err := f.store.db.QueryRowContext(ctx, "SELECT count(*) FROM outbox").Scan(&waiting)
		if err == nil && waiting > 0 {
			return fmt.Errorf("%d events are still in the outbox", waiting)
		}
		return err
	})
}

func (f *shardFencing) saveDeliveries(ctx context.Context) error {
	var text []byte
	err := f.store.db.QueryRowContext(ctx, `SELECT json_build_object(
		'produced', (SELECT json_object_agg(key, ids) FROM (SELECT key, json_agg(id ORDER BY id) ids FROM produced GROUP BY key) p),
		'delivered', (SELECT json_object_agg(key, ids) FROM (SELECT key, json_agg(id ORDER BY n) ids FROM delivered GROUP BY key) d),
		'shards', (SELECT json_agg(shard ORDER BY token) FROM (SELECT DISTINCT shard, token FROM commits) c))`).Scan(&text)
	return errors.Join(err, os.WriteFile(f.path(deliveriesFile), text, 0o600))
}

func (d *deliveries) check() *checker.Report {
	r := &checker.Report{Check: "every event is delivered once, in the order of its key"}
	for key := range outboxKeys {
		want, got := d.Produced[key], d.Delivered[key]
		r.Looked += len(want)
		if slices.Equal(want, got) {
			continue
		}
		same := 0
		for same < min(len(want), len(got)) && want[same] == got[same] {
			same++
		}
		r.Count++
		r.Violations = append(r.Violations, fmt.Sprintf("key %d has %d events and %d deliveries; after %d in order, %v were due and %v came",
			key, len(want), len(got), same, want[same:min(same+3, len(want))], got[same:min(same+3, len(got))]))
	}
	return r
}

// countChanges requires that keys have really passed between shards of all kinds of counts.
func (d *deliveries) countChanges(s *Summary, rounds float64) {
	var split, merged, regrouped float64
	last := map[string]int{}
	for _, shard := range d.Shards {
		keys := keysOf(shard)
		count := outboxKeys / len(keys)
		switch before := last[keys[0]]; {
		case before == 0 || before == count:
		case count%before == 0:
			split++
		case before%count == 0:
			merged++
		default:
			regrouped++
		}
		for _, key := range keys {
			last[key] = count
		}
	}
	s.count("shards that wrote after a split", split, 20*rounds)
	s.count("shards that wrote after a merge", merged, 10*rounds)
	s.count("shards that wrote after a change to a count that is no multiple", regrouped, rounds)
}

func checkDeliveries(rec *recording, s *Summary, rounds float64) error {
	var d deliveries
	if err := jsonfile.Read(rec.path(deliveriesFile), &d); err != nil {
		return err
	}
	s.add(d.check())
	d.countChanges(s, rounds)
	return nil
}

// checkResizeControl makes the checkers' findings minimum counts.
func (u *shardSetup) checkResizeControl(_ context.Context, rec *recording, s *Summary) error {
	e, evidenceErr := u.readEvidence(rec)
	var d deliveries
	if err := errors.Join(evidenceErr, jsonfile.Read(rec.path(deliveriesFile), &d)); err != nil {
		return err
	}
	s.note("control run: the workers ignore the end of their leases, and the fence ignores shards of other counts")
	e.noteTable(s)
	e.countAnomalies(s)
	s.count("keys whose events were repeated or reordered", float64(d.check().Count), 1)
	s.add(checker.ShardEvidence(e.agents, e.writes))
	return nil
}

// hasRepeatedEvent lets the control run end as soon as its checker would find one.
func (f *shardFencing) hasRepeatedEvent(ctx context.Context) (found bool) {
	_ = f.store.db.QueryRowContext(ctx, "SELECT count(*) > count(DISTINCT id) FROM delivered").Scan(&found)
	return found
}

// sampleByKey is getGroup with the number of keys that work in place of the number of shards.
func (f *shardFencing) sampleByKey(ctx context.Context) (groupReport, error) {
	report, err := f.sampler.getGroup(ctx)
	shards, listErr := f.shards(ctx)
	report.Running = 0
	for _, s := range shards {
		if s.GetWorking() {
			report.Running += len(f.keysOfListed(s))
		}
	}
	return report, errors.Join(err, listErr)
}
