// Package standby runs PostgreSQL behind one address, and fails it over to an asynchronous standby.
package standby

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/internal/network"
)

// Pair is a primary and, from Follow until Switch, its standby. It is not safe for concurrent use.
type Pair struct {
	primary, standby *member
	proxy            *network.Network
	address          string
}

type member struct {
	server *database.Server
	at     database.Database
	db     *sql.DB
}

// startMember starts a server. Its database is named postgres, so a standby needs no step to create it.
func startMember(ctx context.Context, options database.Options) (*member, error) {
	options.Crashable = true
	options.Args = append(options.Args, "-c", "wal_level=replica", "-c", "max_wal_senders=4", "-c", "wal_keep_size=32MB", "-c", "max_wal_size=64MB")
	server, err := database.StartWith(ctx, database.PostgreSQL, options)
	if err != nil {
		return nil, err
	}
	m := &member{server: server, at: database.Database{Kind: server.Kind, Port: server.Port, Name: "postgres", User: "weir"}}
	m.db, err = m.at.Open()
	if err != nil {
		return nil, errors.Join(err, server.Stop())
	}
	return m, nil
}

func (m *member) stop() error { return errors.Join(m.db.Close(), m.server.Stop()) }

// await polls a condition in SQL.
func (m *member) await(ctx context.Context, query string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for met := false; !met; time.Sleep(5 * time.Millisecond) {
		if err := m.db.QueryRowContext(ctx, query, args...).Scan(&met); err != nil {
			return fmt.Errorf("wait for %s: %w", query, err)
		}
	}
	return nil
}

// Start starts a primary, and the clients' proxy on a free port of host.
func Start(ctx context.Context, host string) (*Pair, error) {
	primary, err := startMember(ctx, database.Options{})
	if err != nil {
		return nil, err
	}
	p := &Pair{primary: primary, address: net.JoinHostPort(host, "0")}
	if err := p.listen(); err != nil {
		return nil, errors.Join(err, p.Stop())
	}
	return p, nil
}

func (p *Pair) listen() error {
	p.proxy = network.New(func(conn net.Conn) string { return conn.RemoteAddr().(*net.TCPAddr).IP.String() })
	bound, err := p.proxy.Listen(p.address, p.primary.at.Address())
	if err == nil {
		p.address = bound.String()
	}
	return err
}

// URL leads to whichever server is the primary.
func (p *Pair) URL() string {
	return strings.Replace(p.primary.at.URL(), p.primary.at.Address(), p.address, 1)
}

// Follow starts a standby from a base backup, and waits until streaming replication has caught up.
func (p *Pair) Follow(ctx context.Context) (err error) {
	program, err := database.PostgreSQL.Program("pg_basebackup")
	if err != nil {
		return err
	}
	backup := filepath.Join(p.primary.server.Folder, "backup") // it is removed with that server
	if out, err := exec.CommandContext(ctx, program, "-d", p.primary.at.URL(), "-D", backup, "-c", "fast", "--no-sync").CombinedOutput(); err != nil {
		return fmt.Errorf("pg_basebackup: %w: %s", err, out)
	}
	if err := os.WriteFile(filepath.Join(backup, "standby.signal"), nil, 0o600); err != nil {
		return err
	}
	p.standby, err = startMember(ctx, database.Options{Data: os.DirFS(backup), Args: []string{"-c", "primary_conninfo=" + p.primary.at.URL()}})
	if err != nil {
		return err
	}
	var position string
	if err := p.primary.db.QueryRowContext(ctx, "SELECT pg_current_wal_flush_lsn()::text").Scan(&position); err != nil {
		return err
	}
	return p.standby.await(ctx, "SELECT pg_last_wal_replay_lsn() >= $1::text::pg_lsn", position)
}

// Promote promotes the standby, and returns a connection to it. The clients still use the old primary, so their commits will be lost.
func (p *Pair) Promote(ctx context.Context) (*sql.DB, error) {
	return p.standby.db, p.standby.await(ctx, "SELECT pg_promote()")
}

// Block holds back the traffic of the client with an IP address, until the switch.
func (p *Pair) Block(ip string) { p.proxy.Partition(ip, network.Both) }

// Switch breaks all connections, and leads new ones to the promoted standby. It calls salvage before it stops the old primary.
func (p *Pair) Switch(ctx context.Context, salvage func(old *sql.DB) error) error {
	old := p.primary
	p.primary, p.standby = p.standby, nil
	// A commit that had reached the old primary must end before that is read.
	const drained = "SELECT count(pg_terminate_backend(pid)) = 0 FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
	return errors.Join(p.proxy.Close(), p.listen(), old.await(ctx, drained), salvage(old.db), old.stop())
}

// Stop stops the servers and removes their data.
func (p *Pair) Stop() error {
	err := errors.Join(p.proxy.Close(), p.primary.stop())
	if p.standby != nil {
		return errors.Join(err, p.standby.stop())
	}
	return err
}
