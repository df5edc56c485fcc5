package shardsql

import (
	"database/sql"
	"time"

	"github.com/weir-project/weir/shards/internal/sqlfence"
	"github.com/weir-project/weir/shards/internal/worker"
)

// Option changes a setting of [Do] or [Poll].
type Option func(*settings)

type settings struct {
	mode sqlfence.Mode

	isolation                           sql.IsolationLevel
	retryFor, idleTimeout, pollInterval time.Duration
	sendTimeout                         time.Duration
	waker                               *Waker
	noArrival                           bool
}

func newSettings(shard *worker.Shard, options []Option) settings {
	s := settings{retryFor: 30 * time.Second, idleTimeout: shard.Worker().Lease + time.Second, pollInterval: time.Second, sendTimeout: 30 * time.Second}
	for _, option := range options {
		option(&s)
	}
	return s
}

// Isolation sets the isolation level. The default is that of the connection. A [Pool] rejects this option, because its own function
// begins the transactions.
func Isolation(level sql.IsolationLevel) Option { return func(s *settings) { s.isolation = level } }

// XA runs the transaction as an XA transaction on MySQL and MariaDB, in which the server rejects every statement that would commit.
// The function may then send CALL, DO and other statements that are otherwise refused. It costs two round trips, and changes nothing
// on other databases. MariaDB with a binary log can lose such a commit in a crash, so the call fails there with SHARD_CONNECTION_UNSUPPORTED.
func XA() Option { return func(s *settings) { s.mode.XA = true } }

// ReadOnly begins a read-only transaction, to which the fence adds no statement. It sees everything that earlier owners have committed.
// Only the lease shows that there is no later owner, as with [shards.Shard.Check], and there is no [IdleTimeout]. A [Pool] rejects this
// option, and on SQLite it changes nothing. In failsafe mode it continues as fenced writes do, and so may see a successor's commits.
func ReadOnly() Option { return func(s *settings) { s.mode.ReadOnly = true } }

// RetryFor sets for how long after its first failure a transaction is retried. The default is 30 s, and 0 turns retries off.
func RetryFor(d time.Duration) Option { return func(s *settings) { s.retryFor = d } }

// IdleTimeout makes the server end a transaction that sends no statement for this long. That frees the locks and the connection of a
// paused worker even if its successor cannot terminate the session. The default is one second more than the lease, and 0 keeps the
// server's setting. SQLite has no such timeout.
func IdleTimeout(d time.Duration) Option { return func(s *settings) { s.idleTimeout = d } }

// PollInterval sets the longest wait of [Poll] between transactions that find no work. The default is 1 s. That wait does not count
// against the worker's progress deadline.
func PollInterval(d time.Duration) Option { return func(s *settings) { s.pollInterval = d } }

// SendTimeout sets when the context of a send of [Deliver] ends. The default is 30 s. A send is reported as hanging after a third of that,
// or after the worker's progress deadline if that is less.
func SendTimeout(d time.Duration) Option { return func(s *settings) { s.sendTimeout = d } }

// NoArrival keeps [Poll], [Deliver], [Consume] and [Every] from arriving at barriers, for a handler that reads [shards.Shard.Barriers] itself.
// Their transactions still wait while the shard is at a barrier.
func NoArrival() Option { return func(s *settings) { s.noArrival = true } }
