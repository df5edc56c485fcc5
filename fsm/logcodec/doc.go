// Package logcodec encodes and decodes log entries and snapshots. It is independent of transport and policy.
//
// Decoding is strict. An entry is decoded completely before any of it is applied, and unknown bytes stop the server,
// because skipping them would make replicas diverge.
//
//	entry     | version 2 | count | proposal ... |
//	proposal  | kind | length | term | level | request id | request time | wall | by | command fields |
//	snapshot  | magic "WEIRSNAP" | version 2 | header length | header | record ... | 0 | trailer |
//	record    | section (not 0) | length | row |
//	trailer   | rows | state hash, two 64-bit halves | CRC-64 of everything before it |
//
// Numbers are minimal uvarints except the last three of the trailer, which are 8 bytes, big-endian. If a proposal's level is at
// least 3, the two numbers of its fingerprint follow "by".
//
// The golden files in testdata pin the format of each released feature level. Data in a pre-release format is rejected.
package logcodec
