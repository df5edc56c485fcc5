package run

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/checker"
	"github.com/weir-project/weir/jepsen/internal/jsonfile"
	"github.com/weir-project/weir/jepsen/internal/model"
)

const (
	logFile      = "log.jsonl"
	resolvedFile = "resolved.jsonl"
)

// logOf dumps a stopped server's Raft log, once per run, and returns the file's path. It skips servers whose log is
// incomplete because they installed a snapshot.
func logOf(ctx context.Context, rec *recording) (string, error) {
	path := rec.path(logFile)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	var errs []error
	for _, process := range rec.setting.Processes {
		if process.Role != cluster.ServerRole {
			continue
		}
		part := path + ".part"
		err := printLog(ctx, rec.setting.Binary, rec.path(process.Name+".data"), part)
		if err == nil {
			err = wholeLog(part)
		}
		if err == nil {
			return path, os.Rename(part, path)
		}
		errs = append(errs, fmt.Errorf("the log of %s: %w", process.Name, err))
	}
	return "", errors.Join(errs...)
}

func printLog(ctx context.Context, binary, data, path string) error {
	cmd := exec.CommandContext(ctx, binary, "log", "show", "--data-dir", data, "-o", "json")
	cmd.Stderr = os.Stderr
	printed, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return errors.Join(err, file.Close())
	}
	err = model.Condense(printed, file)
	_, drained := io.Copy(io.Discard, printed)
	return errors.Join(err, drained, cmd.Wait(), file.Close())
}

// wholeLog checks that a log begins at its first entry.
func wholeLog(path string) error {
	for e, err := range model.Read(path) {
		if err == nil && e.Index != 1 {
			err = fmt.Errorf("it begins at entry %d", e.Index)
		}
		return err
	}
	return errors.New("it is empty")
}

// checkAdmissions checks every response against the model, and each dispatcher's history for linearizability.
func checkAdmissions(ctx context.Context, rec *recording, s *Summary) error {
	log, err := logOf(ctx, rec)
	if err != nil {
		return err
	}
	ops, err := rec.history()
	if err != nil {
		return err
	}
	report, resolved := checker.Admissions(ops, rec.setting.Aged.accepted(model.Read(log)))
	s.add(report)
	s.count("requests decided", float64(report.Figures["answers compared"]), rec.setting.Seconds*20)
	if err := jsonfile.WriteLines(rec.path(resolvedFile), resolved); err != nil {
		return err
	}
	linear, err := searchInSubprocess(ctx, rec.dir)
	if err != nil {
		return err
	}
	s.add(linear)
	for _, rpc := range []history.BatchRPC{history.AdmitBatch, history.AdmitMany} {
		name := checker.ItemsOf(rpc)
		s.count(name+" checked for linearizability", float64(linear.Figures[name]), rec.setting.Seconds)
	}
	return nil
}

func checkReads(_ context.Context, rec *recording, s *Summary) error {
	ops, err := rec.history()
	if err != nil {
		return err
	}
	r := checker.Reads(ops)
	s.add(r)
	s.count("reads concurrent with a request", float64(r.Figures["reads during which something was asked for"]), 100)
	return nil
}

const (
	// searchMemory bounds the process that searches histories, searchTime each search.
	searchMemory = 8 << 30
	searchTime   = time.Minute
)

// searchInSubprocess runs [Search] in a child process, so that running out of memory does not kill the harness. An
// incomplete search is a violation.
func searchInSubprocess(ctx context.Context, dir string) (*checker.Report, error) {
	me, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the harness's own program: %w", err)
	}
	cmd := exec.CommandContext(ctx, me, "search", dir)
	cmd.Stderr = os.Stderr
	raw, err := cmd.Output()
	if ctx.Err() != nil { // an interrupt is not a violation
		return nil, fmt.Errorf("search histories: %w", ctx.Err())
	}
	r := &checker.Report{}
	if err == nil {
		err = json.Unmarshal(raw, r)
	}
	if err != nil {
		return checker.IncompleteSearch(err), nil
	}
	return r, nil
}

// Search checks a run's resolved history for linearizability under a memory limit, and prints the report.
func Search(dir string, out io.Writer) error {
	if err := unix.Setrlimit(unix.RLIMIT_AS, &unix.Rlimit{Cur: searchMemory, Max: searchMemory}); err != nil {
		return fmt.Errorf("bound the memory of the search: %w", err)
	}
	ops, err := history.Read(filepath.Join(dir, resolvedFile))
	if err != nil {
		return err
	}
	if err := json.NewEncoder(out).Encode(checker.Linearizability(ops, searchTime)); err != nil {
		return fmt.Errorf("print the report: %w", err)
	}
	return nil
}
