package main

import (
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestPageIsUpToDate(t *testing.T) {
	repository := os.DirFS("../../../..")
	want, err := generate(repository)
	require.NoError(t, err)
	got, err := fs.ReadFile(repository, pagePath)
	require.NoError(t, err)
	require.Equal(t, want, string(got), "%s is stale: go run ./internal/base/errorcodes/generate", pagePath)
}

func repositoryWith(path, source string) fs.FS {
	return fstest.MapFS{path: {Data: []byte("package p\n" + source)}}
}

func TestScanFindsCodesInEveryForm(t *testing.T) {
	for _, c := range []struct{ path, source, want string }{
		{"api/a.go", `const anyName = "NEW_CODE"`, "NEW_CODE"},
		{"cmd/a.go", `var e = fail("BROKEN", "text")`, "BROKEN"},
		{"fence/a.go", `var e = errors.New("NEW_CODE: text")`, "NEW_CODE"},
		{"fsm/a.go", "var names = []string{1: `NEW_CODE`}", "NEW_CODE"},
		{"cmd/a.go", `var r = "UNSUPPORTED_" + kind`, "UNSUPPORTED_SINK UNSUPPORTED_SOURCE"},
		{"cmd/a.go", `var r = "UNLISTED_" + kind`, "UNLISTED_"},
		{"dispatcher/sink/a.go", `var e = Error{Reason: "BROKEN", Statement: "COMMIT"}`, "BROKEN"},
		{"dispatcher/sink/a.go", `const ReasonBroken = "BROKEN"; var e = stop("NEW_CODE")`, "BROKEN NEW_CODE"},
		{"cmd/a.go", `var g = show.NewGrid("NAME") // "IN_COMMENT"`, ""},
		{"api/a_test.go", `const reason = "NEW_CODE"`, ""},
		{"jepsen/a.go", `const reason = "NEW_CODE"`, ""},
	} {
		found, err := scan(repositoryWith(c.path, c.source))
		require.NoError(t, err)
		require.Equal(t, c.want, strings.Join(slices.Sorted(maps.Keys(found)), " "), "%s: %s", c.path, c.source)
	}
}
