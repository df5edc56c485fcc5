package database

import (
	"context"
	"database/sql"
	_ "embed" // the keeper's script
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/weir-project/weir/jepsen/internal/sleep"
)

const (
	// account is the administrator of every server; it needs no password.
	account = "weir"

	startTimeout  = 2 * time.Minute
	startAttempts = 3
)

//go:embed keeper.sh
var keeper string

// Server is a running database server.
type Server struct {
	Kind Kind
	Port int
	// Folder holds the data and the log. It is removed when the server stops.
	Folder string

	durable bool
	options *Options // a pointer keeps Server comparable
	keeper  *exec.Cmd
	alive   *os.File // the write end of the keeper's standard input; closing it stops the server
}

// Options changes how [StartWith] sets up a server.
type Options struct {
	// Data is a data directory that is copied in place of initializing a new one.
	Data fs.FS
	// Args are appended to the server's command line.
	Args []string
	// Env has further variables of the server's environment, as NAME=VALUE.
	Env []string
	// Crashable is for a server that a test crashes. Its commits are durable, and MySQL and MariaDB write a binary log. Production
	// servers have both, and both change what recovery does.
	Crashable bool
}

// Start initializes and starts a server and waits until it is ready. It returns [ErrMissing] if the database is not
// installed.
func Start(ctx context.Context, kind Kind) (*Server, error) {
	return StartWith(ctx, kind, Options{})
}

// StartWith is [Start] with options.
func StartWith(ctx context.Context, kind Kind, options Options) (*Server, error) {
	dir := parent()
	if options.Crashable && kind == MariaDB { // in /dev/shm it maps its redo log, so that even unwritten records would survive
		dir = os.TempDir()
	}
	return startWithRetries(ctx, Server{Kind: kind, options: &options}, dir)
}

// StartDurable is [Start] for benchmarks. The server keeps its data under dir, which its account must be able to enter, and has
// the product's default durability and memory settings.
func StartDurable(ctx context.Context, kind Kind, dir string) (*Server, error) {
	return startWithRetries(ctx, Server{Kind: kind, durable: true, options: &Options{}}, dir)
}

// startWithRetries starts a copy of template in a new directory under dir.
func startWithRetries(ctx context.Context, template Server, dir string) (*Server, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		s := template
		err := s.start(ctx, dir)
		if err == nil {
			return &s, nil
		}
		// Retry, because another process may take the port before the server binds it.
		if attempt == startAttempts || ctx.Err() != nil || errors.Is(err, ErrMissing) {
			return nil, fmt.Errorf("start %s: %w", s.Kind, err)
		}
	}
}

func (s *Server) start(ctx context.Context, under string) error {
	install, run, err := programs(s.Kind)
	if err != nil {
		return err
	}
	s.Folder, err = os.MkdirTemp(under, "weir-"+strings.ToLower(s.Kind.String())+"-")
	if err != nil {
		return err
	}
	if err := s.launch(ctx, install, run); err != nil {
		return errors.Join(err, os.RemoveAll(s.Folder))
	}
	if err := s.awaitReady(ctx); err != nil {
		return errors.Join(fmt.Errorf("%w; the end of its log:\n%s", err, s.logTail()), s.Stop())
	}
	return nil
}

// programs finds the initialization and server executables.
func programs(kind Kind) (install, run string, err error) {
	names := [2]string{"initdb", "postgres"}
	switch kind {
	case MariaDB:
		names = [2]string{"mariadb-install-db", "mariadbd"}
	case MySQL:
		names = [2]string{"mysqld", "mysqld"}
	case PostgreSQL, Logical, Logical18:
	}
	install, err = kind.Program(names[0])
	if err != nil {
		return "", "", err
	}
	run, err = kind.Program(names[1])
	return install, run, err
}

// launch installs the server's data and starts the server under its keeper.
func (s *Server) launch(ctx context.Context, install, run string) error {
	data := filepath.Join(s.Folder, "data")
	if s.options.Data != nil {
		// PostgreSQL rejects a data directory that others may read.
		if err := errors.Join(os.Mkdir(data, 0o700), os.CopyFS(data, s.options.Data)); err != nil {
			return err
		}
	}
	as, err := s.handOver()
	if err != nil {
		return err
	}
	s.Port, err = freePort(ctx)
	if err != nil {
		return err
	}
	installArgs, runArgs, err := s.arguments(ctx, run, data)
	if err != nil {
		return err
	}
	if s.options.Data == nil {
		args := slices.Concat(as, []string{install}, installArgs)
		if out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", install, err, out)
		}
	}
	return s.keep(slices.Concat(as, []string{"env"}, s.options.Env, []string{run}, runArgs, s.options.Args))
}

func (s *Server) arguments(ctx context.Context, program, data string) (install, run []string, err error) {
	if !s.Kind.mysqlFamily() {
		run, err = postgresRun(ctx, s.Kind, program, data, s.Port, s.durable, s.options.Crashable)
		return postgresInstall(data), run, err
	}
	accounts := filepath.Join(s.Folder, "accounts.sql")
	err = os.WriteFile(accounts, []byte(mariadbAccounts), 0o644) //nolint:gosec // the server's account reads it
	run = mariadbRun(data, accounts, s.Port, s.durable, s.options.Crashable)
	if s.Kind == MySQL {
		return mysqlInstall(data), append(run, mysqlOptions...), err
	}
	return mariadbInstall(data), run, err
}

// handOver chowns the directory to the server's account and returns a command prefix that switches to that account. The
// command is killed when its keeper exits.
func (s *Server) handOver() ([]string, error) {
	as := []string{"setpriv", "--pdeathsig=KILL"}
	if os.Getuid() != 0 {
		return as, nil
	}
	name := s.Kind.user()
	u, err := user.Lookup(name)
	if err != nil {
		return nil, fmt.Errorf("%s does not run as root, and its account is missing: %w", s.Kind, err)
	}
	uid, _ := strconv.Atoi(u.Uid) // Linux has only numbers here
	gid, _ := strconv.Atoi(u.Gid)
	err = filepath.WalkDir(s.Folder, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, uid, gid)) //nolint:gosec // no process of that account runs in it yet
	})
	if err != nil {
		return nil, err
	}
	return append(as, "--reuid="+name, "--regid="+u.Gid, "--init-groups"), nil
}

func freePort(ctx context.Context) (int, error) {
	var config net.ListenConfig
	l, err := config.Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return 0, fmt.Errorf("find a free port: %w", err)
	}
	port := l.Addr().(*net.TCPAddr).Port
	return port, l.Close()
}

// keep starts the server under keeper.sh, which stops it and removes its directory when this process ends, however it ends.
// keep starts no goroutine, because the tests' leak detectors would report it.
func (s *Server) keep(server []string) error {
	stdin, alive, err := os.Pipe()
	if err != nil {
		return err
	}
	defer stdin.Close() //nolint:errcheck // the keeper has its own descriptor
	args := slices.Concat([]string{"-c", keeper, "keeper.sh", s.Folder}, server)
	s.keeper = exec.CommandContext(context.Background(), "/bin/sh", args...)
	s.keeper.Stdin = stdin
	// A separate process group keeps Ctrl-C from killing the keeper before it cleans up.
	s.keeper.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := s.keeper.Start(); err != nil {
		return errors.Join(err, alive.Close())
	}
	s.alive = alive
	return nil
}

// Stop kills the server and removes its directory.
func (s *Server) Stop() error {
	err := errors.Join(s.alive.Close(), s.keeper.Wait())
	if err != nil {
		return fmt.Errorf("stop %s: %w", s.Kind, err)
	}
	return nil
}

// Crash kills the server with SIGKILL, and returns once it has recovered, at the same port. It needs [Options.Crashable].
func (s *Server) Crash(ctx context.Context) error {
	if !s.options.Crashable {
		return errors.New("a server that a test crashes needs Options.Crashable")
	}
	if err := os.WriteFile(filepath.Join(s.Folder, "restart"), nil, 0o600); err != nil {
		return err
	}
	// The pause keeps PostgreSQL from reacting to the death of its first process. The second finds a backend that was forked meanwhile.
	if err := errors.Join(s.Freeze(), s.Freeze(), s.signal(syscall.SIGKILL)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := s.awaitReady(ctx); err != nil {
		return fmt.Errorf("restart %s: %w; the end of its log:\n%s", s.Kind, err, s.logTail())
	}
	return nil
}

// awaitReady waits until the server responds or exits.
func (s *Server) awaitReady(ctx context.Context) error {
	for {
		err := s.ping(ctx)
		if err == nil {
			return nil
		}
		if status, ended := os.ReadFile(filepath.Join(s.Folder, "ended")); ended == nil {
			return fmt.Errorf("the server ended with status %s", strings.TrimSpace(string(status)))
		}
		if !sleep.For(ctx, 20*time.Millisecond) {
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
}

// ping checks that the server responds. Another process may have taken the port first, so it also checks the data directory.
func (s *Server) ping(ctx context.Context) error {
	query := "SELECT current_setting('data_directory')"
	if s.Kind.mysqlFamily() {
		query = "SELECT @@datadir"
	}
	var dir string
	err := s.admin(ctx, func(db *sql.DB) error { return db.QueryRowContext(ctx, query).Scan(&dir) })
	if err != nil {
		return err
	}
	if filepath.Clean(dir) != filepath.Join(s.Folder, "data") {
		return fmt.Errorf("the server at port %d is not ours: its data is in %s", s.Port, dir)
	}
	return nil
}

func (s *Server) logTail() string {
	log, err := os.ReadFile(filepath.Join(s.Folder, "log"))
	if err != nil {
		return err.Error()
	}
	return string(log[max(0, len(log)-2000):])
}
