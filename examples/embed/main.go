// Command embed shows how to embed the node runtime in a worker with two custom sinks, a custom source and PostgreSQL. See README.md.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/fsm"
)

func main() {
	servers := flag.String("servers", "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403", "addresses of servers")
	node := flag.String("node", "embedded", "stable node name of this worker")
	feed := flag.String("create", "", "create a changefeed with this name from the clock source to -sink, and exit")
	sink := flag.String("sink", "cells:/tmp/cells", "sink URI for -create")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	work := func(api *client.Client) error { return run(ctx, api, *node) }
	if *feed != "" {
		work = func(api *client.Client) error { return create(ctx, api, *feed, *sink) }
	}
	err := withClient(strings.Split(*servers, ","), *node, work)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "embed:", err)
		os.Exit(1)
	}
}

// withClient calls work with a client of the cluster.
func withClient(servers []string, name string, work func(*client.Client) error) error {
	api, err := client.New(client.Config{
		Addresses: servers, By: name, Logger: hclog.Default(),
		TLS: client.TLSFiles{CA: os.Getenv("WEIR_TLS_CA"), Cert: os.Getenv("WEIR_TLS_CERT"), Key: os.Getenv("WEIR_TLS_KEY")},
	})
	if err != nil {
		return err
	}
	defer api.Close()
	return work(api)
}

// create creates a changefeed. The request includes the sink's properties, because the servers do not know custom sinks.
func create(ctx context.Context, api *client.Client, name, uri string) error {
	sink, err := sinkOf(uri)
	if err != nil {
		return err
	}
	props := sink.Properties()
	_, err = api.CreateChangefeed(ctx, &weirv1.CreateChangefeedRequest{
		Name: name, Source: "clock:", Sink: uri, SinkFenced: props.Fenced, SinkMaxWriteMs: props.MaxWriteMS,
		Tables: []*weirv1.TableSpec{{Schema: "public", Name: "t"}},
	})
	return err
}

// run runs the node until ctx is done, and then shuts it down gracefully.
func run(ctx context.Context, api *client.Client, name string) error {
	databases, err := postgres.New(postgres.Config{})
	if err != nil {
		return err
	}
	node, err := dispatcher.New(dispatcher.Config{
		Node: fsm.NodeName(name), Dialer: api.NodeDialer(), Sources: sources(databases), Sinks: sinkOf,
		SourceSchemes: []string{"clock", postgres.Scheme}, SinkSchemes: []string{"cells", "lines"}, // it gets only changefeeds with these
		WaitForName: 5 * time.Second, // after a crash, the old lease must expire first
		Logger:      hclog.New(&hclog.LoggerOptions{Name: "embed", Level: hclog.Info}),
		Abort: func(reason string) { // a sink is hung past the lease, and only exiting stops it
			fmt.Fprintln(os.Stderr, "embed:", reason)
			os.Exit(80)
		},
	})
	if err != nil {
		return err
	}
	return node.Run(ctx)
}

func sources(databases *postgres.Source) func(uri string) (dispatcher.Source, error) {
	return func(uri string) (dispatcher.Source, error) {
		switch scheme, _, _ := strings.Cut(uri, ":"); scheme {
		case "clock":
			return ticking{}, nil
		case postgres.Scheme:
			return databases, nil
		default:
			return nil, unknown("source", uri, "clock: and postgres://USER@HOST:PORT/DATABASE")
		}
	}
}

func sinkOf(uri string) (dispatcher.Sink, error) {
	switch scheme, path, _ := strings.Cut(uri, ":"); scheme {
	case "lines":
		return lines{path}, nil
	case "cells":
		return cells{path}, nil
	default:
		return nil, unknown("sink", uri, "lines:FILE and cells:DIR")
	}
}

func unknown(kind, uri, known string) error {
	return &dispatcher.StopError{
		Reason: "UNSUPPORTED_" + strings.ToUpper(kind),
		Text:   fmt.Sprintf("this worker has no %s for %q; it supports %s", kind, uri, known),
	}
}
