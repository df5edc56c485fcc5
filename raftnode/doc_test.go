package raftnode_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func readFiles(t *testing.T, patterns ...string) string {
	t.Helper()
	var text strings.Builder
	for _, pattern := range patterns {
		paths, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, path := range paths {
			data, err := os.ReadFile(path)
			require.NoError(t, err)
			text.Write(data)
		}
	}
	return text.String()
}

func TestDoc_names_the_versions_of_the_libraries(t *testing.T) {
	required := regexp.MustCompile(`(?m)^.*(github.com/hashicorp/raft|go.etcd.io/bbolt)\S* (v|=>)\S*`)
	modules := required.FindAllString(readFiles(t, "../go.mod"), -1)
	require.Len(t, modules, 3)
	named := regexp.MustCompile(`\S+ v\d\S+`).FindAllString(readFiles(t, "doc.go"), -1)
	for _, module := range modules {
		require.Contains(t, named, strings.TrimSpace(module),
			"go.mod has %q: check every assumption in raftnode/doc.go against that version's source, then name the version there", module)
	}
}

func TestDoc_names_existing_tests_and_files(t *testing.T) {
	doc, tests := readFiles(t, "doc.go"), readFiles(t, "*_test.go", "internal/*/*_test.go")
	names := regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(doc, -1)
	require.NotEmpty(t, names)
	defined := regexp.MustCompile(`(?m)^func Test\w+`).FindAllString(tests, -1)
	for _, name := range names {
		require.Contains(t, defined, "func "+name)
	}
	for _, file := range regexp.MustCompile(`\w+\.go\b`).FindAllString(doc, -1) {
		require.FileExists(t, file)
	}
}
