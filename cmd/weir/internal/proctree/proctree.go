// Package proctree runs a command under a lease, and ends its whole process tree before that lease does. It works only on Linux.
//
// The process that holds the lease, the wrapper, can be paused or killed at any time. Each command is therefore the child of a
// watchdog, which is this executable again, in a session of its own. The wrapper sends it each new deadline of the lease through a
// pipe. The watchdog kills the tree when the deadline passes or the pipe closes.
//
// A process can leave its process group and its session, but not its ancestors, provided that they adopt orphans. Watchdog and
// wrapper are both subreapers for that reason: if a watchdog is killed, the wrapper inherits its tree and kills it. Where possible,
// the watchdog is also the first process of a PID namespace. The kernel then kills the tree with the watchdog, even if the wrapper
// has died too. Each namespace has process ids of its own range, because programs name their temporary files after those ids.
package proctree

import (
	"errors"
	"os"
	"time"
)

// Namespaces says when commands run in a PID namespace.
type Namespaces string

const (
	// Auto uses one if this process has the privilege. It creates no user namespace, in which programs such as sudo and ssh fail.
	Auto Namespaces = "auto"
	// Always also tries a user namespace, and fails if that is not allowed either.
	Always Namespaces = "always"
	// Never uses none.
	Never Namespaces = "never"
)

// Command is a program and the limits on its lifetime. It has no input.
type Command struct {
	Args, Env []string
	// Stdout is given to the command, and nil discards its output. The command shares this process's standard error.
	Stdout *os.File
	// Remaining returns how long the tree may live if nothing extends that time. It is called once per Poll.
	Remaining func() time.Duration
	Poll      time.Duration
	// Grace is the time from SIGTERM to SIGKILL.
	Grace time.Duration
}

// ErrExpired means that the tree was killed because Command.Remaining had run out.
var ErrExpired = errors.New("the command was killed because its lease was about to lapse")

// ErrExitedZero means that the command has exited with status 0.
var ErrExitedZero = errors.New("the command exited with status 0")
