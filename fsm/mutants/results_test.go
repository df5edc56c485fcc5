package mutants

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

var resultsFlag = flag.String("results", "",
	"results file, absolute or relative to the repository: mutants that it lists as caught are skipped, and new results are added")

// resultsFile keeps the result of each mutant, so that an interrupted run can be resumed. State machine mutants, lease mutants and
// seeded bugs may share one file if they run one after another. It is safe for concurrent use.
type resultsFile struct {
	path string // empty if the results are kept in memory only

	mu      sync.Mutex
	results map[string]json.RawMessage // by resultKey
}

// openResults reads the results of earlier runs. A missing file has none.
func openResults(path string) (*resultsFile, error) {
	f := &resultsFile{path: path, results: map[string]json.RawMessage{}}
	if path == "" {
		return f, nil
	}
	if !filepath.IsAbs(path) {
		f.path = filepath.Join(root, path)
	}
	data, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &f.results)
	}
	if err != nil {
		return nil, fmt.Errorf("read earlier results in %s: %w", f.path, err)
	}
	return f, nil
}

// get decodes the result that is stored under a key, and reports whether there is one.
func (f *resultsFile) get(key string, result any) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	stored, found := f.results[key]
	return found && json.Unmarshal(stored, result) == nil
}

// put stores a result. It replaces the file atomically, so an interrupt cannot damage the earlier results.
func (f *resultsFile) put(key string, result any) error {
	encoded, err := json.Marshal(result)
	if err != nil {
		return fmt.Errorf("encode a result: %w", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.results[key] = encoded
	if f.path == "" {
		return nil
	}
	data, err := json.MarshalIndent(f.results, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the results: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(f.path), 0o750); err != nil {
		return fmt.Errorf("write the results: %w", err)
	}
	if err := os.WriteFile(f.path+".tmp", append(data, '\n'), 0o600); err != nil {
		return fmt.Errorf("write the results: %w", err)
	}
	return os.Rename(f.path+".tmp", f.path)
}

// resultKey returns a mutant's key in the results file. The key changes with the mutated file and with method, which describes how
// the mutant is detected, so an earlier result no longer counts after either has changed. It does not cover other files.
func (l *runner) resultKey(m *mutant, method string) string {
	l.t.Helper()
	text, err := m.mutated(l.root)
	require.NoError(l.t, err)
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\n%s\n%s", m.id, method, text))
	return m.id + " " + hex.EncodeToString(sum[:6])
}

func TestRunsOfDifferentKindsShareAResultsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "store", "results.json")
	first, err := openResults(path)
	require.NoError(t, err)
	require.NoError(t, first.put("seeded", detection{By: "a checker", Seed: 3}))
	second, err := openResults(path)
	require.NoError(t, err)
	require.NoError(t, second.put("lease", leaseResult{First: 7}))

	third, err := openResults(path)
	require.NoError(t, err)
	var seeded detection
	require.True(t, third.get("seeded", &seeded))
	require.Equal(t, detection{By: "a checker", Seed: 3}, seeded)
	require.True(t, third.get("lease", &leaseResult{}))
	require.False(t, third.get("another", &seeded))
}

func TestAResultEndsWithAChangeOfTheSourceOrTheDefinition(t *testing.T) {
	l := &runner{t: t, root: t.TempDir()}
	key := func(source, replacement, method string) string {
		require.NoError(t, os.WriteFile(filepath.Join(l.root, "x.go"), []byte(source), 0o600))
		return l.resultKey(&mutant{id: "x", file: "x.go", old: "1", new: replacement}, method)
	}
	original := key("package x; var a = 1", "2", "TestA")
	require.Equal(t, original, key("package x; var a = 1", "2", "TestA"))
	require.NotEqual(t, original, key("package x; var b = 1", "2", "TestA"))
	require.NotEqual(t, original, key("package x; var a = 1", "3", "TestA"))
	require.NotEqual(t, original, key("package x; var a = 1", "2", "TestB"))
}
