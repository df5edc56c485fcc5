package fault

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/link"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// Sinks is the family of faults that make a sink lose committed transactions.
const Sinks Family = "sink"

// Sink is a PostgreSQL database that the agents reach through a link. Its faults replace it by another database of the same
// server, under the same name. To the agents that looks like a failover behind a virtual address.
type Sink struct {
	// Admin is connected to another database of the server.
	Admin *sql.DB
	// Name is the database's name. It must be a valid SQL identifier without quotes.
	Name string
	Link *link.Link
}

// Rollback returns the kind sink-rollback: the sink loses what was committed during the fault.
func (s *Sink) Rollback() *Kind {
	return s.exchangeKind("sink-rollback", "the sink goes back to a snapshot", s.Name, 1500*time.Millisecond, 3*time.Second)
}

// Replaced returns the kind sink-replaced: an empty database takes the sink's place.
func (s *Sink) Replaced() *Kind {
	return s.exchangeKind("sink-replaced", "the sink is replaced by an empty database", "template0", 0, 500*time.Millisecond)
}

// exchangeKind copies the template when the fault begins, and gives the copy the sink's name when it ends.
func (s *Sink) exchangeKind(name, does, template string, least, most time.Duration) *Kind {
	return &Kind{
		Name: name, Family: Sinks, Does: does, Least: least, Most: most,
		Aim: AllAgents,
		Begin: func(ctx context.Context, _ *Environment, _ []*cluster.Process, _ *rand.Rand) (Injection, error) {
			if err := s.withoutSessions(ctx, "CREATE DATABASE successor TEMPLATE "+template); err != nil {
				return Injection{}, err
			}
			return Injection{Detail: does, Mend: func(ctx context.Context) error {
				return s.withoutSessions(ctx, "DROP DATABASE "+s.Name+" WITH (FORCE)", "ALTER DATABASE successor RENAME TO "+s.Name)
			}}, nil
		},
	}
}

// withoutSessions runs statements while nothing is connected to the sink. The agents' connections are reset afterwards.
func (s *Sink) withoutSessions(ctx context.Context, statements ...string) error {
	s.Link.Partition()
	defer s.Link.Heal(true)
	allow := func(on bool) error {
		return s.exec(ctx, fmt.Sprintf("ALTER DATABASE %s ALLOW_CONNECTIONS %t", s.Name, on))
	}
	if err := allow(false); err != nil {
		return err
	}
	// A session that was already starting can appear after the first attempt.
	for sessions := 1; sessions > 0; sleep.For(ctx, 20*time.Millisecond) {
		const terminate = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname = $1"
		if err := s.Admin.QueryRowContext(ctx, terminate, s.Name).Scan(&sessions); err != nil {
			return fmt.Errorf("terminate the sink's sessions: %w", err)
		}
	}
	return errors.Join(s.exec(ctx, statements...), allow(true))
}

func (s *Sink) exec(ctx context.Context, statements ...string) error {
	for _, statement := range statements {
		if _, err := s.Admin.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}
