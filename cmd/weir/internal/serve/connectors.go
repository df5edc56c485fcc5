package serve

import (
	"fmt"
	"strings"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/sink/mysql"
	"github.com/weir-project/weir/dispatcher/sink/postgres"
	"github.com/weir-project/weir/dispatcher/sink/sqlite"
	upstream "github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/address"
)

// pollPeriod is the polling interval for a followed change log.
const pollPeriod = 20 * time.Millisecond

// connectors holds the built-in sources and sinks.
type connectors struct {
	wal2json *wal2json.Source
	postgres *upstream.Source
	sinks    map[string]dispatcher.Sink // by scheme
}

func newConnectors(c clock.Clock, timers clock.Timers, lease time.Duration, cfg *AgentConfig) (*connectors, error) {
	source, err := wal2json.New(wal2json.Config{Poll: func() (<-chan time.Time, func()) {
		t := timers.NewTicker(pollPeriod)
		return t.C(), t.Stop
	}})
	if err != nil {
		return nil, fmt.Errorf("prepare wal2json source: %w", err)
	}
	servers, err := upstream.New(upstream.Config{Timers: timers, SpoolDir: cfg.DataDir, ReplayWindow: cfg.ReplayWindow})
	if err != nil {
		return nil, fmt.Errorf("prepare PostgreSQL source: %w", err)
	}
	boot := func() int64 { return int64(c.Now().Boot) }
	files, err := sqlite.New(sqlite.Config{Clock: boot, Timers: timers})
	if err != nil {
		return nil, fmt.Errorf("prepare SQLite sink: %w", err)
	}
	pg, err := postgres.New(postgres.Config{Clock: boot, Timers: timers, Lease: lease})
	if err != nil {
		return nil, fmt.Errorf("prepare PostgreSQL sink: %w", err)
	}
	my, err := mysql.New(mysql.Config{Clock: boot, Timers: timers, Lease: lease})
	if err != nil {
		return nil, fmt.Errorf("prepare MySQL sink: %w", err)
	}
	return &connectors{
		wal2json: source, postgres: servers, sinks: map[string]dispatcher.Sink{sqlite.Scheme: files, postgres.Scheme: pg, mysql.Scheme: my},
	}, nil
}

// Source finds the implementation for a URI.
func (p *connectors) Source(uri string) (dispatcher.Source, error) {
	switch scheme, _, _ := strings.Cut(uri, ":"); scheme {
	case wal2json.Scheme:
		return p.wal2json, nil
	case upstream.Scheme:
		return p.postgres, nil
	default:
		return nil, unsupported("source", uri, "wal2json:PATH and postgres://USER@HOST:PORT/DATABASE")
	}
}

// Sink finds the implementation for a URI.
func (p *connectors) Sink(uri string) (dispatcher.Sink, error) {
	scheme, _, _ := strings.Cut(uri, ":")
	sink, ok := p.sinks[scheme]
	if !ok {
		return nil, unsupported("sink", uri, "sqlite:PATH, postgres://USER@HOST:PORT/DATABASE and mysql://USER@HOST:PORT/DATABASE")
	}
	return sink, nil
}

func unsupported(role, uri, known string) error {
	return &dispatcher.StopError{
		Reason: "UNSUPPORTED_" + strings.ToUpper(role),
		Text:   fmt.Sprintf("this agent has no %s for %q; it supports %s", role, address.WithoutPassword(uri), known),
	}
}
