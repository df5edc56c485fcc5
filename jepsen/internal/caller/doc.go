// Package caller is the recording client of the Jepsen harness. Every operation ends as ok, rejected, not proposed or
// unknown.
//
// It uses the generated weir.v1 stubs and classifies responses itself, so that bugs in Weir's Go client cannot hide.
//
// All attempts of an operation carry the same request id and time. Once an attempt was sent and returned no verdict, the
// operation is never reported as not proposed.
package caller
