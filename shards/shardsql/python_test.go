//go:build full

package shardsql_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testenv"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/internal/worker"
)

const (
	repository   = "../.."
	pythonSource = "sdk/python/src"
)

// pythonPackage runs owners with one version of the package. It reuses their processes, whose imports take longer than most cases.
type pythonPackage struct {
	t           *testing.T
	interpreter string
	source      string
	release     string // empty for this tree
	mu          sync.Mutex
	idle        []*pythonOwner
}

// newPythonPackage uses the libraries of WEIR_PYTHON, or else Debian's.
func newPythonPackage(t *testing.T, tree string) *pythonPackage {
	interpreter := cmp.Or(os.Getenv("WEIR_PYTHON"), "/usr/bin/python3")
	const modules = "import grpc, google.protobuf, psycopg2, psycopg, pymysql, sqlalchemy, asyncpg, greenlet, django"
	if out, err := exec.Command(interpreter, "-c", modules).CombinedOutput(); err != nil {
		testenv.Missing(t, "a package for Python is missing; .ci/run lists the Debian packages: "+string(out))
	}
	return &pythonPackage{t: t, interpreter: interpreter, source: filepath.Join(tree, pythonSource)}
}

func releasedPythonPackage(t *testing.T, version string) *pythonPackage {
	commit, err := exec.Command("go", "run", repository+"/jepsen/internal/release/releases", "commit", version).Output()
	require.NoError(t, err)
	tree := t.TempDir()
	archive := filepath.Join(tree, "source.tar")
	if out, err := exec.Command("git", "-C", repository, "archive", "-o", archive, strings.TrimSpace(string(commit)), pythonSource).CombinedOutput(); err != nil {
		testenv.Missing(t, "the test needs the full Git history: "+string(out))
	}
	require.NoError(t, exec.Command("tar", "-xf", archive, "-C", tree).Run())
	p := newPythonPackage(t, tree)
	p.release = version
	return p
}

func (p *pythonPackage) has(module string) bool {
	return exec.Command(p.interpreter, "-c", "import "+module).Run() == nil
}

// djangoOnPostgres names the driver that Django chooses, which is psycopg 3 from Django 4.2 on.
func (p *pythonPackage) djangoOnPostgres() client {
	if p.has("django.db.backends.postgresql.psycopg_any") {
		return p.client("psycopg", "django")
	}
	return p.client("psycopg2", "django")
}

// client takes the layer "cursor" for weir.sql, "django" for weir.django, and "connection" or "session" for weir.sqlalchemy.
func (p *pythonPackage) client(driver, layer string) client {
	return client{driver: driver, layer: layer, python: true, open: func(r *rig, reach func(string)) transactor {
		address := r.file
		if !r.isSQLite() {
			address = r.relayed(reach).URL()
		}
		owner := p.borrow(r.t)
		owner.t, owner.reach, owner.forbidDDL = r.t, reach, r.forbidDDL && p.release == ""
		parallel, xa := r.parallel && p.release != "0.4.0", r.xa && p.release == ""
		require.NoError(r.t, owner.request("open", driver, layer, address, r.isolation, parallel, r.idleTimeout.Seconds(), xa))
		return owner.transact
	}}
}

func (p *pythonPackage) borrow(t *testing.T) (owner *pythonOwner) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		p.idle = append(p.idle, p.start(t))
	}
	owner, p.idle = p.idle[0], p.idle[1:]
	t.Cleanup(func() {
		if t.Failed() || t == p.t { // the process may be inside a transaction, or has ended with its test
			return
		}
		require.NoError(t, owner.request("close"))
		p.mu.Lock()
		defer p.mu.Unlock()
		p.idle = append(p.idle, owner)
	})
	return owner
}

func (p *pythonPackage) start(t *testing.T) *pythonOwner {
	cmd := exec.CommandContext(p.t.Context(), p.interpreter, "-B", repository+"/sdk/python/tests/fence_owner.py")
	cmd.Env, cmd.Stderr = append(os.Environ(), "PYTHONPATH="+p.source), p.t.Output()
	requests, err := cmd.StdinPipe()
	require.NoError(t, err)
	responses, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	p.t.Cleanup(func() { _ = cmd.Wait() })
	return &pythonOwner{requests: json.NewEncoder(requests), responses: json.NewDecoder(responses)}
}

// pythonOwner controls a process of fence_owner.py, which describes the protocol.
type pythonOwner struct {
	t         *testing.T
	requests  *json.Encoder
	responses *json.Decoder
	reach     func(where string)
	forbidDDL bool
}

func (o *pythonOwner) request(words ...any) error {
	var response struct{ Error, Reached string }
	err := errors.Join(o.requests.Encode(words), o.responses.Decode(&response))
	switch {
	case err != nil:
		o.t.Errorf("the Python process has exited: %v", err)
		return err
	case response.Reached != "":
		o.reach("before " + response.Reached)
		return o.request("resume")
	case response.Error != "":
		return errors.New(response.Error)
	default:
		return nil
	}
}

func (o *pythonOwner) transact(s *shards.Shard, fn func(fencedTx)) error {
	if err := o.request("begin", (*worker.Shard)(s).Incarnation().Cluster, s.Name(), s.Count(), s.Token(), o.forbidDDL); err != nil {
		return err
	}
	fn(fencedTx{
		shard: s,
		call:  func(action string) error { return o.request("call", action) },
		send: func(ctx context.Context, statement string) error {
			if _, limited := ctx.Deadline(); limited {
				return o.request("interrupt", statement)
			}
			return o.request("execute", statement)
		},
	})
	return o.request("end")
}
