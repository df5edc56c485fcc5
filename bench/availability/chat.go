package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/websocket"
)

const (
	subscribers = 500
	// lastMessages is how long the subscribers get to receive the last posts.
	lastMessages = 2 * time.Second
)

// The chat example numbers a room's messages as the tally example counts a candidate's votes, so a post is sent and checked like a vote.
var chatExample = example{
	name: "chat", situation: "a chat through a deploy, scaling and resizes", keys: 100, readiness: "POST",
	stored: "SELECT count(*) FROM messages WHERE room = $1",
}

// subscriber follows one room through the load balancer.
type subscriber struct {
	room string
	seen atomic.Int64

	// These are read when it has ended.
	outOfOrder, reconnects int
	longestGap             time.Duration
}

func measureChat(ctx context.Context, b *bench) ([]result, error) {
	return runExample(ctx, b, chatExample, func(d *deployment) ([]result, error) {
		listening, stop := context.WithCancel(ctx)
		var running sync.WaitGroup
		all := make([]subscriber, subscribers)
		for i := range all {
			all[i].room = strconv.Itoa(i % chatExample.keys)
			running.Go(func() { all[i].follow(listening, d) })
		}
		sleep(ctx, lastMessages)
		posts := newVoting(d)
		err := posts.during(ctx, d.stages)
		sleep(ctx, lastMessages)
		stop()
		running.Wait()
		results, verifyErr := posts.results(ctx)
		return append(results, subscriberResults(all, posts)...), errors.Join(err, verifyErr)
	})
}

func (s *subscriber) follow(ctx context.Context, d *deployment) {
	var lost time.Time
	for ctx.Err() == nil {
		socket, err := s.connect(ctx, d)
		if err != nil {
			sleep(ctx, 50*time.Millisecond)
			continue
		}
		if !lost.IsZero() {
			s.reconnects++
			s.longestGap = max(s.longestGap, time.Since(lost))
		}
		s.read(ctx, socket)
		lost = time.Now()
	}
}

// connect counts as a request only until the socket is open. A load balancer does not wait for sockets before it stops a worker.
func (s *subscriber) connect(ctx context.Context, d *deployment) (*websocket.Conn, error) {
	r := d.pick()
	defer r.requests.Done()
	config, err := websocket.NewConfig(fmt.Sprintf("ws://%s/%s?after=%d", r.address, s.room, s.seen.Load()), "http://"+r.address)
	if err != nil {
		return nil, err
	}
	return config.DialContext(ctx)
}

func (s *subscriber) read(ctx context.Context, socket *websocket.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	var message string
	for websocket.Message.Receive(socket, &message) == nil {
		if number, _, _ := strings.Cut(message, " "); number != fmt.Sprint(s.seen.Add(1)) {
			s.outOfOrder++
		}
	}
}

func subscriberResults(all []subscriber, posts *voting) []result {
	wrong, reconnects, longest := 0, 0, time.Duration(0)
	for i := range all {
		s := &all[i]
		if s.outOfOrder > 0 || int(s.seen.Load()) != len(posts.counts[s.room]) {
			wrong++
		}
		reconnects, longest = reconnects+s.reconnects, max(longest, s.longestGap)
	}
	return []result{
		{chatExample.situation, "subscribers with a missed or repeated message", fmt.Sprintf("%d of %d", wrong, len(all)), "0", wrong == 0},
		{
			chatExample.situation, "longest reconnection", fmt.Sprintf("%d ms (of %d)", longest.Milliseconds(), reconnects), "below 1 s",
			reconnects > 0 && longest < time.Second,
		},
	}
}
