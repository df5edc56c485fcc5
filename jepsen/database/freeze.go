package database

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// Freeze pauses all server processes. Connections are accepted but get no response until Thaw.
func (s *Server) Freeze() error { return s.signal(syscall.SIGSTOP) }

// Thaw ends Freeze.
func (s *Server) Thaw() error { return s.signal(syscall.SIGCONT) }

func (s *Server) signal(what syscall.Signal) error {
	parents, names, err := processes()
	if err != nil {
		return fmt.Errorf("signal %s: %w", s.Kind, err)
	}
	var errs []error
	found := false
	for pid := range parents {
		ours := false
		for at := pid; at != 0 && !ours; at = parents[at] {
			ours = at == s.keeper.Process.Pid
		}
		if ours && (names[pid] == "postgres" || names[pid] == "mariadbd" || names[pid] == "mysqld") {
			found = true
			if err := syscall.Kill(pid, what); err != nil && !errors.Is(err, syscall.ESRCH) {
				errs = append(errs, err)
			}
		}
	}
	if !found {
		errs = append(errs, errors.New("not running"))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("signal %s: %w", s.Kind, err)
	}
	return nil
}

// processes lists the parent and the name of every process.
func processes() (parents map[int]int, names map[int]string, err error) {
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return nil, nil, err
	}
	parents, names = map[int]int{}, map[int]string{}
	for _, file := range files {
		raw, err := os.ReadFile(file)
		if err != nil {
			continue // the process has exited
		}
		head, tail, _ := strings.Cut(string(raw), " (")
		end := strings.LastIndex(tail, ") ")
		pid, perr := strconv.Atoi(head)
		fields := strings.Fields(tail[max(end, 0):])
		if perr != nil || end < 0 || len(fields) < 3 {
			continue
		}
		names[pid] = tail[:end]
		parents[pid], err = strconv.Atoi(fields[2])
		if err != nil {
			return nil, nil, fmt.Errorf("read %s: %w", file, err)
		}
	}
	return parents, names, nil
}
