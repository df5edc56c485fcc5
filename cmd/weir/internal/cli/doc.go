// Package cli implements the weir command line: flags, output and exit codes.
//
// It reaches the cluster through package client and contains no scheduling rules. The state machine accepts or rejects each
// request, and the CLI prints its verdict.
//
// A failed command prints one error on standard error and exits with the code of the error's class. With -o
// json, standard output is a single JSON document. Without a terminal, all output is plain lines.
//
// This package has the grammar, and the commands that need all of it, such as help and completion. The other commands are in the packages
// cluster, group and changefeed. Package call has what they share: the state of one invocation, its requests, its output and its errors.
package cli
