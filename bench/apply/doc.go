// Command apply measures the state machine's cost per command and memory per dispatcher at several dispatcher counts. It
// fails if they exceed the limits in bounds.go.
//
// It exercises only package fsm, without Raft, disk or network. Each size runs in its own process to isolate its heap, and
// rounds are interleaved so that noise affects all sizes equally.
//
// Instruction counts come from Valgrind's Callgrind and are machine-independent; time and memory are not.
package main
