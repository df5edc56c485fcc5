package run

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// Recheck reruns the checkers on the directory of a composed run.
func Recheck(ctx context.Context, o *Options, dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	var setting Setting
	err = jsonfile.Read(filepath.Join(dir, "run.json"), &setting)
	if errors.Is(err, os.ErrNotExist) {
		return errors.New("there is no run.json in " + dir + ": only the directories of workloads can be checked")
	}
	if err != nil {
		return err
	}
	w, err := workloadNamed(setting.Workload)
	if err != nil {
		return err
	}
	var before Summary
	if err := jsonfile.Read(filepath.Join(dir, "summary.json"), &before); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	// Keep the findings that required the live cluster.
	s := &Summary{}
	if w.scripted {
		if err := jsonfile.Read(filepath.Join(dir, liveFile), s); err != nil {
			return err
		}
	} else {
		s.Notes, s.Violations, s.Late = before.Notes, before.Violations, before.Late
	}
	s.Run, s.Seed, s.Folder, s.Rerun = w.runName(), setting.Seed, dir, setting.Rerun
	if err := runChecks(ctx, w, s); err != nil {
		return err
	}
	kept := *o
	kept.Keep = true
	return s.finish(&kept)
}
