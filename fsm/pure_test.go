package fsm_test

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// pureImports lists the imports allowed in the state machine.
var pureImports = []string{
	"bufio", "bytes", "cmp", "encoding/binary", "encoding/hex", "errors", "fmt", "hash", "hash/crc64", "io", "iter", "maps", "math",
	"math/bits", "slices", "strconv", "strings", "text/tabwriter", "unicode", "unicode/utf8", "golang.org/x/text/unicode/rangetable",
}

// Rejects goroutines, channels, select and map iteration, which linters do not check, and imports of clocks, I/O,
// randomness, locks and logging.
func TestTheStateMachineIsPure(t *testing.T) {
	fset := token.NewFileSet()
	imp := importer.ForCompiler(fset, "source", nil)
	for _, dir := range packageDirs(t) {
		for _, complaint := range impurities(t, fset, imp, dir) {
			t.Error(complaint)
		}
	}
}

// Go's tables of Unicode change with its releases, so text that can reach the state must not depend on them; see quote.go.
func TestTheStateMachineDoesNotDependOnTheVersionOfUnicode(t *testing.T) {
	dependsOnTables := regexp.MustCompile(`"[^"\n]*%#?q|strconv\.(Append)?(Quote|IsPrint|IsGraphic)|unicode\.|strings\.(ToLower|ToUpper|ToTitle|EqualFold)`)
	names, err := filepath.Glob("*.go")
	require.NoError(t, err)
	var found []string
	for _, name := range names {
		source, err := os.ReadFile(name)
		require.NoError(t, err)
		if !strings.HasSuffix(name, "_test.go") && dependsOnTables.Match(source) {
			found = append(found, name)
		}
	}
	require.Equal(t, []string{"quote.go"}, found)
}

// packageDirs lists this package and all below it, so that new ones are checked too.
func packageDirs(t *testing.T) []string {
	t.Helper()
	var dirs []string
	require.NoError(t, filepath.WalkDir(".", func(path string, e fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") && !e.IsDir() {
			dirs = append(dirs, filepath.Dir(path))
		}
		return err
	}))
	slices.Sort(dirs)
	dirs = slices.Compact(dirs)
	require.Contains(t, dirs, "internal/wire")
	return dirs
}

func TestPurityCheckDetectsEachViolation(t *testing.T) {
	dir := t.TempDir()
	validState := `package planted

import ("math/rand"; "sync"; "time")

var mu sync.Mutex

func bad(m map[string]int) (sum int) {
	go func() {}()
	c := make(chan int)
	select { case c <- rand.Int(): default: }
	for _, v := range m { sum += v }
	_ = time.Now()
	return sum
}`
	require.NoError(t, os.WriteFile(filepath.Join(dir, "planted.go"), []byte(validState), 0o600))
	fset := token.NewFileSet()
	found := strings.Join(impurities(t, fset, importer.ForCompiler(fset, "source", nil), dir), "\n")
	for _, want := range []string{`imports "math/rand"`, `imports "sync"`, `imports "time"`, "goroutine", "channel", "select", "walks a map"} {
		require.Contains(t, found, want)
	}
}

func impurities(t *testing.T, fset *token.FileSet, imp types.Importer, dir string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(fset, name, nil, 0)
		require.NoError(t, err)
		files = append(files, f)
	}
	require.NotEmpty(t, files, dir)
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	_, err = (&types.Config{Importer: imp}).Check(dir, fset, files, info)
	require.NoError(t, err)
	var found []string
	for _, f := range files {
		for _, i := range f.Imports {
			path := strings.Trim(i.Path.Value, `"`)
			if !slices.Contains(pureImports, path) && !strings.HasPrefix(path, "github.com/weir-project/weir/fsm") {
				found = append(found, fmt.Sprintf("%s: imports %q", fset.Position(i.Pos()), path))
			}
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if what := impure(n, info); what != "" {
				found = append(found, fmt.Sprintf("%s: %s", fset.Position(n.Pos()), what))
			}
			return true
		})
	}
	return found
}

func impure(n ast.Node, info *types.Info) string {
	switch n := n.(type) {
	case *ast.GoStmt:
		return "starts a goroutine"
	case *ast.ChanType:
		return "has a channel"
	case *ast.SelectStmt:
		return "has a select"
	case *ast.RangeStmt:
		if _, isMap := info.Types[n.X].Type.Underlying().(*types.Map); isMap {
			return "walks a map, whose order differs from run to run"
		}
	}
	return ""
}
