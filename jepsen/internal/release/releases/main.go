// Releases gives scripts and the Makefile access to the table in package release.
//
//	go run ./jepsen/internal/release/releases list|commit|build [VERSION|newest]...
//
// It prints one line for each of the given releases, or for all of them: its version, its commit, or the path of its binary.
// A binary is built only if it is not in the cache.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/weir-project/weir/jepsen/internal/release"
)

var errUsage = errors.New("usage: releases list|commit|build [VERSION|newest]")

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	if len(args) == 0 {
		return errUsage
	}
	releases, err := selected(args[1:])
	if err != nil {
		return err
	}
	for _, r := range releases {
		line, err := describe(ctx, args[0], r)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintln(out, line); err != nil {
			return err
		}
	}
	return nil
}

func selected(versions []string) (releases []release.Release, err error) {
	if len(versions) == 0 {
		return release.All, nil
	}
	for _, version := range versions {
		r, err := release.Find(version)
		if err != nil {
			return nil, err
		}
		releases = append(releases, r)
	}
	return releases, nil
}

func describe(ctx context.Context, verb string, r release.Release) (string, error) {
	switch verb {
	case "list":
		return r.Version, nil
	case "commit":
		return r.Commit, nil
	case "build":
		return r.Build(ctx)
	default:
		return "", errUsage
	}
}
