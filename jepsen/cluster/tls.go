package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/weir-project/weir/jepsen/internal/pki"
)

// Operator is the name in the harness's own certificate. Under TLS it is the `by` of every request.
const Operator = "jepsen"

// TLS reports whether the cluster uses mutual TLS.
func (c *Cluster) TLS() bool { return c.config.TLS }

// Identity locates the TLS files of a process, or of [Operator].
func (c *Cluster) Identity(name string) pki.Identity {
	return pki.Identity(filepath.Join(c.tlsDir(), name))
}

func (c *Cluster) tlsDir() string { return filepath.Join(c.config.Dir, "tls") }

func (c *Cluster) tlsFlags(name string) []string {
	if !c.TLS() {
		return nil
	}
	return c.Identity(name).Flags()
}

// Credentials are those of the harness's clients; nil without TLS.
func (c *Cluster) Credentials() credentials.TransportCredentials {
	if !c.TLS() {
		return nil
	}
	return c.Identity(Operator).Credentials()
}

func (c *Cluster) setUpTLS(ctx context.Context) error {
	if err := os.MkdirAll(c.tlsDir(), 0o700); err != nil {
		return err
	}
	if err := c.NewCA(ctx); err != nil {
		return err
	}
	return errors.Join(c.Trust(c.CA), c.IssueAll(ctx))
}

// NewCA replaces the CA that issues certificates. No process trusts it yet.
func (c *Cluster) NewCA(ctx context.Context) (err error) {
	c.CA, err = pki.NewAuthority(ctx, c.config.Binary, c.tlsDir())
	return err
}

// Trust replaces the CA bundles of the harness and of every process.
func (c *Cluster) Trust(authorities ...*pki.Authority) error {
	err := c.Identity(Operator).Trust(authorities...)
	for _, p := range c.WithSpares() {
		err = errors.Join(err, c.Identity(p.Name).Trust(authorities...))
	}
	return err
}

// Issue gives a process a new certificate, if the cluster uses TLS. A validity of zero means the default.
func (c *Cluster) Issue(ctx context.Context, p *Process, validity time.Duration) error {
	if !c.TLS() {
		return nil
	}
	if p.Role == AgentRole && c.config.Group != "" {
		return c.CA.Issue(ctx, c.Identity(p.Name), "worker", c.config.Group, validity)
	}
	name := p.Name
	if p.Role == ServerRole {
		name = c.ServerID(p)
	}
	return c.CA.Issue(ctx, c.Identity(p.Name), string(p.Role), name, validity)
}

// IssueAll gives the harness, the servers and the agents new certificates.
func (c *Cluster) IssueAll(ctx context.Context) error {
	err := c.CA.Issue(ctx, c.Identity(Operator), "operator", Operator, 0)
	for _, p := range c.Processes() {
		err = errors.Join(err, c.Issue(ctx, p, 0))
	}
	return err
}
