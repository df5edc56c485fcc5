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

	"github.com/stretchr/testify/require"
)

var keepFlag = flag.String("mutants.results", "", "results file: mutants that it lists as caught are skipped, and new results are added")

// named returns a results key that changes with the mutated file and the detection method.
func (l *runner) named(m *mutant, how string) string {
	l.t.Helper()
	text, err := m.mutated(l.root)
	require.NoError(l.t, err)
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\n%s\n%s", m.id, how, text))
	return m.id + " " + hex.EncodeToString(sum[:6])
}

// readResults returns the results of earlier runs, or none if the file is missing.
func readResults[T any](path string) (map[string]T, error) {
	known := map[string]T{}
	if path == "" {
		return known, nil
	}
	data, err := os.ReadFile(filepath.Join(root, path))
	if errors.Is(err, fs.ErrNotExist) {
		return known, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read earlier results: %w", err)
	}
	if err := json.Unmarshal(data, &known); err != nil {
		return nil, fmt.Errorf("read earlier results in %s: %w", path, err)
	}
	return known, nil
}

func writeResults[T any](path string, known map[string]T) error {
	if path == "" {
		return nil
	}
	data, err := json.MarshalIndent(known, "", "  ")
	if err != nil {
		return fmt.Errorf("write results: %w", err)
	}
	path = filepath.Join(root, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return fmt.Errorf("write results: %w", err)
	}
	return os.WriteFile(path, append(data, '\n'), 0o600)
}
