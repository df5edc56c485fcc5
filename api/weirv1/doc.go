// Package weirv1 is the generated Go code of the protobuf package weir.v1, the public API of Weir. It is meant for users,
// who send its messages through package client. The contract is written in api/proto/weir/v1; the .pb.go files are not
// edited by hand.
package weirv1
