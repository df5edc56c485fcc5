package run

import (
	"context"
	"errors"
	"os"
	"path/filepath"
)

// Again reruns the checkers on the directory of a composed run.
func Again(ctx context.Context, o *Options, folder string) error {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return err
	}
	setting, err := ReadSetting(folder)
	if errors.Is(err, os.ErrNotExist) {
		return errors.New("there is no run.json in " + folder + ": only directories kept by `jepsen run` can be checked")
	}
	if err != nil {
		return err
	}
	w, err := workloadNamed(setting.Workload)
	if err != nil {
		return err
	}
	var before Summary
	if err := readJSON(filepath.Join(folder, "summary.json"), &before); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	// Keep the findings that required the live cluster.
	s := &Summary{
		Run: "run", Seed: setting.Seed, Folder: folder, Rerun: setting.Rerun, Notes: before.Notes, Violations: before.Violations, Late: before.Late,
	}
	if err := runChecks(ctx, w, s); err != nil {
		return err
	}
	kept := *o
	kept.Keep = true
	return s.finish(&kept)
}
