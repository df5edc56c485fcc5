package cli

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
)

func readBundle(t *testing.T, path string) map[string]string {
	raw, err := os.ReadFile(path)
	require.NoError(t, err)
	plain, err := gzip.NewReader(bytes.NewReader(raw))
	require.NoError(t, err)
	files := map[string]string{}
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		require.NoError(t, err)
		text, err := io.ReadAll(archive)
		require.NoError(t, err)
		files[strings.TrimPrefix(header.Name, "weir-debug/")] = string(text)
	}
}

func TestBundleIsWrittenWithoutACluster(t *testing.T) {
	file := filepath.Join(t.TempDir(), "b.tar.gz")
	var output bytes.Buffer
	code := Run(t.Context(), call.Env{
		Stdout: &output, Stderr: &output, Connect: func(client.Config) (*client.Client, error) { return nil, errors.New("no route") },
	}, []string{"debug", "bundle", file})
	require.Equal(t, ExitOK, code, output.String())
	require.Contains(t, output.String(), "could not collect cluster/status.json")
	require.Regexp(t, "(?s)falling back to --stale.*no route", readBundle(t, file)["errors.txt"])
}
