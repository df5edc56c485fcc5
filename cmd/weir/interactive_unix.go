//go:build unix

package main

import (
	"os"

	"github.com/mattn/go-isatty"
	"golang.org/x/sys/unix"
)

// interactive reports whether a person has typed this command. A terminal alone does not show that, because a script inherits its
// caller's. But only a shell's prompt makes a command the leader of the foreground process group. With docker run -t or ssh -t, the command
// leads the whole session, and there may be nobody to answer.
func interactive() bool {
	foreground, err := unix.IoctlGetInt(unix.Stdin, unix.TIOCGPGRP)
	if err != nil || foreground != os.Getpid() {
		return false
	}
	session, err := unix.Getsid(0)
	return err == nil && session != os.Getpid() && isatty.IsTerminal(os.Stdout.Fd()) && isatty.IsTerminal(os.Stderr.Fd())
}
