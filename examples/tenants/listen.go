package main

import (
	"context"
	"log"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

// pingAfter limits how long a connection that has failed silently goes unnoticed.
const pingAfter = 10 * time.Second

// listen wakes the tenant of each new event until ctx ends. While it has no connection, events wait for their tenant's next poll.
func listen(ctx context.Context, url string, waker *shardsql.Waker) {
	for {
		err := listenOnce(ctx, url, waker)
		if ctx.Err() != nil {
			return
		}
		log.Printf("cannot listen, so events wait for up to %v; reconnecting: %v", pollEvery, err)
		time.Sleep(time.Second)
	}
}

func listenOnce(ctx context.Context, url string, waker *shardsql.Waker) error {
	setup, cancel := context.WithTimeout(ctx, pingAfter)
	defer cancel()
	conn, err := pgx.Connect(setup, url)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	if _, err := conn.Exec(setup, "LISTEN events"); err != nil {
		return err
	}
	waker.WakeAll() // for the events that committed before LISTEN
	for err == nil {
		err = receive(ctx, conn, waker)
	}
	return err
}

// receive passes on one notification, or checks the connection if none arrives.
func receive(ctx context.Context, conn *pgx.Conn, waker *shardsql.Waker) error {
	waiting, endWait := context.WithTimeout(ctx, pingAfter)
	defer endWait()
	notification, err := conn.WaitForNotification(waiting)
	if err == nil {
		waker.Wake(shards.Hash(notification.Payload))
	} else if waiting.Err() != nil {
		pinging, endPing := context.WithTimeout(ctx, pingAfter)
		defer endPing()
		return conn.Ping(pinging)
	}
	return err
}
