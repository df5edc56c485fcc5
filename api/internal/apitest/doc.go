// Package apitest builds small clusters for API tests: real servers, clients and state machine, with in-memory connections
// and package memlog in place of Raft. Tests control leadership and leader contact, and inject lost responses and stalls.
// Only tests import it.
package apitest
