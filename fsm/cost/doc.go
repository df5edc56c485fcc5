// Package cost tests that the cost of fsm.State.Apply is linear in the size of a command and in the rows that it changes. No
// lease is renewed while an entry is applied, so one slow command would expire every node. The package contains
// only tests.
//
// Every kind of command has at least one workload. The tests compare counts, which do not depend on the machine's load:
//
//	go test ./fsm/cost -tags full      statements executed
//	go test ./fsm/cost -tags nightly   bytes allocated at the size limit
//	go test ./fsm/cost -bench .        time at the size limit, and its ratio to the time at a quarter of that size
package cost
