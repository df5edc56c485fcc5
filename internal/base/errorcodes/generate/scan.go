package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"regexp"
	"strings"
)

// Every upper-case string counts as a code unless it is excluded here, so a new way of emitting codes needs no new rule.
//
//nolint:gochecknoglobals // read-only tables
var (
	product    = regexp.MustCompile(`^(\.|api|cmd|deploy|dispatcher|fence|fsm|internal|leader|raftnode|shards)(/|$)`)
	notProduct = regexp.MustCompile(`/(weirv1|testdata|sinktest|simulate|scenario|errorcodes)$`)
	// In these packages, a single upper-case word is an SQL keyword.
	sqlPackage = regexp.MustCompile(`^(dispatcher/(schema|sink|source|internal/(cast|changelog|replica|verify))|fence/sqltoken|shards/internal/sqlfence)/`)

	// A literal is "CODE" or "CODE: message".
	codeLiteral = regexp.MustCompile("^[\"`]([A-Z][A-Z0-9_]{3,})([\"`]$|: )")
	// These calls take column headings, enum prefixes and environment variables.
	notCodeCall = regexp.MustCompile(`\b(NewGrid|AddColumnIfUsed|Word|Getenv)$`)
	// These are successful results, environment variables, file markers, header values, fallback names for invalid enum values, and the
	// code with which the conformance test imitates a later release.
	notCode = regexp.MustCompile(`^(ACCEPTED|REPORT_COUNTED|REPORT_INERT|NONE|WEIR.*|CERTIFICATE|DENY|FORMAT|CLASS_|FAULT_|INDEX_CODE_|NEW_REASON)$`)

	// suffixes completes the codes that are built at run time.
	suffixes = map[string][]string{
		"OPERATOR_":    {"CANCELED", "FAILED", "REPLACED"},
		"UNSUPPORTED_": {"SINK", "SOURCE"},
	}
)

// scan maps each reason code in the product's source to a file that contains it.
func scan(repository fs.FS) (map[string]string, error) {
	found := map[string]string{}
	err := fs.WalkDir(repository, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (!product.MatchString(path) || notProduct.MatchString(path)):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(repository, path)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, code := range codesIn(file, sqlPackage.MatchString(path)) {
			found[code] = path
		}
		return nil
	})
	return found, err
}

func codesIn(root ast.Node, skipKeywords bool) []string {
	var codes []string
	ast.Inspect(root, func(node ast.Node) bool {
		if skipKeywords && declaresReason(node) {
			codes = append(codes, codesIn(node, false)...)
			return false
		}
		switch n := node.(type) {
		case *ast.CallExpr:
			return !notCodeCall.MatchString(types.ExprString(n.Fun))
		case *ast.BasicLit:
			codes = append(codes, codesOfLiteral(n.Value, skipKeywords)...)
		}
		return true
	})
	return codes
}

// declaresReason reports whether node sets a constant or field whose name begins with Reason.
func declaresReason(node ast.Node) bool {
	var name string
	switch n := node.(type) {
	case *ast.ValueSpec:
		name = n.Names[0].Name
	case *ast.KeyValueExpr:
		name = types.ExprString(n.Key)
	}
	return strings.HasPrefix(strings.ToLower(name), "reason")
}

func codesOfLiteral(literal string, skipKeywords bool) []string {
	m := codeLiteral.FindStringSubmatch(literal)
	if m == nil {
		return nil
	}
	code := m[1]
	isKeyword := !strings.Contains(code, "_") || code == "DECIMAL_TEXT" || code == "SQL_ASCII"
	if notCode.MatchString(code) || (skipKeywords && isKeyword) {
		return nil
	}
	if suffixes[code] == nil {
		return []string{code}
	}
	var codes []string
	for _, suffix := range suffixes[code] {
		codes = append(codes, code+suffix)
	}
	return codes
}
