// Image writes a directory as a container image with one layer. It needs neither a container engine nor a registry, and the same
// input gives the same image.
//
//	image -tag weir:1.2.3 -arch amd64 -root DIRECTORY -out weir.tar ENTRYPOINT...
package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"io"
	"io/fs"
	"log"
	"os"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// user owns the home directory, and runs the entry point. The Helm chart names the same number.
const (
	user = 10001
	home = "var/lib/weir"
)

func main() {
	tag := flag.String("tag", "", "the image's name")
	arch := flag.String("arch", "amd64", "the processor")
	root := flag.String("root", "", "the directory to pack")
	out := flag.String("out", "", "the archive to write, for docker load, ctr import or crane push")
	created := flag.Int64("time", 0, "the time of the image and its files, in seconds since 1970")
	flag.Parse()
	if err := write(*tag, *arch, *root, *out, time.Unix(*created, 0), flag.Args()); err != nil {
		log.Fatal(err)
	}
}

func write(tag, arch, root, out string, created time.Time, entrypoint []string) error {
	if root == "" || out == "" || len(entrypoint) == 0 {
		return errors.New("-tag, -root, -out and an entry point are required")
	}
	reference, err := name.NewTag(tag)
	if err != nil {
		return err
	}
	layer, err := pack(root, created)
	if err != nil {
		return err
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: arch, Created: v1.Time{Time: created}, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{Entrypoint: entrypoint, User: "10001:10001", WorkingDir: "/" + home, Env: []string{"PATH=/usr/local/bin:/usr/bin:/bin"}},
	})
	if err == nil {
		image, err = mutate.AppendLayers(image, layer)
	}
	if err != nil {
		return err
	}
	return tarball.WriteToFile(out, reference, image)
}

func pack(root string, created time.Time) (v1.Layer, error) {
	var packed bytes.Buffer
	archive, files := tar.NewWriter(&packed), os.DirFS(root)
	err := fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		return add(archive, files, path, entry, created)
	})
	if err := errors.Join(err, archive.Close()); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(packed.Bytes())), nil })
}

// add keeps only a file's content and mode, so that the image does not depend on who has built it.
func add(archive *tar.Writer, files fs.FS, path string, entry fs.DirEntry, created time.Time) error {
	info, err := entry.Info()
	if err != nil {
		return err
	}
	var link string
	var content []byte
	switch {
	case info.Mode()&fs.ModeSymlink != 0:
		link, err = fs.ReadLink(files, path)
	case !info.IsDir():
		content, err = fs.ReadFile(files, path)
	}
	if err != nil {
		return err
	}
	found, err := tar.FileInfoHeader(info, link)
	if err != nil {
		return err
	}
	header := &tar.Header{Name: path, Typeflag: found.Typeflag, Linkname: link, Mode: found.Mode, Size: int64(len(content)), ModTime: created}
	if strings.HasPrefix(path+"/", home+"/") {
		header.Uid, header.Gid = user, user
	}
	if err := archive.WriteHeader(header); err != nil {
		return err
	}
	_, err = archive.Write(content)
	return err
}
