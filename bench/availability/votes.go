package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"
)

const votePeriod = time.Second / 200

// voting sends requests on a fixed schedule, and measures each from the time at which it was due. A stall thus counts for every request
// that it delays.
type voting struct {
	to *deployment

	mu        sync.Mutex
	latencies []time.Duration
	failed    int
	counts    map[string][]int // the responses, by candidate
}

func newVoting(to *deployment) *voting { return &voting{to: to, counts: map[string][]int{}} }

func (v *voting) during(ctx context.Context, stages func(context.Context) error) error {
	sending, stop := context.WithCancel(ctx)
	var requests sync.WaitGroup
	requests.Go(func() {
		for next := time.Now(); sending.Err() == nil; sleep(sending, time.Until(next)) {
			due := next
			requests.Go(func() { v.send(ctx, due) })
			next = next.Add(votePeriod)
		}
	})
	err := stages(ctx)
	stop()
	requests.Wait()
	return err
}

func (v *voting) send(ctx context.Context, due time.Time) {
	candidate := strconv.Itoa(rand.IntN(v.to.keys))
	count, err := v.to.vote(ctx, candidate)
	took := time.Since(due)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.latencies = append(v.latencies, took)
	if err != nil {
		v.failed++
		fmt.Fprintln(os.Stderr, "service: a request has failed:", err)
		return
	}
	v.counts[candidate] = append(v.counts[candidate], count)
}

// results requires that a candidate's responses are the numbers from 1 on, and that the database has the last of them. A vote that was
// executed twice leaves a gap, and an owner with old state repeats a number.
func (v *voting) results(ctx context.Context) (_ []result, err error) {
	db, err := v.to.database.Open()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	wrong := 0
	for candidate, counts := range v.counts {
		stored := 0
		if err := db.QueryRowContext(ctx, v.to.stored, "/"+candidate).Scan(&stored); err != nil {
			return nil, err
		}
		slices.Sort(counts)
		if sent := len(counts); stored != sent || counts[0] != 1 || counts[sent-1] != sent || len(slices.Compact(counts)) != sent {
			wrong++
		}
	}
	slices.Sort(v.latencies)
	const limit = 250 * time.Millisecond
	situation, sent := v.to.situation, len(v.latencies)
	tail := v.latencies[sent*999/1000]
	return []result{
		{situation, "requests that failed", fmt.Sprintf("%d of %d", v.failed, sent), "0", v.failed == 0},
		{situation, "keys with a repeated, lost or stale count", fmt.Sprintf("%d of %d", wrong, len(v.counts)), "0", wrong == 0},
		{
			situation, "99.9th percentile", fmt.Sprintf("%d ms (longest: %d ms)", tail.Milliseconds(), v.latencies[sent-1].Milliseconds()),
			fmt.Sprintf("below %d ms", limit.Milliseconds()), tail < limit,
		},
	}, nil
}
