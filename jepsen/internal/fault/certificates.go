package fault

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/pki"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// reloadTime is how soon weir promises to reload its TLS files.
const reloadTime = 2 * time.Second

var expiredLine = regexp.MustCompile(`(?i)certificate.*expired`)

func certificateKinds() []*Kind {
	return []*Kind{
		procedure(&Kind{
			Name: "rotate-certificate", Family: Certificates, Aim: server, Missing: withoutTLS,
			Does: "replaces the certificate and key of a running server",
			How:  "`weir tls issue`; the Raft and API ports must present the new certificate",
		}, func(ctx context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) error {
			return env.renew(ctx, targets[0])
		}),
		procedure(&Kind{
			Name: "rotate-ca", Family: Certificates, Aim: leader, Missing: withoutTLS,
			Does: "moves all running processes to a new CA",
			How:  "trust both CAs, reissue every certificate, drop the old CA; every server must then reject a client of the old CA",
		}, rotateCA),
		procedure(&Kind{
			Name: "expire-certificate", Family: Certificates, Needs: ControlsServers, Takes: ItsTargets, Aim: anyone, Missing: withoutTLS,
			Does: "lets the certificate of a server or an agent expire",
			How:  "a 5 s certificate, then its connections are closed; it must log the expiry, drop out, and return after a renewal",
		}, expire),
	}
}

func withoutTLS(env *Environment) string {
	if !env.TLS {
		return "the cluster runs without TLS"
	}
	return ""
}

// renew installs a new certificate and waits until the process works with it.
func (env *Environment) renew(ctx context.Context, p *cluster.Process) error {
	if err := env.Cluster.Issue(ctx, p, 0); err != nil {
		return err
	}
	if p.Role == cluster.AgentRole {
		return env.awaitLive(ctx, p)
	}
	return env.awaitPresented(ctx, p)
}

// awaitPresented waits until both ports of a server present its installed certificate.
func (env *Environment) awaitPresented(ctx context.Context, server *cluster.Process) error {
	want, err := env.Cluster.Identity(server.Name).Certificate()
	if err != nil {
		return err
	}
	return eventually(ctx, server.Name+" to reload its certificate", func(ctx context.Context) error {
		for _, address := range []string{env.Cluster.Address(server), env.Cluster.RaftAddress(server)} {
			err := env.overTLS(ctx, env.Cluster.Identity(cluster.Operator), address, func(conn *tls.Conn) error {
				if got := conn.ConnectionState().PeerCertificates[0]; !got.Equal(want) {
					return fmt.Errorf("%s presents serial number %x, not %x", address, got.SerialNumber, want.SerialNumber)
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// overTLS calls use with a new connection after its handshake.
func (env *Environment) overTLS(ctx context.Context, as pki.Identity, address string, use func(*tls.Conn) error) error {
	config, err := as.ClientConfig()
	if err != nil {
		return err
	}
	config.NextProtos = []string{"h2"}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	raw, err := env.Dial(ctx, address)
	if err != nil {
		return err
	}
	defer raw.Close() //nolint:errcheck // nothing was sent but the handshake
	conn := tls.Client(raw, config)
	if err := errors.Join(conn.HandshakeContext(ctx), conn.SetDeadline(time.Now().Add(time.Second))); err != nil {
		return err
	}
	return use(conn)
}

func rotateCA(ctx context.Context, env *Environment, _ []*cluster.Process, _ *rand.Rand) error {
	c, old, outdated := env.Cluster, env.Cluster.CA, env.Cluster.Identity("outdated")
	if err := c.NewCA(ctx); err != nil {
		return err
	}
	if err := errors.Join(c.Trust(old, c.CA), outdated.Trust(c.CA), old.Issue(ctx, outdated, "operator", "outdated", 0)); err != nil {
		return err
	}
	sleep.For(ctx, reloadTime)
	if err := c.IssueAll(ctx); err != nil {
		return err
	}
	sleep.For(ctx, reloadTime)
	if err := c.Trust(c.CA); err != nil {
		return err
	}
	err := inTurn(c.Servers, func(p *cluster.Process) error {
		return errors.Join(env.awaitPresented(ctx, p), env.awaitRejected(ctx, outdated, p))
	})
	return errors.Join(err, env.awaitLive(ctx, c.Agents...))
}

// awaitRejected waits until a server responds to a client certificate with a TLS alert.
func (env *Environment) awaitRejected(ctx context.Context, as pki.Identity, server *cluster.Process) error {
	return eventually(ctx, server.Name+" to reject the old CA", func(ctx context.Context) error {
		return env.overTLS(ctx, as, env.Cluster.Address(server), func(conn *tls.Conn) error {
			// In TLS 1.3 the client completes its handshake before the server has checked the certificate, so a rejection shows only
			// at the first read. If the server accepts, it sends its HTTP/2 settings, and the read succeeds.
			_, err := conn.Read(make([]byte, 1))
			if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
				return nil
			}
			return cmp.Or(err, errors.New("the certificate is accepted"))
		})
	})
}

func expire(ctx context.Context, env *Environment, targets []*cluster.Process, _ *rand.Rand) error {
	const validity = 5 * time.Second
	p := targets[0]
	output, err := tailLog(p.LogFile)
	if err != nil {
		return err
	}
	if err := env.Cluster.Issue(ctx, p, validity); err != nil {
		return err
	}
	sleep.For(ctx, validity)
	err = eventually(ctx, p.Name+" to drop out with an expired certificate", func(ctx context.Context) error {
		// TLS verifies certificates only during a handshake, so the existing connections have to be closed.
		if _, err := env.sever(ctx, p.Name); err != nil {
			return err
		}
		sleep.For(ctx, env.Lease*3/2)
		return env.checkDroppedOut(ctx, p)
	})
	if err := errors.Join(err, output.await(ctx, expiredLine), env.renew(ctx, p)); err != nil || p.Role == cluster.AgentRole {
		return err
	}
	return env.startAndCatchUp(ctx, p)
}

func (env *Environment) checkDroppedOut(ctx context.Context, p *cluster.Process) error {
	if p.Role == cluster.AgentRole {
		live, err := env.live(ctx, p)
		if live {
			return errors.New("the node is live")
		}
		return err
	}
	m, err := env.member(ctx, p, true)
	if m.GetReachable() {
		return errors.New("the leader reaches it")
	}
	return err
}
