package main

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/bench/internal/results"
)

// connections is the number of gRPC connections that the clients share. All go to the leader.
const connections = 16

// errExhausted ends a client's loop early, because the prepared work has run out.
var errExhausted = errors.New("no work is left")

// measurement is the result of a closed-loop load. Costs are per call and cover all servers.
type measurement struct {
	rate    float64 // calls per second
	p99     time.Duration
	cpu     time.Duration
	written float64 // bytes
}

// load lets each client call in a loop, after a warm-up. Any failed call fails the measurement.
func (c *cluster) load(clients int, call func(client int) error) (measurement, error) {
	if _, err := loop(clients, c.duration/2, call); err != nil {
		return measurement{}, err
	}
	cpu, written, began := c.cpuTime(), c.sum("io", "write_bytes"), time.Now()
	latencies, err := loop(clients, c.duration, call)
	if err != nil {
		return measurement{}, err
	}
	calls := len(latencies)
	m := measurement{
		rate: float64(calls) / time.Since(began).Seconds(), cpu: (c.cpuTime() - cpu) / time.Duration(calls),
		written: (c.sum("io", "write_bytes") - written) / float64(calls),
	}
	slices.Sort(latencies)
	m.p99 = latencies[(calls-1)*99/100]
	return m, nil
}

func loop(clients int, d time.Duration, call func(client int) error) ([]time.Duration, error) {
	latencies, errs := make([][]time.Duration, clients), make([]error, clients)
	end := time.Now().Add(d)
	var group sync.WaitGroup
	for i := range clients {
		group.Go(func() {
			for began := time.Now(); began.Before(end); began = time.Now() {
				errs[i] = call(i)
				if errs[i] != nil {
					return
				}
				latencies[i] = append(latencies[i], time.Since(began))
			}
		})
	}
	group.Wait()
	for _, err := range errs {
		if err != nil && !errors.Is(err, errExhausted) {
			return nil, err
		}
	}
	all := slices.Concat(latencies...)
	if len(all) == 0 {
		return nil, errExhausted
	}
	return all, nil
}

func withClients(what string, clients int) string {
	if clients == 1 {
		return what + " with 1 client"
	}
	return fmt.Sprintf("%s with %d clients", what, clients)
}

func rate(name string, target float64) results.Spec {
	return results.Spec{Name: name, Unit: "1/s", Target: target}
}

func cost(name, unit string, target float64) results.Spec {
	return results.Spec{Name: name, Unit: unit, LowerIsBetter: true, Target: target}
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
