package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/internal/sleep"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

const (
	pollInterval = 500 * time.Millisecond
	// workTime is how long a batch keeps its transaction open, so that barriers and faults meet open ones.
	workTime = 40 * time.Millisecond
	// jobTime is that of each of 8 shards' jobs. Unlike events, periods cannot share a transaction, so all of a second's jobs must fit
	// into one connection in the pauses of a burst of barriers.
	jobTime = 10 * time.Millisecond
)

var errTrouble = errors.New("the harness makes this fail")

// owner is one call of the handler.
type owner struct {
	*app
	shard *shards.Shard
	// first and mine are the results of keysOf.
	first   int
	mine    string
	options []shardsql.Option
}

type event struct {
	id, number int64
	key        int
	marker     string
}

func (a *app) handle(ctx context.Context, s *shards.Shard) error {
	o := &owner{app: a, shard: s, options: []shardsql.Option{shardsql.PollInterval(pollInterval)}}
	o.first, o.mine = keysOf(s.Name(), s.Count())
	if err := o.failure(); err != nil {
		return err
	}
	if err := o.noteOwner(); err != nil {
		return err
	}
	if a.has("slow-start") {
		sleep.For(ctx, time.Second)
		defer time.Sleep(time.Second)
	}
	if a.has("loop") {
		o.options = append(o.options, shardsql.NoArrival())
	}
	var loops []func(context.Context) error
	all := map[string]func(context.Context) error{"poll": o.poll, "deliver": o.deliver, "consume": o.consume, "every": o.every, "loop": o.follow}
	for _, feature := range a.features {
		if all[feature] != nil {
			loops = append(loops, all[feature])
		}
	}
	if len(loops) == 1 {
		return loops[0](ctx)
	}
	return shardsql.Together(ctx, s, loops...)
}

// noteOwner tells the harness which worker's pool serves the shard's keys.
func (o *owner) noteOwner() (err error) {
	const keys = 24
	for key := o.first; key == o.first || key < keys; key += cmp.Or(o.shard.Count(), keys) {
		err = errors.Join(err, os.WriteFile(fmt.Sprint("owner-", key), []byte(o.name), 0o600))
	}
	return err
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func (o *owner) suffers(trouble string) bool { return exists(fmt.Sprintf("%s-%d", trouble, o.first)) }

func (o *owner) failure() error {
	if o.suffers("fail") || exists("broken-"+o.name) {
		return errTrouble
	}
	return nil
}

// hold tells the harness that a troubled transaction keeps its connection for a time. Without the file, that only excuses less.
func (o *owner) hold(source, which string, d time.Duration) {
	file, end := fmt.Sprintf("holds-%s-%s-%d-%s", o.name, source, o.first, which), time.Now().Add(d)
	_ = errors.Join(os.WriteFile(file, nil, 0o600), os.Chtimes(file, end, end))
}

func (o *owner) holdSlowly(source string, d time.Duration) {
	which := "first"
	if _, again := o.wasSlow.LoadOrStore(fmt.Sprint(source, o.shard.Keys(), o.first), true); again {
		which = "again"
	}
	o.hold(source, which, d)
}

// call stands for what a batch or a job does outside the store, such as calling a webhook.
func (o *owner) call(ctx context.Context, source string, usual time.Duration) error {
	if o.suffers("slow") {
		usual = 2500 * time.Millisecond
		if source != "deliver" {
			o.holdSlowly(source, usual)
		}
	}
	sleep.For(ctx, usual)
	for ctx.Err() == nil && (o.suffers("hang") || o.suffers("hang-many")) {
		if source != "deliver" {
			o.hold(source, "first", 500*time.Millisecond)
		}
		sleep.For(ctx, 100*time.Millisecond)
	}
	if exists("flaky") && rand.IntN(50) == 0 {
		return errTrouble
	}
	return errors.Join(ctx.Err(), o.failure())
}

// work makes the call inside a transaction, unless a send has made it.
func (o *owner) work(ctx context.Context, tx *sql.Tx, source string, usual time.Duration) (err error) {
	if source != "deliver" {
		err = o.call(ctx, source, usual)
	}
	if err == nil && o.suffers("slow-commit") {
		o.holdSlowly(source, 1500*time.Millisecond)
		return execute(ctx, tx, "INSERT INTO slow_commits VALUES (1)")
	}
	return err
}

// read returns a source's next events. If there are none, the shard has reached the number that was the highest before it looked.
func (o *owner) read(ctx context.Context, tx *sql.Tx, source, format string, args ...any) (events []event, err error) {
	var highest int64
	if o.has("watermark-by-" + source) {
		err = tx.QueryRowContext(ctx, "SELECT id FROM event_counter").Scan(&highest)
	}
	if err == nil {
		events, err = queryEvents(ctx, tx, fmt.Sprintf(format, args...))
	}
	if err == nil && len(events) == 0 {
		o.shard.Advance(highest)
	}
	return events, err
}

func queryEvents(ctx context.Context, tx *sql.Tx, query string) (events []event, err error) {
	rows, err := tx.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var e event
		if err := rows.Scan(&e.id, &e.number, &e.key, &e.marker); err != nil {
			return nil, err
		}
		events = append(events, e)
	}
	return events, rows.Err()
}

// record handles a batch. The table has no unique key, so only Weir prevents a repetition.
func (o *owner) record(ctx context.Context, tx *sql.Tx, source string, events []event) error {
	if len(events) == 0 {
		return o.failure()
	}
	if o.has("watermark-by-" + source) {
		o.shard.Advance(events[len(events)-1].number) // it takes effect at the commit
	}
	for _, e := range events {
		if err := execute(ctx, tx, "INSERT INTO handled VALUES ('%s', %d, %d, 0)", source, e.key, e.number); err != nil {
			return err
		}
	}
	if err := o.work(ctx, tx, source, workTime); err != nil || !o.has("nested") {
		return err
	}
	return shardsql.Do(ctx, o.second, o.shard, func(ctx context.Context, tx *sql.Tx) error {
		for _, e := range events {
			if err := execute(ctx, tx, "INSERT INTO mirror VALUES (%d)", e.number); err != nil {
				return err
			}
		}
		return nil
	})
}

func (o *owner) poll(ctx context.Context) error {
	return shardsql.Poll(ctx, o.db, o.shard, func(ctx context.Context, tx *sql.Tx) (int, error) {
		events, err := o.read(ctx, tx, "poll", "SELECT n, n, k, '' FROM outbox WHERE %s ORDER BY n LIMIT 100", o.mine)
		for _, e := range events {
			if err == nil {
				err = execute(ctx, tx, "DELETE FROM outbox WHERE n = %d", e.number)
			}
		}
		if err != nil {
			return 0, err
		}
		return len(events), o.record(ctx, tx, "poll", events)
	}, o.options...)
}

// deliver records only what it has sent, so an event that Weir marks without a successful send is missing from the records.
func (o *owner) deliver(ctx context.Context) error {
	var sent sync.Map
	take := func(ctx context.Context, tx *sql.Tx) ([]event, error) {
		return o.read(ctx, tx, "deliver", "SELECT n, n, k, '' FROM deliveries WHERE %s ORDER BY n LIMIT 100", o.mine)
	}
	send := func(ctx context.Context, events []event) error {
		if err := o.call(ctx, "deliver", workTime); err != nil {
			return err
		}
		for i, e := range events {
			if i > 0 && exists("flaky") {
				return shardsql.PartlySent(events[:i], errTrouble)
			}
			sent.Store(e, true)
		}
		return nil
	}
	return shardsql.Deliver(ctx, o.db, o.shard, take, send, func(ctx context.Context, tx *sql.Tx, events []event) error {
		var delivered []event
		for _, e := range events {
			if err := execute(ctx, tx, "DELETE FROM deliveries WHERE n = %d", e.number); err != nil {
				return err
			}
			if _, found := sent.Load(e); found {
				delivered = append(delivered, e)
			}
		}
		return o.record(ctx, tx, "deliver", delivered)
	}, o.options...)
}

func (o *owner) consume(ctx context.Context) error {
	table := shardsql.Events{Table: "events", Column: "id", Counter: "event_counter"}
	if o.has("serial") {
		table.Counter = ""
	}
	return shardsql.Consume(ctx, o.db, o.shard, "events", table, func(ctx context.Context, tx *sql.Tx, cursor *shardsql.Cursor) error {
		const next = "SELECT id, n, k, marker FROM events WHERE %s AND id > %d ORDER BY id LIMIT 100"
		events, err := o.read(ctx, tx, "consume", next, o.mine, cursor.After().ID)
		if err != nil {
			return err
		}
		var taken []event
		for _, e := range events {
			if cursor.Take(uint64(e.key), shardsql.Position{ID: e.id}) {
				taken = append(taken, e)
			}
		}
		return o.record(ctx, tx, "consume", taken)
	}, o.options...)
}

func (o *owner) every(ctx context.Context) error {
	schedule, takes := shardsql.Schedule{Name: "job", Interval: time.Second, Since: time.Now()}, jobTime
	if o.has("many") {
		takes /= 3
	}
	if o.has("midnight") {
		schedule.Interval, takes = 20*time.Second, 1500*time.Millisecond
	}
	if o.has("longer-periods") {
		schedule.Interval += schedule.Interval / 2
	}
	if o.has("calendar") {
		schedule.Interval, schedule.Calendar = 0, uneven(schedule.Interval)
	}
	return shardsql.Every(ctx, o.db, o.shard, schedule, func(ctx context.Context, tx *sql.Tx, p shardsql.Period) error {
		if err := execute(ctx, tx, "INSERT INTO handled VALUES ('every', %d, %d, %d)", o.first, p.End.UnixMilli(), p.Start.UnixMilli()); err != nil {
			return err
		}
		if o.has("midnight") {
			o.hold("every", "long", takes)
		}
		return o.work(ctx, tx, "every", takes)
	}, o.options...)
}

// uneven has periods of 0.9 and 1.1 times an interval in turn. Its ends are in another zone, and between two milliseconds.
func uneven(interval time.Duration) shardsql.Calendar {
	return func(start time.Time) time.Time {
		pair := start.Add(-time.Duration(start.UnixNano()) % (2 * interval))
		end := pair.Add(interval * 9 / 10)
		if !start.Before(end) {
			end = pair.Add(2 * interval)
		}
		return end.Add(-time.Microsecond).In(time.FixedZone("", 19800))
	}
}

// follow is the loop of the guide to barriers. It stores an offset for each key, so it survives a resize.
func (o *owner) follow(ctx context.Context) (err error) {
	var passed, marker event
	for next := time.After(0); err == nil && ctx.Err() == nil; {
		select {
		case name := <-o.shard.Barriers():
			if err = o.arrive(ctx, name); errors.Is(err, shards.ErrBarrierCanceled) {
				err = nil
			}
		case <-ctx.Done():
		case <-next:
			next = time.After(pollInterval)
			if o.suffers("stuck") {
				continue
			}
			err = shardsql.Do(ctx, o.db, o.shard, func(ctx context.Context, tx *sql.Tx) (err error) {
				marker, err = o.step(ctx, tx, passed)
				return err
			})
			if err == nil && marker.marker != "" {
				err, next = o.arrive(ctx, marker.marker), time.After(0)
			}
			passed = marker
		}
	}
	return err
}

// step handles the events up to the next marker, which it returns. It moves the offsets over the marker that has just been passed.
func (o *owner) step(ctx context.Context, tx *sql.Tx, passed event) (marker event, err error) {
	const next = `SELECT id, n, k, marker FROM events e WHERE n > (SELECT min(n) FROM offsets WHERE %[1]s)
		AND (marker <> '' OR (%[1]s AND n > (SELECT n FROM offsets o WHERE o.k = e.k))) ORDER BY n LIMIT 100`
	events, err := o.read(ctx, tx, "loop", next, o.mine)
	if err != nil {
		return marker, err
	}
	var batch []event
	var offset int64
	for _, e := range events {
		if e.marker != "" && e != passed {
			marker = e
			break
		}
		if offset = e.number; e.marker == "" {
			batch = append(batch, e)
		}
	}
	if offset > 0 {
		if err := execute(ctx, tx, "UPDATE offsets SET n = %[1]d WHERE %[2]s AND n < %[1]d", offset, o.mine); err != nil {
			return marker, err
		}
	}
	return marker, o.record(ctx, tx, "loop", batch)
}

func (o *owner) arrive(ctx context.Context, name string) error {
	return o.shard.Arrive(ctx, name, func(ctx context.Context) (string, error) { return o.value(ctx, o.shard) })
}
