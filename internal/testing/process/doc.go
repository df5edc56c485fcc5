// Package process starts the child processes of tests, benchmarks and the Jepsen harness, and provides the weir binary that they
// run. On Linux the kernel kills each child when its parent dies, so an interrupted test leaves no server behind.
//
// Programs use [Build] and [Start]. A test of the full tier calls [Main] from its TestMain, and then:
//
//	server := process.Launch(t, process.Command(t, "server", ...))
//	server.AwaitOutput(t, "serving")
package process
