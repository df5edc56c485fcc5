package hosts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"
)

// ResolverFile is the resolver's configuration, which [Net.ServeNames] covers with its own.
const ResolverFile = "/etc/resolv.conf"

// ServeNames runs a name server on a host's loopback address, which responds to every query after delay. records maps names
// to IPv4 addresses. Until stop is called, a file written at scratch replaces ResolverFile. A Net exists only in a private
// mount namespace, so the machine's own file is not affected.
func (n *Net) ServeNames(host string, records map[string]string, delay time.Duration, scratch string) (stop func() error, err error) {
	var conn net.PacketConn
	err = n.On(host, func() (err error) {
		conn, err = new(net.ListenConfig).ListenPacket(context.Background(), "udp4", "127.0.0.1:53")
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("start a name server on %s: %w", host, err)
	}
	err = os.WriteFile(scratch, []byte("nameserver 127.0.0.1\n"), 0o600)
	if err == nil {
		err = unix.Mount(scratch, ResolverFile, "", unix.MS_BIND, "")
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("replace %s: %w", ResolverFile, err), conn.Close())
	}
	go serveNames(conn, records, delay)
	return func() error { return errors.Join(unix.Unmount(ResolverFile, unix.MNT_DETACH), conn.Close()) }, nil
}

func serveNames(conn net.PacketConn, records map[string]string, delay time.Duration) {
	buffer := make([]byte, 4096)
	for {
		size, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		if response, err := respond(buffer[:size], records); err == nil {
			time.AfterFunc(delay, func() { _, _ = conn.WriteTo(response, from) }) // fails after stop
		}
	}
}

func respond(query []byte, records map[string]string) ([]byte, error) {
	var parser dnsmessage.Parser
	header, err := parser.Start(query)
	if err != nil {
		return nil, err
	}
	question, err := parser.Question()
	if err != nil {
		return nil, err
	}
	response := dnsmessage.Message{
		ID: header.ID, Response: true, Authoritative: true,
		Questions: []dnsmessage.Question{question},
	}
	address, err := netip.ParseAddr(records[strings.TrimSuffix(question.Name.String(), ".")])
	switch {
	case err != nil:
		response.RCode = dnsmessage.RCodeNameError
	case question.Type == dnsmessage.TypeA:
		response.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET},
			Body:   &dnsmessage.AResource{A: address.As4()},
		}}
	}
	return response.Pack()
}
