// Package systemtest tests clusters of real ringkv processes with real disks, through the Go client and the HTTP API. The tests
// kill, pause and restart nodes, fill or delete their disks, and mix builds. The clients and their checks are those of
// internal/test/workload; load_test.go connects them to the nodes.
//
// Package internal/test/fleet builds the program and runs the nodes.
// To run one test: go test ./internal/test/systemtest -run TestKill -v
//
// Tests whose only time limits are long ones run after the others, three at a time. The others allow no request to fail, or must
// get something done in a fixed time.
//
// Most tests can run in several ways, and have a usual one: see fleet.InWay. Add -secured to run them with TLS and credentials.
package systemtest
