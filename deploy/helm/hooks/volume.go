package hooks

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// ReadStart describes a server's pod from its data directory, and the directory in which the record is mounted.
func ReadStart(id, dataDir, recordDir string) (Start, error) {
	entries, err := os.ReadDir(dataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Start{}, err
	}
	start := Start{
		ID: id, Record: record{}, HasData: len(entries) > 0,
		// The file is beside the data directory, which a restore needs empty.
		VolumeID: func() (string, error) { return volumeID(filepath.Join(filepath.Dir(dataDir), "volume-id")) },
	}
	for _, key := range []string{id + settingsSuffix, joinedKey, RestoringKey} {
		value, err := os.ReadFile(filepath.Join(recordDir, key))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return Start{}, err
		}
		start.Record[key] = string(value)
	}
	return start, nil
}

// volumeID reads the id in a file, or creates one.
func volumeID(path string) (string, error) {
	content, err := os.ReadFile(path)
	if len(content) > 0 || (err != nil && !errors.Is(err, fs.ErrNotExist)) {
		return string(content), err
	}
	file, err := os.Create(path)
	if err != nil {
		return "", err
	}
	id := rand.Text()
	_, err = file.WriteString(id)
	return id, errors.Join(err, file.Sync(), file.Close())
}
