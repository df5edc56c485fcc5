package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/database"
)

const (
	examples      = "github.com/weir-project/weir/examples/"
	serviceWarmUp = 12 * time.Second
	// serviceSettle is how long each stage is left to its load after its changes, so that the balancing that follows is measured too.
	serviceSettle = 15 * time.Second
)

// example is a service whose POST /KEY responds with the number of that key's requests.
type example struct {
	name, situation string
	keys            int
	// readiness is a method that a ready worker serves, and stored the query for a key's number.
	readiness, stored string
}

var tallyExample = example{
	name: "tally", situation: "a service through a deploy, scaling and resizes", keys: 1_000, readiness: "GET",
	stored: "SELECT count FROM votes WHERE candidate = $1",
}

// deployment runs an example behind a load balancer that picks a random ready worker.
type deployment struct {
	*bench
	example

	program, servers string
	database         database.Database
	started          int
	env              []string

	mu    sync.Mutex
	ready []*replica // oldest first
}

type replica struct {
	*process.Process

	address string
	// requests counts those that the balancer has sent here and not seen the end of.
	requests sync.WaitGroup
}

// measureService sends votes to the example while it is deployed, scaled and resized.
func measureService(ctx context.Context, b *bench) ([]result, error) {
	return runExample(ctx, b, tallyExample, func(d *deployment) ([]result, error) {
		votes := newVoting(d)
		err := votes.during(ctx, d.stages)
		results, verifyErr := votes.results(ctx)
		return results, errors.Join(err, verifyErr)
	})
}

// runExample calls measure with two workers that have settled.
func runExample(ctx context.Context, shared *bench, e example, measure func(*deployment) ([]result, error)) (_ []result, err error) {
	b := *shared
	b.dir = filepath.Join(b.dir, e.name)
	if err := os.Mkdir(b.dir, 0o700); err != nil {
		return nil, err
	}
	server, err := database.Start(ctx, database.PostgreSQL)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, server.Stop()) }()
	d := &deployment{bench: &b, example: e, program: filepath.Join(b.dir, e.name)}
	if err := d.install(ctx, server); err != nil {
		return nil, err
	}
	c, err := cluster.New(cluster.Config{Dir: b.dir, Binary: b.weir, Servers: 3})
	if err != nil {
		return nil, err
	}
	defer c.Stop(time.Second)
	d.servers = strings.Join(c.Addresses(), ",")
	defer func() { err = errors.Join(err, d.scaleTo(ctx, 0)) }()
	if err := errors.Join(c.Start(), d.scaleTo(ctx, 2)); err != nil {
		return nil, err
	}
	sleep(ctx, serviceSettle)
	return measure(d)
}

// buildExample returns the schema that the program needs.
func buildExample(ctx context.Context, example, program string) (string, error) {
	if out, err := exec.CommandContext(ctx, "go", "build", "-o", program, example).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the example: %w\n%s", err, out)
	}
	dir, err := exec.CommandContext(ctx, "go", "list", "-f", "{{.Dir}}", example).Output()
	if err != nil {
		return "", err
	}
	schema, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "schema.sql"))
	return string(schema), err
}

func (d *deployment) install(ctx context.Context, server *database.Server) error {
	schema, err := buildExample(ctx, examples+d.name, d.program)
	if err != nil {
		return err
	}
	d.database, err = createDatabase(ctx, server, schema)
	return err
}

func (d *deployment) stages(ctx context.Context) error {
	resize := func(count string) error {
		out, err := exec.CommandContext(ctx, d.weir, "group", "resize", d.name, "--shards", count, "--wait", "--servers", d.servers).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}
	for _, stage := range []struct {
		name string
		run  func() error
	}{
		{"a rolling deploy", func() error {
			return errors.Join(d.scaleTo(ctx, 3), d.scaleTo(ctx, 2), d.scaleTo(ctx, 3), d.scaleTo(ctx, 2))
		}},
		{"scaling to 10 workers", func() error { return d.scaleTo(ctx, 10) }},
		{"scaling to 2 workers", func() error { return d.scaleTo(ctx, 2) }},
		{"resizing to 128 shards", func() error { return resize("128") }},
		{"resizing to 16 shards", func() error { return resize("16") }},
	} {
		began := time.Now()
		if err := stage.run(); err != nil {
			return fmt.Errorf("%s: %w", stage.name, err)
		}
		fmt.Fprintf(os.Stderr, "%s: %s took %.1f s\n", d.name, stage.name, time.Since(began).Seconds())
		sleep(ctx, serviceSettle)
	}
	return ctx.Err()
}

// scaleTo starts workers, or shuts down the oldest ones together. As in a real deployment, those first leave the load balancer.
func (d *deployment) scaleTo(ctx context.Context, workers int) (err error) {
	for len(d.ready) < workers && err == nil {
		err = d.start(ctx)
	}
	d.mu.Lock()
	leaving := slices.Clone(d.ready[:max(len(d.ready)-workers, 0)])
	d.ready = d.ready[len(leaving):]
	d.mu.Unlock()
	for _, r := range leaving {
		r.requests.Wait()
		err = errors.Join(err, r.Signal(syscall.SIGTERM))
	}
	for _, r := range leaving {
		err = errors.Join(err, r.Wait())
	}
	return err
}

func (d *deployment) start(ctx context.Context) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	r := &replica{address: listener.Addr().String()}
	cmd := exec.CommandContext(ctx, d.program)
	cmd.Env = []string{"WEIR_SERVERS=" + d.servers, "DATABASE_URL=" + d.database.URL(), "ADDRESS=" + r.address, "LOAD_TIME=" + serviceWarmUp.String()}
	d.started++
	cmd.Env = append(cmd.Env, d.env...)
	if err := listener.Close(); err != nil {
		return err
	}
	r.Process, err = process.StartLogged(cmd, filepath.Join(d.dir, fmt.Sprintf("%s%d.log", d.name, d.started)))
	if err != nil {
		return err
	}
	for ; r.Running(); sleep(ctx, 50*time.Millisecond) {
		if _, err := r.count(ctx, d.readiness, "nobody"); err == nil {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.ready = append(d.ready, r)
			return nil
		}
	}
	return fmt.Errorf("worker %d has exited: %w", d.started, r.Wait())
}

// pick returns the worker for a request, whose end the caller must report to it.
func (d *deployment) pick() *replica {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := d.ready[rand.IntN(len(d.ready))]
	r.requests.Add(1)
	return r
}

func (d *deployment) vote(ctx context.Context, candidate string) (int, error) {
	r := d.pick()
	defer r.requests.Done()
	return r.count(ctx, http.MethodPost, candidate)
}

func (r *replica) count(ctx context.Context, method, candidate string) (int, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+r.address+"/"+candidate, http.NoBody)
	if err != nil {
		return 0, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil || response.StatusCode != http.StatusOK {
		return 0, errors.Join(err, fmt.Errorf("%s: %s", response.Status, body))
	}
	return strconv.Atoi(strings.TrimSpace(string(body)))
}

func createDatabase(ctx context.Context, server *database.Server, schema string) (database.Database, error) {
	created, err := server.Create(ctx, "bench")
	if err != nil {
		return created, err
	}
	db, err := created.Open()
	if err != nil {
		return created, err
	}
	_, err = db.ExecContext(ctx, schema)
	return created, errors.Join(err, db.Close())
}
