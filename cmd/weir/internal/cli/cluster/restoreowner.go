package cluster

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/weir-project/weir/internal/base/advice"
)

// dataOwner is the user who gets the files of a restore. An administrator restores as root, but the service runs as a user of
// its own, who could not open root's files.
type dataOwner struct {
	uid, gid int
	// existing is the data directory, or its nearest ancestor, that existed before the restore.
	existing string
}

// findDataOwner must run before the restore creates dir. It returns the first owner other than root of the data directory,
// the directory that contains it, and the surviving directory, if any. It returns nil unless this process runs as root.
func findDataOwner(dir, survivor string) *dataOwner {
	if os.Geteuid() != 0 {
		return nil
	}
	owner := &dataOwner{existing: nearestExisting(dir)}
	for _, path := range []string{dir, nearestExisting(filepath.Dir(dir)), survivor} {
		info, err := os.Stat(path)
		if err != nil {
			continue
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Uid != 0 {
			owner.uid, owner.gid = int(stat.Uid), int(stat.Gid)
			break
		}
	}
	return owner
}

func nearestExisting(path string) string {
	for {
		if _, err := os.Stat(path); err == nil || path == filepath.Dir(path) {
			return path
		}
		path = filepath.Dir(path)
	}
}

// give changes the owner of dir, its contents, and the ancestors that the restore created. The new owner can already write
// there, so every path is resolved within an os.Root, and a link cannot redirect the change to another file.
func (o *dataOwner) give(dir string) error {
	if o == nil || o.uid == 0 {
		return nil
	}
	root, err := os.OpenRoot(o.existing)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	relative, err := filepath.Rel(o.existing, dir)
	if err != nil {
		return err
	}
	err = fs.WalkDir(root.FS(), relative, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && entry.Name() == "lost+found":
			return fs.SkipDir
		default:
			return root.Lchown(path, o.uid, o.gid)
		}
	})
	for parent := filepath.Dir(relative); parent != "."; parent = filepath.Dir(parent) {
		err = errors.Join(err, root.Lchown(parent, o.uid, o.gid))
	}
	if err != nil {
		return advice.Errorf("the restore is complete, but its files still belong to root: %w", err).
			Next("run: chown -R %s: %s", o.name(), dir)
	}
	return nil
}

func (o *dataOwner) name() string {
	if u, err := user.LookupId(strconv.Itoa(o.uid)); err == nil {
		return u.Username
	}
	return strconv.Itoa(o.uid)
}

// describe returns a line for the restore's output, or "".
func (o *dataOwner) describe() string {
	switch {
	case o == nil:
		return ""
	case o.uid == 0:
		return "The files belong to root. If the server runs as another user, run chown -R on the directory first."
	default:
		return "The files belong to the user " + o.name() + "."
	}
}
