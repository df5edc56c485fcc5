//go:build full

package replication

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
)

// standby is a base backup that receives no further WAL.
type standby struct {
	dir  string
	kind database.Kind
	// args are the primary's command line.
	args  []string
	owner *syscall.Credential
}

// planStandby returns a standby whose directory does not exist yet.
func planStandby(t *testing.T, primary *database.Server) *standby {
	options, err := os.ReadFile(filepath.Join(primary.Folder, "data", "postmaster.opts"))
	require.NoError(t, err)
	s := &standby{dir: primary.Folder + "-standby", kind: primary.Kind}
	for _, quoted := range regexp.MustCompile(`"([^"]*)"`).FindAllStringSubmatch(string(options), -1) {
		s.args = append(s.args, quoted[1])
	}
	if info, err := os.Stat(primary.Folder); err == nil && os.Getuid() == 0 {
		stat := info.Sys().(*syscall.Stat_t)
		s.owner = &syscall.Credential{Uid: stat.Uid, Gid: stat.Gid}
	}
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(s.dir)) })
	return s
}

func takeStandby(t *testing.T, primary *database.Server, user string) *standby {
	s := planStandby(t, primary)
	s.run(t, s.program(t, "pg_basebackup"), "-h", "127.0.0.1", "-p", strconv.Itoa(primary.Port), "-U", user, "-D", s.dir, "-c", "fast", "--no-sync")
	s.run(t, "touch", filepath.Join(s.dir, "standby.signal"))
	return s
}

func (s *standby) program(t *testing.T, name string) string {
	path, err := s.kind.Program(name)
	require.NoError(t, err)
	return path
}

func (s *standby) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: s.owner, Pdeathsig: syscall.SIGQUIT}
	return cmd
}

// reserveThread must cover the whole life of a command. The kernel sends Pdeathsig when the thread that started the command ends,
// and the cluster of a parallel test could otherwise take that thread over, and end it when it stops.
func reserveThread() (release func()) {
	runtime.LockOSThread()
	return runtime.UnlockOSThread
}

func (s *standby) run(t *testing.T, program string, args ...string) {
	defer reserveThread()()
	out, err := s.command(program, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// promote starts the standby at the address of the stopped primary, on a new timeline.
func (s *standby) promote(t *testing.T, source *db) {
	runInBackground(t, s.command(s.program(t, "postgres"), append(s.args, "-D", s.dir)...))
	source.await(t, "SELECT pg_is_in_recovery()", "true")
	source.exec(t, "SELECT pg_promote()")
}

// TestFailover promotes a standby that lacks changes which the sink already has.
func TestFailover(t *testing.T) {
	const noise = "SELECT pg_logical_emit_message(false, 'noise', repeat('x', %d << 20))"
	for name, test := range map[string]struct {
		version product
		// older makes the standby predate the changefeed. withSlot gives it the slot, as failover managers do.
		older, withSlot bool
		// overtake makes the new primary's WAL pass the changefeed's position before Weir connects.
		overtake bool
	}{
		"slot and overtaken position": {version: postgres15, withSlot: true, overtake: true},
		"slot":                        {version: postgres18, withSlot: true},
		"no slot":                     {version: postgres18, overtake: true},
		"no slot on 15":               {version: postgres15},
		"older than the changefeed":   {version: postgres15, older: true},
	} {
		if !nightly && (!test.withSlot || !test.overtake) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := ownCluster(t, process.Weir(t))
			source, primary := crashableServer(t, test.version)
			c.install(t, source).exec(t, orders)
			var lagging *standby
			if test.older {
				lagging = takeStandby(t, primary, source.at.User)
			}
			f := c.create(t, source, newDB(t, postgres), "--table", "orders", "--new-tables", "add")
			f.awaitEqual(t)
			if !test.older {
				slot, state := readAnchor(t, source, primary)
				lagging = takeStandby(t, primary, source.at.User)
				if test.withSlot {
					lagging.addSlot(t, slot, state)
				}
			}
			source.exec(t, fmt.Sprintf(noise, 40), "INSERT INTO orders VALUES (3, 'lost in the failover')",
				"ALTER TABLE orders DROP v") // no rewind may cross this
			f.awaitWatermark(t)
			f.awaitEqual(t)

			c.notePeak(t)
			for _, agent := range c.Agents {
				_, err := agent.Kill()
				require.NoError(t, err)
			}
			require.NoError(t, primary.Stop())
			lagging.promote(t, source)
			source.exec(t, "INSERT INTO orders VALUES (4, 'after the failover'); UPDATE orders SET v = 'changed' WHERE id = 1")
			source.exec(t, "CREATE TABLE missed (id int PRIMARY KEY)")
			if test.overtake {
				source.exec(t, fmt.Sprintf(noise, 80))
			}
			require.NoError(t, c.Start())
			recoverFromFailover(t, f)
			source.exec(t, fmt.Sprintf(noise, 60), "INSERT INTO orders VALUES (5, 'later')")
			f.awaitWatermark(t)
			f.awaitEqual(t)
			require.Contains(t, f.run(t, "changefeed", "verify", f.name), "2 equal")
			t.Logf("peak agent memory %d MiB", c.notePeak(t))
		})
	}
}

// readAnchor returns the directory and the state of the only persistent slot.
func readAnchor(t *testing.T, source *db, primary *database.Server) (slot string, state []byte) {
	slot = filepath.Join("pg_replslot", source.value(t, "SELECT slot_name FROM pg_replication_slots WHERE NOT temporary"))
	state, err := os.ReadFile(filepath.Join(primary.Folder, "data", slot, "state"))
	require.NoError(t, err)
	return slot, state
}

// addSlot stores the state of a replication slot. The primary's file is too old to refer to WAL that the standby lacks.
func (s *standby) addSlot(t *testing.T, slot string, state []byte) {
	s.run(t, "mkdir", filepath.Join(s.dir, slot))
	write := s.command("tee", filepath.Join(s.dir, slot, "state"))
	write.Stdin = bytes.NewReader(state)
	require.NoError(t, write.Run())
}

func recoverFromFailover(t *testing.T, f *feed) {
	var s status
	eventually(t, waitLimit, func() error {
		s = f.status(t)
		if s.Status != "failed" {
			return fmt.Errorf("the failover is not detected: %+v", s)
		}
		return nil
	})
	t.Logf("%s: %s", s.Reason, s.Detail)
	require.Contains(t, []string{"SLOT_LOST", "START_BEYOND_WAL", "SOURCE_DIVERGED"}, s.Reason)
	// A reconciliation can find the new table in the catalogs before a dispatcher notices the failover. Otherwise the recopy adds it.
	reconciled := strings.Contains(f.run(t, "table", "list", f.name), "missed")
	out, err := f.command("bash", "-c", advised.FindString(s.Detail)+" --timeout "+commandTimeout).CombinedOutput()
	require.NoError(t, err, "%s", out)
	// The replica has the rows 1, 2 and 3, and the source 1, 2 and 4.
	f.await(t, func(status) error {
		require.Equal(t, "2", f.sink.value(t, "SELECT count(*) FROM orders WHERE id < 3"), "the replica stays readable")
		return compare(f.source, f.sink, "orders")
	})
	require.Equal(t, !reconciled, strings.Contains(string(out), "TABLE_ADDED: table public.missed "), "%s", out)
	require.Contains(t, f.run(t, "table", "list", f.name), "missed")
}

// runInBackground runs a program until stop is called or the test ends.
func runInBackground(t *testing.T, cmd *exec.Cmd) (stop func()) {
	started, ended := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(ended)
		defer reserveThread()()
		started <- cmd.Start()
		_ = cmd.Wait() // the status tells nothing after SIGQUIT
	}()
	require.NoError(t, <-started)
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGQUIT) // it may have ended
		<-ended
	})
	t.Cleanup(stop)
	return stop
}
