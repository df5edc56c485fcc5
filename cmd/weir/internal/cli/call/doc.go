// Package call is one invocation of the command line: its connection and settings, the request that it sends, its output and its errors.
// Every command gets a [Call].
package call
