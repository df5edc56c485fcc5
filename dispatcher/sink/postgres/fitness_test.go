//go:build full

package postgres

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
)

func listen(t *testing.T) (net.Listener, int) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return l, l.Addr().(*net.TCPAddr).Port
}

// gateway relays simple queries under a made-up process id. With pooled, its clients share one backend.
func gateway(t *testing.T, d database.Database, pooled bool) database.Database {
	t.Helper()
	l, port := listen(t)
	var serving sync.WaitGroup
	t.Cleanup(func() {
		require.NoError(t, l.Close())
		serving.Wait()
	})
	serving.Go(func() {
		var server *pgconn.PgConn
		for {
			client, err := l.Accept()
			if server != nil && (!pooled || err != nil) {
				_ = server.Close(context.Background()) // nothing was written
				server = nil
			}
			if err != nil {
				return
			}
			if server == nil {
				server, err = pgconn.Connect(t.Context(), d.URL())
			}
			if assert.NoError(t, err) {
				assert.NoError(t, relay(t.Context(), pgproto3.NewBackend(client, client), server))
			}
			assert.NoError(t, client.Close())
		}
	})
	through := d
	through.Port = port
	return through
}

func relay(ctx context.Context, client *pgproto3.Backend, server *pgconn.PgConn) error {
	if _, err := client.ReceiveStartupMessage(); err != nil {
		return err
	}
	client.Send(&pgproto3.AuthenticationOk{})
	client.Send(&pgproto3.BackendKeyData{ProcessID: 1 << 30, SecretKey: []byte("none")})
	for {
		client.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		if err := client.Flush(); err != nil {
			return err
		}
		message, err := client.Receive()
		query, ok := message.(*pgproto3.Query)
		if !ok {
			return err
		}
		results, err := server.Exec(ctx, query.String).ReadAll()
		if err != nil {
			return err
		}
		last := results[len(results)-1]
		client.Send(&pgproto3.RowDescription{Fields: make([]pgproto3.FieldDescription, len(last.FieldDescriptions))})
		client.Send(&pgproto3.DataRow{Values: last.Rows[0]})
		client.Send(&pgproto3.CommandComplete{})
	}
}

func requireUnfit(t *testing.T, uri, why string) *Sink {
	t.Helper()
	sink, err := New(Config{})
	require.NoError(t, err)
	stop := sinktest.Stop(t, sink.CheckTables(t.Context(), uri, nil, nil))
	require.Equal(t, replica.ReasonUnfit, stop.Reason)
	require.Contains(t, stop.Parts().Line(), why)
	return sink
}

func requirePoolerRejected(t *testing.T, uri string) {
	t.Helper()
	p := sinktest.Fixture{URI: uri}
	w := p.Open(t, requireUnfit(t, uri, "connection pooler"), sinktest.Target{})
	_, err := w.Claim(t.Context(), dispatcher.Token{Epoch: 1, Claim: 1}, fsm.Position{}, sinktest.Always)
	require.Equal(t, replica.ReasonUnfit, sinktest.Stop(t, err).Reason)
}

func TestPoolerIsRejectedButNotAGateway(t *testing.T) {
	d := database.New(t, database.PostgreSQL)
	requirePoolerRejected(t, gateway(t, d, true).URL())
	config, err := pgconn.ParseConfig(gateway(t, d, false).URL())
	require.NoError(t, err)
	require.NoError(t, checkDirect(t.Context(), config))
}

func TestASessionAtTheServerItselfTakesOneConnection(t *testing.T) {
	loc, err := parseURI(database.New(t, database.PostgreSQL).URL())
	require.NoError(t, err)
	connections := 0
	loc.config.AfterConnect = func(context.Context, *pgconn.PgConn) error {
		connections++
		return nil
	}
	s, err := connectDirect(t.Context(), loc.config, new(sync.Map))
	require.NoError(t, err)
	require.NoError(t, s.Close())
	require.Equal(t, 1, connections)
}

func TestPgBouncerIsRejected(t *testing.T) {
	d := database.New(t, database.PostgreSQL)
	for _, mode := range []string{"session", "transaction"} {
		through := d
		through.Port = process.PgBouncer(t, d.Port, d.User, "pool_mode = "+mode)
		requirePoolerRejected(t, through.URL())
	}
}

func TestDatabaseThatCannotStoreAllTextIsRejected(t *testing.T) {
	d := database.New(t, database.PostgreSQL)
	db, err := d.Open()
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	_, err = db.ExecContext(t.Context(), "CREATE DATABASE latin_"+d.Name+" ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0")
	require.NoError(t, err)
	d.Name = "latin_" + d.Name
	requireUnfit(t, d.URL(), "LATIN1")

	// A changefeed that already writes to it skips only the table with such a character.
	p := newFixture(t)
	p.URI = d.URL()
	f := sinktest.NewTracked(t, p)
	w := f.Replica("t", sinktest.Plain, sinktest.Put(1, "ü"))
	gap := dispatcher.Gap{After: "€", Reason: replica.ReasonValue, Detail: sinktest.RejectsValue(t, f, w, sinktest.Put(2, "€"))}
	require.NoError(t, f.Write(w, dispatcher.Batch{Copy: &dispatcher.CopyProgress{Gap: gap}}))
	require.Equal(t, []dispatcher.Gap{gap}, sinktest.Gaps(t, w))
}
