package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"syscall"
)

// serve execs an etcd server, so that signals sent to this pid reach etcd.
func serve(args []string) error {
	f := flag.NewFlagSet("server", flag.ContinueOnError)
	id, data, cluster := f.String("id", "", "name"), f.String("data", "", "directory"), f.String("cluster", "", "token")
	listen := f.String("grpc", "", "listen address, if different from the advertised one")
	_ = f.Bool("stop-on-stdin-eof", true, "ignored: the process dies with the harness")
	var initial []string
	var raft, advertised string
	f.Func("peer", "ID=RAFT=GRPC", func(value string) error {
		parts := strings.Split(value, "=")
		if len(parts) != 3 {
			return errors.New("want ID=RAFT=GRPC")
		}
		initial = append(initial, parts[0]+"=http://"+parts[1])
		if parts[0] == *id {
			raft, advertised = parts[1], parts[2]
		}
		return nil
	})
	if err := f.Parse(args); err != nil {
		return err
	}
	if *listen == "" {
		*listen = advertised
	}
	program := os.Getenv(etcdEnv)
	command := []string{
		program, "--name", *id, "--data-dir", *data, "--initial-cluster-token", *cluster, "--initial-cluster", strings.Join(initial, ","),
		"--listen-peer-urls", "http://" + raft, "--initial-advertise-peer-urls", "http://" + raft,
		"--listen-client-urls", "http://" + *listen, "--advertise-client-urls", "http://" + advertised, "--log-level", "warn",
	}
	if err := syscall.Exec(program, command, os.Environ()); err != nil { //nolint:gosec // the user names the etcd binary
		return fmt.Errorf("exec etcd server %s: %w", program, err)
	}
	return nil
}
