package serve

import (
	"fmt"
	"net"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/dispatcher/agent/allowlist"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/identity"
)

// security is a process's identity and, if it uses TLS, its credentials.
type security struct {
	self  identity.Identity
	store *identity.Store // nil: plaintext
	log   hclog.Logger
}

// openSecurity loads credentials, which must be for name and one of the roles. The caller closes the store.
func openSecurity(files identity.Files, log hclog.Logger, name string, roles ...identity.Role) (security, error) {
	store, err := identity.Open(files, log)
	if err != nil {
		return security{}, err
	}
	if err := store.Require(name, roles...); err != nil {
		store.Close()
		return security{}, err
	}
	return security{self: identity.Identity{Name: name, Role: roles[0]}, store: store, log: log}, nil
}

// security checks what TLS requires of a server's configuration, and loads its credentials.
func (cfg *ServerConfig) security(log hclog.Logger) (security, error) {
	if cfg.TLS != (identity.Files{}) {
		if cfg.Agent != nil && cfg.Agent.Node != cfg.ID {
			return security{}, &identity.Error{
				Reason: identity.ReasonWrongName,
				Message: advice.With(fmt.Sprintf("the certificate of server %s cannot act as node %q", cfg.ID, cfg.Agent.Node),
					"omit --node, or run `weir agent` with its own certificate"),
			}
		}
		for _, p := range cfg.Peers {
			for _, address := range []string{p.RaftAddress, p.GRPCAddress} {
				if host, _, _ := net.SplitHostPort(address); host == "" || net.ParseIP(host).IsUnspecified() {
					return security{}, advice.Errorf("server %s advertises %q, which other machines cannot dial", p.ID, address).
						Next("give its HOST:PORT or [IPV6]:PORT in --peer, and wildcard addresses only in --raft and --grpc")
				}
			}
		}
	}
	return openSecurity(cfg.TLS, log, cfg.ID, identity.Server)
}

// services returns an agent's credentials and metrics exporter: those of the server in the same process, or else its own.
func (cfg *AgentConfig) services(log hclog.Logger) (store *identity.Store, metrics *exporter, stop func(), err error) {
	store, stop = cfg.store, func() {}
	if store != nil || cfg.metrics != nil {
		return store, cfg.metrics, stop, nil
	}
	sec, err := openSecurity(cfg.TLS, log, cfg.Node, identity.Agent, identity.Server)
	if err != nil {
		return nil, nil, nil, err
	}
	metrics, stopMetrics, err := startExporter(cfg.MetricsAddress, sec, cfg.Log)
	if err != nil {
		sec.store.Close()
		return nil, nil, nil, err
	}
	return sec.store, metrics, func() {
		stopMetrics()
		sec.store.Close()
	}, nil
}

// authorizer returns the check of source and sink URIs. It is nil only if no allowlist is given and changefeeds cannot come
// from another machine.
func (cfg *AgentConfig) authorizer(secure bool, log hclog.Logger) (func(uri string) error, error) {
	if len(cfg.AllowDirs)+len(cfg.AllowHosts) == 0 {
		if !secure && !slices.ContainsFunc(cfg.Servers, func(a string) bool { return !identity.IsLoopback(a) }) {
			return nil, nil
		}
		log.Warn("this agent rejects every source and sink; restart it with --allow-dir or --allow-host")
	}
	list, err := allowlist.New(cfg.AllowDirs, cfg.AllowHosts)
	if err != nil {
		return nil, err
	}
	return list.Authorize, nil
}
