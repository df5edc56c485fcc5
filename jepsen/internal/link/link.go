package link

import (
	"net"

	"github.com/weir-project/weir/jepsen/internal/network"
)

// Link relays connections to one address. While partitioned it accepts connections and keeps them open, but forwards
// nothing.
type Link struct {
	relay   *network.Network
	address net.Addr
}

// anyClient is the owner of all connections, since a link partitions them together.
const anyClient = "client"

// New starts a relay on a free port of 127.0.0.1.
func New(target string) (*Link, error) { return At("127.0.0.1", target) }

// At starts a relay on a free port of an address.
func At(address, target string) (*Link, error) { return Listen(net.JoinHostPort(address, "0"), target) }

// Listen starts a relay at a given HOST:PORT.
func Listen(address, target string) (*Link, error) {
	relay := network.New(func(net.Conn) string { return anyClient })
	bound, err := relay.Listen(address, target)
	if err != nil {
		return nil, err
	}
	return &Link{relay: relay, address: bound}, nil
}

// Address is where the relay listens.
func (k *Link) Address() string { return k.address.String() }

// Port returns the listening port.
func (k *Link) Port() int { return k.address.(*net.TCPAddr).Port }

// Partition stops forwarding in both directions.
func (k *Link) Partition() { k.relay.Partition(anyClient, network.Both) }

// Heal resumes forwarding, starting with buffered data. With reset it closes existing connections, like a firewall that has
// lost its state.
func (k *Link) Heal(reset bool) {
	if reset {
		k.relay.Reset()
	}
	k.relay.Heal(anyClient)
}

// Close closes the relay and its connections.
func (k *Link) Close() error { return k.relay.Close() }
