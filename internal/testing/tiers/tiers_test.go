package tiers

import (
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	// outside matches the calls that leave the test's process. Fake time does not cover them.
	outside = regexp.MustCompile(`^(exec\.Command|os\.StartProcess|net\.(Listen|ListenConfig|Dial)$|httptest\.New.*Server|` +
		`weir/jepsen/database\.(New|Start)|weir/jepsen/cluster\.(Build|Start)$|weir/internal/testing/process\.)`)
	// waiting matches the calls whose result depends on the machine's speed, unless time is fake.
	waiting = regexp.MustCompile(`^(time\.(Sleep|After|AfterFunc|NewTimer)$|context\.With(Timeout|Deadline)|` +
		`(require|assert)\.(Eventually|Never)|weir/api/internal/apitest\.New$|weir/shards/shardstest\.New$)`)
)

const (
	fakeTime = "synctest.Test"
	short    = "testing.Short"
)

// function is a function or method of a package's test files.
type function struct {
	file  string
	quick bool
	// uses has the names of the package's own functions and methods, and qualified names such as "time.Sleep".
	uses map[string]bool
}

type functions map[string]*function

// isQuick reports whether a file is compiled without the tags of the slower tiers.
func isQuick(file *ast.File) bool {
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if constraint.IsGoBuild(comment.Text) {
				return !strings.Contains(comment.Text, "full") && !strings.Contains(comment.Text, "nightly")
			}
		}
	}
	return true
}

func (all functions) add(name string, file *ast.File) {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		importPath := strings.Trim(spec.Path.Value, `"`)
		local, qualifier := path.Base(importPath), path.Base(importPath)
		if spec.Name != nil {
			local = spec.Name.Name
		}
		if own, ok := strings.CutPrefix(importPath, "github.com/weir-project/"); ok {
			qualifier = own
		}
		imports[local] = qualifier
	}
	for _, decl := range file.Decls {
		if decl, ok := decl.(*ast.FuncDecl); ok {
			key := decl.Name.Name
			if decl.Recv != nil {
				key = "." + key
			}
			f := &function{file: name, quick: isQuick(file), uses: map[string]bool{}}
			if all[key] == nil { // without types, a call of a method whose name is not unique cannot be followed
				f.collect(decl, imports)
			}
			all[key] = f
		}
	}
}

func (f *function) collect(decl *ast.FuncDecl, imports map[string]string) {
	ast.Inspect(decl, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.CallExpr:
			switch callee := node.Fun.(type) {
			case *ast.Ident:
				f.uses[callee.Name] = true
			case *ast.SelectorExpr:
				if !callee.Sel.IsExported() { // an exported method most likely belongs to the code under test
					f.uses["."+callee.Sel.Name] = true
				}
			}
		case *ast.SelectorExpr:
			if x, ok := node.X.(*ast.Ident); ok && imports[x.Name] != "" {
				f.uses[imports[x.Name]+"."+node.Sel.Name] = true
			}
		}
		return true
	})
}

// reached returns the names that a test uses, directly or through the helpers in its package's test files.
func (all functions) reached(test string) []string {
	seen := map[string]bool{test: true}
	for pending := []string{test}; len(pending) > 0; pending = pending[1:] {
		f := all[pending[0]]
		if f == nil || all[test].quick && !f.quick {
			continue
		}
		for name := range f.uses {
			if !seen[name] {
				seen[name] = true
				pending = append(pending, name)
			}
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// complaints lists the tests that break the rules of their tier.
func (all functions) complaints() (found []string) {
	for _, test := range slices.Sorted(maps.Keys(all)) {
		if !strings.HasPrefix(test, "Test") || test == "TestMain" {
			continue
		}
		f, names := all[test], all.reached(test)
		for _, name := range names {
			switch where := f.file + ": " + test + " uses " + name; {
			case name == short:
				found = append(found, where+"; a file's build tag decides the tier")
			case f.quick && outside.MatchString(name):
				found = append(found, where+"; move it to a file with the build tag full")
			case f.quick && waiting.MatchString(name) && !slices.Contains(names, fakeTime):
				found = append(found, where+" in real time; use "+fakeTime+", or move it to a file with the build tag full")
			}
		}
	}
	return found
}

// The check follows names and not types, and only within a package's test files. It catches the usual mistake, and is no proof.
func TestEveryTestIsInItsTier(t *testing.T) {
	packages := map[string]functions{}
	require.NoError(t, filepath.WalkDir("../../..", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "tmp", "store", "node_modules", "testdata", "bench"}, entry.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		key := filepath.Dir(name) + " " + file.Name.Name
		if packages[key] == nil {
			packages[key] = functions{}
		}
		packages[key].add(strings.TrimPrefix(name, "../../../"), file)
		return nil
	}))
	require.Greater(t, len(packages), 50)
	for _, key := range slices.Sorted(maps.Keys(packages)) {
		for _, complaint := range packages[key].complaints() {
			t.Error(complaint)
		}
	}
}

func TestMisplacedTestsAreFound(t *testing.T) {
	const source = `package p
import ("os/exec"; "testing"; "testing/synctest"; "time")
func nap() { time.Sleep(1) }
func TestSleeps(t *testing.T) { nap() }
func TestSleepsInFakeTime(t *testing.T) { synctest.Test(t, func(*testing.T) { nap() }) }
func TestStartsAProcess(t *testing.T) { synctest.Test(t, func(*testing.T) { exec.Command("true") }) }
func TestAsksForItsTier(t *testing.T) { testing.Short() }
`
	for header, want := range map[string][]string{
		"":                    {"TestAsksForItsTier", "TestSleeps", "TestStartsAProcess"},
		"//go:build full\n\n": {"TestAsksForItsTier"},
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", header+source, parser.ParseComments)
		require.NoError(t, err)
		all := functions{}
		all.add("file", file)
		var got []string
		for _, complaint := range all.complaints() {
			got = append(got, strings.Fields(complaint)[1])
		}
		require.Equal(t, want, got)
	}
}
