package identity

import (
	"os"
	"time"

	"github.com/weir-project/weir/fence/clock"
)

const (
	// settledAfter exceeds the resolution of any file system's timestamps. A younger file can change again without a new one.
	settledAfter = 2 * time.Second
	// maxSkippedReads bounds the delay of a change that has preserved a file's size and timestamp.
	maxSkippedReads = 20
)

// fileVersions spares most polls the reading of the files, which would be much of an idle worker's work.
type fileVersions struct {
	last    [3]os.FileInfo // nil unless the file had settled
	skipped int
}

// unchanged reports whether the files are as they were at the previous call.
func (v *fileVersions) unchanged(f Files) bool {
	same := v.skipped < maxSkippedReads
	for i, path := range []string{f.CA, f.Cert, f.Key} {
		info, err := os.Stat(path)
		if err != nil || clock.Wall().Sub(info.ModTime()) < settledAfter {
			info = nil
		}
		last := v.last[i]
		same = same && os.SameFile(last, info) && last.Size() == info.Size() && last.ModTime().Equal(info.ModTime())
		v.last[i] = info
	}
	v.skipped++
	if !same {
		v.skipped = 0
	}
	return same
}
