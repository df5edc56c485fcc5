package dialer

import (
	"cmp"
	"context"
	"net"
	"time"
)

// stagger is how long one of a host's addresses is dialed before the next is dialed too, as in RFC 8305. Otherwise an
// address that drops packets, such as an IPv6 address without a route, would use up the deadline.
const stagger = 250 * time.Millisecond

type attempt struct {
	conn net.Conn
	err  error
}

// connectAny returns the first connection that is established to any of a host's addresses, or else the first error.
func (d *Dialer) connectAny(ctx context.Context, addresses []string, port string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan attempt, len(addresses))
	turn := make(chan struct{})
	close(turn)
	var previous <-chan struct{} = turn
	for _, address := range addresses {
		next := make(chan struct{})
		go d.connectInTurn(ctx, net.JoinHostPort(address, port), previous, next, results)
		previous = next
	}
	var winner net.Conn
	var firstErr error
	for range addresses {
		switch r := <-results; {
		case r.err != nil:
			firstErr = cmp.Or(firstErr, r.err)
		case winner == nil:
			winner = r.conn
			cancel()
		default:
			_ = r.conn.Close() // it was established before the cancellation reached it
		}
	}
	if winner == nil {
		return nil, firstErr
	}
	return winner, nil
}

// connectInTurn dials once turn is closed. It closes next when it has failed, has been slow, or is no longer needed.
func (d *Dialer) connectInTurn(ctx context.Context, address string, turn <-chan struct{}, next chan<- struct{}, results chan<- attempt) {
	<-turn
	alone, endAlone := context.WithTimeout(ctx, stagger)
	defer endAlone()
	context.AfterFunc(alone, func() { close(next) })
	conn, err := d.connect(ctx, "tcp", address)
	results <- attempt{conn, err}
	if err == nil {
		<-ctx.Done() // do not start the next attempt before connectAny has canceled it
	}
}
