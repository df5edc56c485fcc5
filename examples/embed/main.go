// Command embed is a worker with a source and two sinks of its own, inside a program of its own. See README.md.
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
	"github.com/weir-project/weir/fsm"
)

func main() {
	servers := flag.String("servers", "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403", "addresses of servers")
	node := flag.String("node", "embedded", "lasting name of this worker")
	feed := flag.String("create", "", "create a changefeed of this name, replicating table t of the clock into -sink, and end")
	sink := flag.String("sink", "cells:/tmp/cells", "where -create replicates to")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	work := func(api *client.Client) error { return run(ctx, api, *node) }
	if *feed != "" {
		work = func(api *client.Client) error { return create(ctx, api, *feed, *sink) }
	}
	err := with(strings.Split(*servers, ","), *node, work)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "embed:", err)
		os.Exit(1)
	}
}

func with(servers []string, name string, work func(*client.Client) error) error {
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

// create makes a changefeed. The servers are told what the sink promises: they cannot know it.
func create(ctx context.Context, api *client.Client, name, uri string) error {
	sink, err := sinkOf(uri)
	if err != nil {
		return err
	}
	promises := sink.Properties()
	_, err = api.CreateChangefeed(ctx, &weirv1.CreateChangefeedRequest{
		Name: name, Source: "clock:", Sink: uri, SinkFenced: promises.Fenced, SinkMaxWriteMs: promises.MaxWriteMS,
		Tables: []*weirv1.TableSpec{{Schema: "public", Name: "t"}},
	})
	return err
}

// run works until the context ends; then it hands its work over and says goodbye.
func run(ctx context.Context, api *client.Client, name string) error {
	node, err := dispatcher.New(dispatcher.Config{
		Node: fsm.NodeName(name), Dialer: api.NodeDialer(), Sources: sourceOf, Sinks: sinkOf,
		SourceSchemes: []string{"clock"}, SinkSchemes: []string{"cells", "lines"}, // it is assigned no other changefeeds
		WaitForName: 5 * time.Second, // after a crash the old lease has to end first
		Logger:      hclog.New(&hclog.LoggerOptions{Name: "embed", Level: hclog.Info}),
		Abort: func(reason string) { // a sink hangs after the lease has ended: only the end of the process stops it
			fmt.Fprintln(os.Stderr, "embed:", reason)
			os.Exit(80)
		},
	})
	if err != nil {
		return err
	}
	return node.Run(ctx)
}

func sourceOf(uri string) (dispatcher.Source, error) {
	if uri != "clock:" {
		return nil, unknown("source", uri, "clock:")
	}
	return ticking{}, nil
}

func sinkOf(uri string) (dispatcher.Sink, error) {
	switch scheme, path, _ := strings.Cut(uri, ":"); scheme {
	case "lines":
		return lines{path}, nil
	case "cells":
		return cells{path}, nil
	default:
		return nil, unknown("sink", uri, "lines:FILE and cells:FOLDER")
	}
}

func unknown(what, uri, known string) error {
	return &dispatcher.StopError{
		Reason: "UNSUPPORTED_" + strings.ToUpper(what),
		Text:   fmt.Sprintf("this worker has no %s for %q; it knows %s", what, uri, known),
	}
}
