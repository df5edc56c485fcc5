package link

import (
	"net"
	"sync"

	"github.com/weir-project/weir/jepsen/internal/network"
)

// PerClient relays connections to one address, and can block a single client while the others use the same address.
type PerClient struct {
	relay   *network.Network
	address net.Addr

	mu       sync.Mutex
	refused  map[string]bool
	accepted map[string][]net.Conn
}

// NewPerClient starts a relay on a free port of 127.0.0.1. clientOf names the process at the other end of a connection.
func NewPerClient(target string, clientOf func(net.Conn) string) (*PerClient, error) {
	k := &PerClient{refused: map[string]bool{}, accepted: map[string][]net.Conn{}}
	k.relay = network.New(func(conn net.Conn) string {
		client := clientOf(conn)
		k.mu.Lock()
		defer k.mu.Unlock()
		if client == "" || k.refused[client] {
			return "" // the relay closes such a connection
		}
		k.accepted[client] = append(k.accepted[client], conn)
		return client
	})
	var err error
	k.address, err = k.relay.Listen("127.0.0.1:0", target)
	return k, err
}

// Port returns the listening port.
func (k *PerClient) Port() int { return k.address.(*net.TCPAddr).Port }

// Drop stops forwarding a client's data, like a firewall that discards packets.
func (k *PerClient) Drop(client string) { k.relay.Partition(client, network.Both) }

// Refuse closes a client's present and future connections.
func (k *PerClient) Refuse(client string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.refused[client] = true
	for _, conn := range k.accepted[client] {
		_ = conn.Close() // most have been closed already
	}
	delete(k.accepted, client)
}

// Heal ends Drop and Refuse. Data that was held back is delivered.
func (k *PerClient) Heal(client string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.refused, client)
	k.relay.Heal(client)
}

// Close closes the relay and its connections.
func (k *PerClient) Close() error { return k.relay.Close() }
