//go:build nightly

package kubernetes

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
)

// audit records, at the commit of each relayed event, who has written it and whom the fence names as the owner.
const audit = `
CREATE TABLE relayed (n bigint GENERATED ALWAYS AS IDENTITY, id bigint, key text, pod text, owner text, token bigint);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	INSERT INTO relayed (id, key, pod, owner, token) SELECT OLD.id, OLD.key, current_setting('application_name'), max(session), max(epoch)
	FROM weir_shard_fence WHERE table_name = 'outbox/' || OLD.hash % 16;
	RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER audit AFTER DELETE ON outbox INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION audit()`

// keys is large enough to give each of the 16 shards some.
const keys = 100

// outbox produces numbered events for each key, and is the webhook that receives them.
type outbox struct {
	db *sql.DB

	mu        sync.Mutex
	produced  int
	received  map[string]int
	reordered []string
}

// startOutbox sets the variables that the workers' guide uses.
func startOutbox(t *testing.T, node string) *outbox {
	rules, err := os.CreateTemp("", "weir-pg_hba-") //nolint:usetesting // the server's account cannot enter t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.Remove(rules.Name()) })
	_, err = rules.WriteString("host all all samenet trust\n")
	require.NoError(t, err)
	require.NoError(t, rules.Chmod(0o644))
	require.NoError(t, rules.Close())
	server, err := database.StartWith(t.Context(), database.PostgreSQL, database.Options{
		Args: []string{"-c", "listen_addresses=127.0.0.1," + node, "-c", "hba_file=" + rules.Name()},
	})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, server.Stop()) })
	shop, err := server.Create(t.Context(), "shop")
	require.NoError(t, err)
	t.Setenv("DATABASE_URL", strings.Replace(shop.URL(), "127.0.0.1", node, 1))

	o := &outbox{received: map[string]int{}}
	o.db, err = shop.Open()
	require.NoError(t, err)
	schema, err := os.ReadFile("examples/outbox/schema.sql")
	require.NoError(t, err)
	_, err = o.db.Exec(string(schema) + audit)
	require.NoError(t, err)

	webhook := httptest.NewUnstartedServer(o)
	require.NoError(t, webhook.Listener.Close())
	webhook.Listener, err = net.Listen("tcp", node+":0")
	require.NoError(t, err)
	webhook.Start()
	t.Cleanup(webhook.Close)
	t.Setenv("WEBHOOK_URL", webhook.URL)
	return o
}

// produce adds an event for every key twice a second, until the returned function is called.
func (o *outbox) produce(t *testing.T) (stop func()) {
	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for n := 1; ; n++ {
			_, err := o.db.Exec("INSERT INTO outbox (key, payload) SELECT 'k' || k, to_jsonb($1::int) FROM generate_series(1, $2::int) k", n, keys)
			if err != nil {
				t.Error(err)
				return
			}
			o.mu.Lock()
			o.produced = n
			o.mu.Unlock()
			select {
			case <-done:
				return
			case <-time.After(500 * time.Millisecond):
			}
		}
	})
	return sync.OnceFunc(func() {
		close(done)
		running.Wait()
	})
}

// ServeHTTP allows repeats, since delivery is at least once, but no gap.
func (o *outbox) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var events []struct {
		Key     string
		Payload int
	}
	if err := json.NewDecoder(r.Body).Decode(&events); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, e := range events {
		if e.Payload > o.received[e.Key]+1 {
			o.reordered = append(o.reordered, fmt.Sprintf("event %d of %s follows %d", e.Payload, e.Key, o.received[e.Key]))
		}
		o.received[e.Key] = max(o.received[e.Key], e.Payload)
	}
}

// awaitDelivery waits until every key has the events produced so far, and as many more as given.
func (o *outbox) awaitDelivery(t *testing.T, more int) {
	t.Helper()
	o.mu.Lock()
	goal := o.produced + more
	o.mu.Unlock()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		o.mu.Lock()
		defer o.mu.Unlock()
		for k := 1; k <= keys; k++ {
			require.GreaterOrEqual(c, o.received[fmt.Sprint("k", k)], goal, "key %d", k)
		}
	}, patience, 50*time.Millisecond)
	o.mu.Lock()
	defer o.mu.Unlock()
	require.Empty(t, o.reordered)
}

func (o *outbox) count(t *testing.T, query string) (n int) {
	require.NoError(t, o.db.QueryRow("SELECT count(*) FROM "+query).Scan(&n))
	return n
}

// staleWrites counts the events whose writer was not the owner, or had a lower token than an earlier writer of the key.
func (o *outbox) staleWrites(t *testing.T) int {
	return o.count(t, `(SELECT *, max(token) OVER (PARTITION BY key ORDER BY n) AS highest FROM relayed) r
		WHERE owner IS NULL OR owner NOT LIKE 'outbox/' || pod || '-%' OR token < highest`)
}

// busyPod returns a pod of a Deployment that has just relayed an event.
func (o *outbox) busyPod(t *testing.T, deployment string) (pod string) {
	t.Helper()
	since := o.count(t, "relayed")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		const query = "SELECT pod FROM (SELECT pod FROM relayed ORDER BY n OFFSET $1) r WHERE pod LIKE $2 || '-%' LIMIT 1"
		assert.NoError(c, o.db.QueryRow(query, since, deployment).Scan(&pod))
	}, patience, 200*time.Millisecond)
	return pod
}
