package shardsql

import (
	"context"
	"database/sql"
	"errors"
	"runtime"
	"sync"
	"weak"
)

// maxClaims limits the concurrent claims in one pool, so that a worker's start does not exhaust the server's connections.
const maxClaims = 8

// database is the state that all shards share for one pool. It must not refer to the pool, which could then never be collected.
type database struct {
	setup semaphore // guards the initialization of the other fields
	kind  kind
	// slots limits concurrent claims. If blocked claims held all connections, none would be left to terminate their blockers.
	slots semaphore
}

// databases maps a weak.Pointer[sql.DB] to its *database.
var databases sync.Map //nolint:gochecknoglobals // Tx takes a plain *sql.DB, which has no place for this state

func databaseOf(ctx context.Context, db *sql.DB) (*database, error) {
	key := weak.Make(db)
	stored, known := databases.LoadOrStore(key, &database{setup: make(semaphore, 1)})
	if !known {
		runtime.AddCleanup(db, databases.Delete, any(key))
	}
	d, _ := stored.(*database)
	if err := d.setup.acquire(ctx); err != nil {
		return nil, err
	}
	defer d.setup.release()
	if d.slots != nil {
		return d, nil
	}
	found, err := detect(ctx, db)
	if err != nil {
		return nil, err
	}
	slots := maxClaims
	switch limit := db.Stats().MaxOpenConnections; {
	case found == sqlite:
		slots = 1
	case limit == 1:
		return nil, errors.New("shardsql needs a second connection to terminate a stalled owner's session; call SetMaxOpenConns with 2 or more")
	case limit > 1:
		slots = min(limit-1, maxClaims)
	}
	d.kind, d.slots = found, make(semaphore, slots)
	return d, nil
}

// semaphore is a lock whose waits end with their context.
type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s semaphore) release() { <-s }
