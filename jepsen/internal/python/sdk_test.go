//go:build full

package python

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testenv"
	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/database"
)

func TestMain(m *testing.M) { os.Exit(process.Main(m, 3)) }

func sdkDir(t *testing.T) string {
	const modules = "import grpc, google.protobuf, setuptools, pip, wheel, pytest, psycopg2, psycopg, pymysql, sqlalchemy, " +
		"asyncpg, greenlet, django, fastapi, uvicorn"
	if out, err := exec.Command(interpreter, "-c", modules).CombinedOutput(); err != nil {
		testenv.Missing(t, ErrMissing.Error()+": "+string(out))
	}
	dir, err := filepath.Abs("../../../sdk/python")
	require.NoError(t, err)
	return dir
}

func command(t *testing.T, dir string, line ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), line[0], line[1:]...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PYTHONPATH=", "PYTHONDONTWRITEBYTECODE=1")
	return cmd
}

func run(t *testing.T, dir string, line ...string) {
	out, err := command(t, dir, line...).CombinedOutput()
	require.NoError(t, err, "%v: %s", line, out)
}

// install returns the interpreter of a new virtual environment outside the checkout, into which pip has installed the package from a
// wheel or a Git URL. The dependencies are the system's, so that no package index is needed.
func install(t *testing.T, fromGit bool) string {
	dir, sdk := t.TempDir(), sdkDir(t)
	require.NoError(t, os.CopyFS(filepath.Join(dir, "repository/sdk/python"), os.DirFS(sdk)))
	run(t, dir, interpreter, "-m", "venv", "--system-site-packages", "--without-pip", "venv")
	python := filepath.Join(dir, "venv/bin/python")
	pip := func(verb string, arguments ...string) {
		run(t, dir, append([]string{python, "-m", "pip", "--isolated", verb, "--no-index", "--no-build-isolation"}, arguments...)...)
	}
	if fromGit {
		run(t, dir+"/repository", "sh", "-ec", "git init -q; git add .; git -c user.name=test -c user.email=test@example.com commit -qm test")
		pip("install", "git+file://"+dir+"/repository#subdirectory=sdk/python")
	} else {
		pip("wheel", "--no-deps", "--wheel-dir", "wheels", "./repository/sdk/python")
		pip("install", "--find-links", "wheels", "weir-shards")
	}
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "repository")))
	return python
}

// requireReadmeWorks runs the README's worker until it has worked on every shard.
func requireReadmeWorks(t *testing.T, python string) {
	readme, err := os.ReadFile(filepath.Join(sdkDir(t), "README.md"))
	require.NoError(t, err)
	script := regexp.MustCompile("(?s)```python\n(.*?)```").FindStringSubmatch(string(readme))[1]
	require.LessOrEqual(t, strings.Count(script, "\n"), 15)
	c, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: process.Weir(t), Servers: 1})
	require.NoError(t, err)
	defer c.Stop(time.Second)
	require.NoError(t, c.Start())

	worker := command(t, t.TempDir(), python, "-c", script)
	worker.Env, worker.Stderr = append(worker.Env, "WEIR_SERVERS="+c.Addresses()[0]), t.Output()
	output, err := worker.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, worker.Start())
	defer time.AfterFunc(time.Minute, func() { _ = worker.Process.Kill() }).Stop()
	lines := map[string]bool{}
	for scanner := bufio.NewScanner(output); len(lines) < 4 && scanner.Scan(); {
		for _, line := range regexp.MustCompile(`working on shard \d with`).FindAllString(scanner.Text(), -1) {
			lines[line] = true
		}
	}
	require.Len(t, lines, 4)
	require.NoError(t, worker.Process.Signal(syscall.SIGTERM))
	require.NoError(t, worker.Wait())
}

func TestThePackageInstallsFromGit(t *testing.T) { requireReadmeWorks(t, install(t, true)) }

func TestThePackageInstallsFromAWheelAndPassesItsTests(t *testing.T) {
	python := install(t, false)
	requireReadmeWorks(t, python)
	withDatabases, others := testFiles(t)
	// The tests mostly wait, so two halves run at once. Each has its own PostgreSQL, because a cursor waits for the
	// transactions of a whole server.
	start := func(name string, files []string, env ...string) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pytest := command(t, t.TempDir(), append([]string{python, "-m", "pytest", "-q", "-p", "no:cacheprovider"}, files...)...)
			pytest.Env = append(append(pytest.Env, env...), "WEIR_BINARY="+process.Weir(t))
			pytest.Stdout, pytest.Stderr = t.Output(), t.Output()
			require.NoError(t, pytest.Run())
		})
	}
	ownPostgres := func(options database.Options) string {
		server, err := database.StartWith(context.Background(), database.PostgreSQL, options)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, server.Stop()) })
		db, err := server.Create(t.Context(), "own")
		require.NoError(t, err)
		return db.URL()
	}
	start("with databases", withDatabases, "POSTGRES_URL="+database.New(t, database.PostgreSQL).URL(),
		"MYSQL_URL="+database.New(t, database.MariaDB).URL(), "POSTGRES_TO_CRASH_URL="+ownPostgres(database.Options{Crashable: true}))
	start("others", others, "POSTGRES_URL="+ownPostgres(database.Options{}))
}

// testFiles divides the package's tests by whether they use the fixture store or the address of a database.
func testFiles(t *testing.T) (withDatabases, others []string) {
	files, err := filepath.Glob(filepath.Join(sdkDir(t), "tests", "test_*.py"))
	require.NoError(t, err)
	usesDatabase := regexp.MustCompile(`\bstore\b|_URL|sql_fixtures`)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		if usesDatabase.Match(source) {
			withDatabases = append(withDatabases, file)
		} else {
			others = append(others, file)
		}
	}
	return withDatabases, others
}
