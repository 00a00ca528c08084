// Package wholetest runs whole nodes under random faults: the shipped cluster.Node, transaction service, HTTP server and Go SDK, several
// in one process, in virtual time. It has only tests. DESIGN.md says what they model and check.
package wholetest
