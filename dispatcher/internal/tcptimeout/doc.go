// Package tcptimeout sets a socket's TCP_USER_TIMEOUT, which the standard library does not expose.
package tcptimeout
