package allowlist

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-project/weir/internal/base/advice"
)

// checkDirectory accepts a missing directory, which may be created or mounted later.
func checkDirectory(dir string) error {
	if info, err := os.Stat(dir); dir == "" || err == nil && !info.IsDir() {
		return advice.Errorf("this is not a directory").Next("name one")
	}
	_, err := resolve(dir)
	return err
}

// checkFile rejects a path that does not resolve into an allowed directory. It returns the same error whatever the cause,
// so that it reveals nothing about files elsewhere.
func (l *List) checkFile(uri, path string) error {
	if file, err := resolve(path); err == nil {
		for _, dir := range l.dirs {
			if dir, err := resolve(dir); err == nil && strings.HasPrefix(file, strings.TrimSuffix(dir, "/")+"/") {
				return nil
			}
		}
	}
	return deny(uri, "%q does not resolve to a file in an allowed directory", path).
		Next("restart the agent with --allow-dir %q, or with the target's directory if the file is a symbolic link",
			filepath.Dir(path))
}

// resolve returns the absolute path of the file that opening or creating path would reach. It must not clean the path
// first: the kernel applies ".." after it has followed a symbolic link.
func resolve(path string) (string, error) {
	if !filepath.IsAbs(path) {
		cwd, err := os.Getwd()
		if err != nil {
			return "", err
		}
		path = cwd + "/" + path
	}
	if _, err := os.Stat(path); err != nil && !errors.Is(err, os.ErrNotExist) { // such as a NUL byte or a loop of links
		return "", err
	}
	resolved, err := filepath.EvalSymlinks(path)
	if !errors.Is(err, os.ErrNotExist) {
		return resolved, err
	}
	dir, name := filepath.Split(strings.TrimRight(path, "/"))
	if name == ".." {
		return "", err
	}
	if target, err := os.Readlink(dir + name); err == nil { // creating a file follows a dangling link
		if !filepath.IsAbs(target) {
			target = dir + target
		}
		return resolve(target)
	}
	dir, err = resolve(dir)
	return filepath.Join(dir, name), err
}
