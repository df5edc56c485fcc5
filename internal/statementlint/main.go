// Command statementlint enforces one statement per line in the Go files below the current directory. `make lint` runs it.
//
// gofmt leaves two ways to put several statements on a line, and none of golangci-lint's linters rejects both: a function
// literal that is written on one line, and the initializer of an if or switch statement. An initializer may declare variables,
// as is usual in Go. It may not assign or call, because a reader who looks for side effects skips the head of an if.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"strings"
)

func main() {
	findings, err := checkTree(os.DirFS("."))
	if err != nil {
		findings = append(findings, err.Error())
	}
	for _, finding := range findings {
		fmt.Fprintln(os.Stderr, finding)
	}
	if len(findings) > 0 {
		os.Exit(1)
	}
}

// checkTree checks the files of every module and build tag in a tree.
func checkTree(tree fs.FS) (findings []string, err error) {
	err = fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && holdsNoSource(path, entry.Name()):
			return fs.SkipDir
		case entry.IsDir() || !strings.HasSuffix(path, ".go"):
			return nil
		}
		source, err := fs.ReadFile(tree, path)
		if err != nil {
			return err
		}
		found, err := checkFile(path, source)
		findings = append(findings, found...)
		return err
	})
	return findings, err
}

// holdsNoSource reports whether a directory belongs to a tool or to a test run. A fault run may be deleting files in its store.
func holdsNoSource(path, name string) bool {
	return path == "tmp" || path == "jepsen/store" || name == "node_modules" || (path != "." && strings.HasPrefix(name, "."))
}

func checkFile(path string, source []byte) (findings []string, err error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}
	report := func(at ast.Node, advice string) {
		findings = append(findings, fmt.Sprintf("%s: %s", positions.Position(at.Pos()), advice))
	}
	for node := range ast.Preorder(file) {
		if init := initializer(node); init != nil && !declares(init) {
			report(init, "an initializer may only declare variables; move this statement to a line of its own")
		}
		block, ok := node.(*ast.BlockStmt)
		if ok && len(block.List) > 1 && positions.Position(block.Lbrace).Line == positions.Position(block.Rbrace).Line {
			report(block.List[1], "write one statement per line")
		}
	}
	return findings, nil
}

func initializer(node ast.Node) ast.Stmt {
	switch node := node.(type) {
	case *ast.IfStmt:
		return node.Init
	case *ast.SwitchStmt:
		return node.Init
	case *ast.TypeSwitchStmt:
		return node.Init
	default:
		return nil
	}
}

func declares(statement ast.Stmt) bool {
	assignment, ok := statement.(*ast.AssignStmt)
	return ok && assignment.Tok == token.DEFINE
}
