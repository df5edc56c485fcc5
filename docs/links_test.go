// Package docs_test checks that the manual refers only to things that exist.
package docs_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var repository = os.DirFS("..")

// readFiles returns the contents of the repository's files with one of the suffixes, by path.
func readFiles(t *testing.T, suffixes ...string) map[string]string {
	t.Helper()
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(repository, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && name != "." && (d.Name()[0] == '.' || d.Name() == "node_modules" || name == "tmp" || name == "jepsen/store") {
			return fs.SkipDir
		}
		if !slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(name, s) }) {
			return nil
		}
		data, err := fs.ReadFile(repository, name)
		files[name] = string(data)
		return err
	}))
	require.NotEmpty(t, files)
	return files
}

// captures returns the first group of each match.
func captures(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

func anchors(page string) (found []string) {
	page = regexp.MustCompile("(?s)```.*?```").ReplaceAllString(page, "")
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, heading := range captures(`(?m)^#+ (.*)`, page) {
		found = append(found, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-"))
	}
	return found
}

func assertExists(t *testing.T, from, target string) {
	t.Helper()
	file, anchor, hasAnchor := strings.Cut(target, "#")
	if _, err := fs.Stat(repository, file); err != nil {
		t.Errorf("%s refers to %s: %v", from, target, err)
	} else if hasAnchor {
		page, err := fs.ReadFile(repository, file)
		require.NoError(t, err)
		assert.Contains(t, anchors(string(page)), anchor, "%s refers to %s", from, target)
	}
}

func TestLinksAndAnchorsResolve(t *testing.T) {
	for name, page := range readFiles(t, ".md") {
		for _, link := range captures(`\]\(([^):\s]+)\)`, page) {
			if link[0] == '#' {
				link = path.Base(name) + link
			}
			assertExists(t, name, path.Join(path.Dir(name), link))
		}
	}
}

func TestSourcePathsInPagesExist(t *testing.T) {
	for name, page := range readFiles(t, ".md") {
		for _, file := range captures("`((?:api|bench|cmd|dispatcher|fence|fsm|internal|raftnode)/[a-z0-9_/.]*[a-z0-9])`", page) {
			if strings.HasPrefix(name, "docs/") || path.Dir(name) == "." {
				assertExists(t, name, file)
			}
		}
	}
}

func TestPagesNamedInSourceExist(t *testing.T) {
	for name, source := range readFiles(t, ".go", ".proto", ".service", ".yaml", ".js", "Makefile") {
		for _, page := range captures(`(docs/[a-z0-9/-]+\.md(?:#[a-z0-9-]+)?)`, source) {
			assertExists(t, name, page)
		}
	}
}

func TestMakeTargetsInPagesExist(t *testing.T) {
	targets := captures(`(?m)^([a-z0-9-]+):`, readFiles(t, "Makefile")["Makefile"])
	for name, page := range readFiles(t, ".md") {
		assert.Subset(t, targets, captures("(?:`|    )make ([a-z][a-z0-9-]*)", page), name)
	}
}

// The index also gives the site its navigation.
func TestTheIndexListsEveryPage(t *testing.T) {
	pages := readFiles(t, ".md")
	listed := captures(`\]\(([^)]+)\)`, pages["docs/README.md"])
	for name := range pages {
		if page, inManual := strings.CutPrefix(name, "docs/"); inManual && page != "README.md" {
			assert.Contains(t, listed, page)
		}
	}
}
