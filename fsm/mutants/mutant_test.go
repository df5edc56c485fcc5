package mutants

import (
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
)

// root is the repository root, relative to this package.
const root = "../.."

// mutant breaks one rule of the state machine.
type mutant struct {
	// id is a stable name. number is the position in the list, from 1.
	id     string
	number int
	// rules lists the admission rows, invariants, hazards and field reports that the mutant violates.
	rules []string
	// breaks describes the bug.
	breaks string
	// file contains old exactly once, and new replaces it.
	file, old, new string
	// catchers lists the checks for this rule. One of them must fail.
	catchers []catcher
}

type catcherKind uint8

const (
	byScript catcherKind = iota + 1
	byTest
	byInvariant
)

// catcher is a check that fails when a specific rule is broken.
type catcher struct {
	kind catcherKind
	name string
}

// script is a scenario of fsm/testdata, without its suffix.
func script(name string) catcher { return catcher{byScript, name} }

// test is a test function, or all those with the prefix.
func test(name string) catcher { return catcher{byTest, name} }

// invariant is the name under which CheckInvariants reports a violation.
func invariant(name string) catcher { return catcher{byInvariant, name} }

// String formats the catcher for the report.
func (c catcher) String() string {
	switch c.kind {
	case byScript:
		return "script `" + c.name + ".txt`"
	case byTest:
		return "`" + c.name + "`"
	case byInvariant:
		return "invariant \"" + c.name + "\""
	default:
		return "nothing"
	}
}

// mutated returns the text of the mutant's file with the mutation applied.
func (m *mutant) mutated(projectRoot string) (string, error) {
	data, err := os.ReadFile(filepath.Join(projectRoot, m.file))
	if err != nil {
		return "", fmt.Errorf("mutant %s: %w", m.id, err)
	}
	text := string(data)
	if n := strings.Count(text, m.old); n != 1 {
		return "", fmt.Errorf("mutant %s: its old text occurs in %s %d times, want once; update the mutant\n%s", m.id, m.file, n, m.old)
	}
	if m.old == m.new {
		return "", fmt.Errorf("mutant %s changes nothing", m.id)
	}
	text = strings.Replace(text, m.old, m.new, 1)
	if _, err := parser.ParseFile(token.NewFileSet(), m.file, text, parser.SkipObjectResolution); err != nil {
		return "", fmt.Errorf("mutant %s: %w", m.id, err)
	}
	return text, nil
}
