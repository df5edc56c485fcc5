package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/go-sql-driver/mysql"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// server holds the state that the sessions of one database share.
type server struct {
	config *mysql.Config

	mu      sync.Mutex
	mariadb bool
	folds   bool // table names are case-insensitive
}

// conn is a connection of the driver.
type conn interface {
	replica.Driver
	driver.Validator
}

// session implements [replica.Session].
type session struct {
	conn
	network net.Conn
	id      int64
	// rejected lists the queries of Blocker that the server has rejected. Repeating them would fill its audit log.
	rejected []string
}

// settings makes a session reject values that it cannot store exactly. Foreign keys are off: a key change arrives as a
// delete and an insert, and ON DELETE CASCADE would remove rows that the source still has. The others restore defaults that
// the server's global settings or init_connect could have changed.
const settings = "SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO,NO_ENGINE_SUBSTITUTION', time_zone = '+00:00', " +
	"foreign_key_checks = 0, unique_checks = 1, autocommit = 1, completion_type = 'NO_CHAIN', sql_auto_is_null = 0, " +
	"sql_safe_updates = 0, sql_big_selects = 1, sql_select_limit = 18446744073709551615, NAMES utf8mb4 COLLATE utf8mb4_general_ci"

func (s *server) connect(ctx context.Context) (*session, error) {
	config := s.config.Clone()
	sess := &session{}
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := replica.Dialer().DialContext(ctx, network, address)
		sess.network = c
		return c, err
	}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	c, err := connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	var ok bool
	sess.conn, ok = c.(conn)
	if !ok {
		return nil, errors.Join(fmt.Errorf("connection of unknown type %T", c), c.Close())
	}
	if err := s.prepare(ctx, sess); err != nil {
		return nil, errors.Join(err, sess.Close())
	}
	return sess, nil
}

func (s *server) prepare(ctx context.Context, c *session) error {
	for _, statement := range []string{settings, "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED"} {
		if _, err := c.ExecContext(ctx, statement, nil); err != nil {
			return fmt.Errorf("prepare session: %w", err)
		}
	}
	row, err := c.row(ctx, "SELECT CONNECTION_ID(), VERSION(), @@lower_case_table_names")
	if err != nil {
		return fmt.Errorf("prepare session: %w", err)
	}
	c.id, err = strconv.ParseInt(row[0], 10, 64)
	if err != nil {
		return fmt.Errorf("prepare session: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mariadb, s.folds = strings.Contains(row[1], "MariaDB"), row[2] != "0"
	return nil
}

// collation returns the server's binary NO PAD collation, and the collation for table names.
func (s *server) collation() (text, names string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text = "utf8mb4_0900_bin"
	if s.mariadb {
		text = "utf8mb4_nopad_bin"
	}
	if s.folds {
		return text, "utf8mb4_general_ci"
	}
	return text, text
}

// install creates the fence and metadata tables. Each statement commits implicitly and is idempotent.
func (s *server) install(ctx context.Context, conn *sql.Conn, ledger bool) error {
	text, names := s.collation()
	for _, statement := range append(sqltoken.MySQL().Schema, metadataTables(text, names, ledger)...) {
		if err := replica.Exec(ctx, conn, statement); err != nil {
			return err
		}
	}
	if err := replica.Exec(ctx, conn, createBarriers+tableOptions+text); !hasErrorNumber(err, tableAccessDenied) {
		return err
	}
	return nil // the table is optional
}

func (s *server) installGaps(ctx context.Context, conn *sql.Conn) error {
	text, _ := s.collation()
	return replica.Exec(ctx, conn, createGaps+tableOptions+text)
}

// row runs a query and returns its single row as strings.
func (s *session) row(ctx context.Context, query string) (texts []string, err error) {
	rows, err := s.QueryContext(ctx, query, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	values := make([]driver.Value, len(rows.Columns()))
	if err := rows.Next(values); err != nil {
		return nil, err
	}
	for _, v := range values {
		if b, ok := v.([]byte); ok {
			v = string(b)
		}
		texts = append(texts, fmt.Sprint(v))
	}
	if err := rows.Next(values); !errors.Is(err, io.EOF) {
		return nil, errors.Join(errors.New("more than one row"), err)
	}
	return texts, nil
}

// String implements [replica.Session].
func (s *session) String() string { return fmt.Sprintf("session %d", s.id) }

// IsBroken implements [replica.Session].
func (s *session) IsBroken() bool { return !s.IsValid() }

// Disconnect implements [replica.Session].
func (s *session) Disconnect() { _ = s.network.Close() } // the call gets the error

// Terminate implements [replica.Session].
func (s *session) Terminate(ctx context.Context, other replica.Session) (gone bool, err error) {
	target, ok := other.(*session)
	if !ok {
		return false, fmt.Errorf("%v does not belong to this server", other)
	}
	return s.kill(ctx, target.id)
}

// kill terminates a session and reports whether it is gone. A running server never reuses a session id.
func (s *session) kill(ctx context.Context, id int64) (gone bool, err error) {
	_, err = s.ExecContext(ctx, "KILL "+strconv.FormatInt(id, 10), nil)
	if hasErrorNumber(err, unknownThread) {
		return true, nil
	}
	return false, err
}
