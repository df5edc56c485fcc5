package main

// clientRequest issues a Valgrind client request. It returns 0 outside Valgrind.
//
//go:noescape
func clientRequest(args *[6]uint64) uint64
