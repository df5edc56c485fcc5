package database

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weir-project/weir/internal/testing/testenv"
)

// shared starts each kind once; its server ends with the process.
var shared = map[Kind]func() (*Server, error){
	PostgreSQL: sync.OnceValues(func() (*Server, error) { return Start(context.Background(), PostgreSQL) }),
	Logical:    sync.OnceValues(func() (*Server, error) { return Start(context.Background(), Logical) }),
	MariaDB:    sync.OnceValues(func() (*Server, error) { return Start(context.Background(), MariaDB) }),
	Logical18:  sync.OnceValues(func() (*Server, error) { return Start(context.Background(), Logical18) }),
	MySQL:      sync.OnceValues(func() (*Server, error) { return Start(context.Background(), MySQL) }),
}

var created atomic.Int64

// New returns an empty database on a lazily started server that all tests of the process share. If the database is not
// installed, the test is skipped, or fails if CI=true.
func New(t testing.TB, kind Kind) Database {
	t.Helper()
	server, err := shared[kind]()
	if err != nil {
		SkipOrFail(t, err)
	}
	d, err := server.Create(t.Context(), fmt.Sprintf("test_%d", created.Add(1)))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// SkipOrFail ends a test whose database could not start. If the database is not installed, the test is skipped, except in CI.
// Any other error fails it.
func SkipOrFail(t testing.TB, err error) {
	t.Helper()
	if !errors.Is(err, ErrMissing) {
		t.Fatal(err)
	}
	testenv.Missing(t, err.Error())
}
