// Package apitest builds small clusters for API tests: real servers, clients and state machine, with in-memory connections
// and a slice in place of the Raft log. Tests control leadership and leader contact, and inject lost responses and stalls.
// Only tests import it.
package apitest
