package sinktest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// Tests re-execute their binary as a second process on the same database. The environment selects its role.
const (
	childRole = "WEIR_SINK_CHILD"
	childURI  = "WEIR_SINK_URI"

	roleWrite = "write" // writes batches until killed, and prints each number before the commit
	roleDDL   = "ddl"   // applies schema changes until killed, and prints each number before the commit
	roleFirst = "first" // followed by an id, which it claims and writes once
)

// Roles maps role names to the functions that a child process runs.
type Roles map[string]func(s dispatcher.Sink, p *Fixture) error

// Main runs a package's tests or, in a child process, the requested role.
func Main(m *testing.M, sink func() (dispatcher.Sink, error), more Roles) {
	role := os.Getenv(childRole)
	if role == "" {
		goleak.VerifyTestMain(m)
		return
	}
	do, ok := more[role]
	switch {
	case ok:
	case role == roleWrite:
		do = childWrite
	case role == roleDDL:
		do = childDDL
	case strings.HasPrefix(role, roleFirst):
		do = func(s dispatcher.Sink, p *Fixture) error {
			return childFirst(s, p, strings.TrimPrefix(role, roleFirst))
		}
	default:
		do = func(dispatcher.Sink, *Fixture) error { return errors.New("unknown role " + role) }
	}
	s, err := sink()
	if err == nil {
		err = do(s, &Fixture{URI: os.Getenv(childURI)})
	}
	if err != nil {
		Notify("error: " + err.Error())
		os.Exit(1)
	}
	os.Exit(0)
}

// Notify sends a line from a child process to the test.
func Notify(what string) {
	_, _ = fmt.Fprintln(os.Stdout, what) // fails only if the test has exited
}

// UntilKilled blocks; the test never writes to the pipe. It ends when the test's process dies.
func UntilKilled() error {
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// childClaimed opens a writer and claims.
func childClaimed(s dispatcher.Sink, spec dispatcher.SinkSpec) (dispatcher.SpanWriter, error) {
	w, err := s.Open(background(), spec)
	if err == nil {
		_, err = w.Claim(background(), dispatcher.Token{Epoch: 1, Claim: 1}, fsm.Position{}, Always)
	}
	return w, err
}

// notifyAtCommit returns a lease check that always passes, and prints n just before the commit.
func notifyAtCommit(n uint64) func() error {
	checks := 0
	return func() error {
		checks++
		if checks == 2 {
			Notify(strconv.FormatUint(n, 10))
		}
		return nil
	}
}

func childWrite(s dispatcher.Sink, p *Fixture) error {
	w, err := childClaimed(s, p.Spec(Target{}))
	for ts := uint64(1); err == nil; ts++ {
		batch := dispatcher.Batch{Changes: []dispatcher.Change{Put(int(ts), "x"), Put(0, fmt.Sprint(ts))}, Resume: At(ts)}
		err = w.Write(background(), batch, notifyAtCommit(ts))
	}
	return err
}

// childStatement returns the n-th statement of roleDDL. It creates a table, then repeatedly adds, retypes and drops a
// column.
func childStatement(n int) string {
	switch column := (n - 2) / 3; {
	case n == 1:
		return "create table t(id bigint primary key)"
	case (n-2)%3 == 0:
		return fmt.Sprintf("alter table t add c%d int", column)
	case (n-2)%3 == 1:
		return fmt.Sprintf("alter table t alter c%d type text", column)
	default:
		return fmt.Sprintf("alter table t drop c%d", column)
	}
}

func childDDL(s dispatcher.Sink, p *Fixture) error {
	w, err := childClaimed(s, p.Spec(Target{Trigger: true}))
	for n := 1; err == nil; n++ {
		_, err = w.WriteDDL(background(), DDL(uint64(n), childStatement(n)), notifyAtCommit(uint64(n)))
	}
	return err
}

func childFirst(s dispatcher.Sink, p *Fixture, number string) error {
	id, err := strconv.Atoi(number)
	if err != nil {
		return err
	}
	w, err := childClaimed(s, p.Spec(Target{Span: Between(id, id+1)}))
	if err != nil {
		return err
	}
	return errors.Join(w.Write(background(), dispatcher.Batch{Changes: []dispatcher.Change{Put(id, "x")}, Resume: At(1)}, Always), w.Close())
}

// Child is a process that a test has started.
type Child struct {
	t     testing.TB
	Cmd   *exec.Cmd
	lines *bufio.Scanner
	stdin io.Closer
}

// StartChild starts a child process with the given role.
func (p *Fixture) StartChild(t testing.TB, role string) *Child {
	t.Helper()
	exe, err := os.Executable()
	require.NoError(t, err)
	c := &Child{t: t, Cmd: exec.CommandContext(context.Background(), exe)}
	c.Cmd.Env = append(os.Environ(), childRole+"="+role, childURI+"="+p.URI)
	out, err := c.Cmd.StdoutPipe()
	require.NoError(t, err)
	c.stdin, err = c.Cmd.StdinPipe()
	require.NoError(t, err)
	c.lines = bufio.NewScanner(out)
	require.NoError(t, c.Cmd.Start())
	t.Cleanup(c.Kill)
	return c
}

// Next returns the child's next line of output.
func (c *Child) Next() string {
	c.t.Helper()
	require.True(c.t, c.lines.Scan(), "the child ended: %v", c.lines.Err())
	return c.lines.Text()
}

// Kill sends SIGKILL and waits for the process to exit.
func (c *Child) Kill() {
	if c.Cmd.ProcessState != nil {
		return
	}
	_ = c.Cmd.Process.Kill() // it may have exited already
	_ = c.Cmd.Wait()         // "signal: killed" is what we want
	_ = c.stdin.Close()
}

// Join waits for the child to exit and returns its output.
func (c *Child) Join() (string, error) {
	var output []string
	for c.lines.Scan() {
		output = append(output, c.lines.Text())
	}
	return strings.Join(output, "\n"), c.Cmd.Wait()
}

// killedAfter starts a child and kills it after the given number of output lines.
func killedAfter(t *testing.T, p *Fixture, role string, lines int) {
	t.Helper()
	c := p.StartChild(t, role)
	for i := range lines {
		require.Equal(t, strconv.Itoa(i+1), c.Next())
	}
	c.Kill()
}

// killedWhileItWrites kills a writer around the commit of a random batch. The rows must match the resume position, and no
// committed batch may be lost.
func killedWhileItWrites(t *testing.T, p *Fixture) {
	random := rand.New(rand.NewPCG(Seed(t), 0)) // the exact moment of the kill is not reproducible
	for range 3 {
		p := p.Fresh(t)
		stop := 1 + random.IntN(40)
		killedAfter(t, p, roleWrite, stop)
		w := p.Open(t, p.Sink(t, Hooks{}), Target{})
		last := Claim(t, w, 2, 1, fsm.Position{}).TS
		require.GreaterOrEqual(t, last, uint64(stop-1), "committed writes survive")
		if last > 0 {
			require.Equal(t, []string{fmt.Sprintf("%d|%d|%d", last, last+1, last)},
				p.Query(t, "SELECT max(id), count(*), (SELECT v FROM t WHERE id = 0) FROM t"))
		}
	}
}

// killedWhileItChanges kills a writer around the commit of a random schema change. The successor must skip the recorded
// changes and apply the rest.
func killedWhileItChanges(t *testing.T, p *Fixture) {
	random := rand.New(rand.NewPCG(Seed(t), 0))
	whole := NewFeed(t, p, "shop")
	layouts := []string{p.Layout(t, "t")} // indexed by the number of changes applied
	for range 3 {
		p := p.Fresh(t)
		stop := 1 + random.IntN(20)
		killedAfter(t, p, roleDDL, stop)
		successor := NewFeed(t, p, "shop")
		records := len(p.Query(t, "SELECT ts FROM weir_ddl")) // may exceed the lines read
		for n := len(layouts); n <= records+3; n++ {
			whole.Must(uint64(n), childStatement(n))
			layouts = append(layouts, whole.fixture.Layout(t, "t"))
		}
		require.GreaterOrEqual(t, records, stop-1, "committed writes survive")
		successor.Epoch = 10
		successor.OpenTrigger()
		for n := 1; n <= records+3; n++ {
			done, err := successor.Try(uint64(n), childStatement(n))
			require.NoError(t, err)
			require.Equal(t, n <= records, done, "event %d of %d", n, records)
		}
		require.Equal(t, layouts[records+3], p.Layout(t, "t"))
	}
}

// concurrentInit tests that processes can initialize an empty database concurrently.
func concurrentInit(t *testing.T, p *Fixture) {
	var children []*Child
	for i := 1; i <= 6; i++ {
		children = append(children, p.StartChild(t, roleFirst+strconv.Itoa(i)))
	}
	for _, c := range children {
		output, err := c.Join()
		require.NoError(t, err, output)
	}
	require.Equal(t, []string{"1", "2", "3", "4", "5", "6"}, p.Query(t, "SELECT id FROM t ORDER BY id"))
	require.Equal(t, []string{"6"}, p.Query(t, "SELECT count(*) FROM weir_fence"))
}
