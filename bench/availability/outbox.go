package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"time"

	"github.com/weir-project/weir/jepsen/database"
)

const (
	outboxPackage = "github.com/weir-project/weir/examples/outbox"
	eventPeriod   = time.Second / 50
)

// outbox produces events for examples/outbox on a fixed schedule, and is its webhook.
type outbox struct {
	program, url string
	db           *sql.DB
	webhook      *httptest.Server
	produced     int

	mu       sync.Mutex
	arrivals map[int]int // by id
}

func newOutbox(ctx context.Context, dir string, in database.Database) (*outbox, error) {
	o := &outbox{program: filepath.Join(dir, "outbox"), url: in.URL(), arrivals: map[int]int{}}
	schema, err := buildExample(ctx, outboxPackage, o.program)
	if err != nil {
		return nil, err
	}
	o.db, err = in.Open()
	if err != nil {
		return nil, err
	}
	if _, err := o.db.ExecContext(ctx, schema); err != nil {
		return nil, errors.Join(err, o.db.Close())
	}
	o.webhook = httptest.NewServer(http.HandlerFunc(o.receive))
	return o, nil
}

func (o *outbox) close() error {
	o.webhook.Close()
	return o.db.Close()
}

func (o *outbox) command(host string) []string {
	return []string{"env", failsafeSetting, "NODE_NAME=" + host, "DATABASE_URL=" + o.url, "WEBHOOK_URL=" + o.webhook.URL, o.program}
}

func (o *outbox) receive(w http.ResponseWriter, r *http.Request) {
	var events []struct {
		ID int `json:"id"`
	}
	if err := json.NewDecoder(r.Body).Decode(&events); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, e := range events {
		o.arrivals[e.ID]++
	}
}

func (o *outbox) delivered() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.arrivals)
}

// during produces events while stages runs, and then gives the last ones time to arrive.
func (o *outbox) during(ctx context.Context, stages func() error) (err error) {
	ended := make(chan error, 1)
	go func() { ended <- stages() }()
	for next := time.Now(); len(ended) == 0 && err == nil; sleep(ctx, time.Until(next)) {
		_, err = o.db.ExecContext(ctx, "INSERT INTO outbox (key, payload) VALUES (random()::text, '{}')")
		o.produced++
		next = next.Add(eventPeriod)
	}
	sleep(ctx, time.Second)
	return errors.Join(err, <-ended)
}

func (o *outbox) result() result {
	o.mu.Lock()
	defer o.mu.Unlock()
	wrong := 0
	for i := range o.produced {
		if o.arrivals[i+1] != 1 {
			wrong++
		}
	}
	return result{figure: "events that were lost or repeated", measured: fmt.Sprintf("%d of %d", wrong, o.produced), target: "0", met: wrong == 0}
}
