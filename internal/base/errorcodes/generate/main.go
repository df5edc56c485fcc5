// Command generate writes docs/reference/errors.md. Run it in the repository's root directory.
//
// It finds the reason codes in the product's source and joins them with the explanations of package errorcodes. It fails if a code has
// no explanation, or an explanation no code. It reads source text because the layers that emit codes share no package that
// could hold a registry.
package main

import (
	"fmt"
	"io/fs"
	"os"

	"github.com/weir-project/weir/internal/base/errorcodes"
)

const pagePath = "docs/reference/errors.md"

func main() {
	page, err := generate(os.DirFS("."))
	if err == nil {
		err = os.WriteFile(pagePath, []byte(page), 0o600)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func generate(repository fs.FS) (string, error) {
	emitted, err := scan(repository)
	if err != nil {
		return "", err
	}
	docs, err := fs.Sub(repository, "docs")
	if err != nil {
		return "", err
	}
	return errorcodes.Page(emitted, docs)
}
