// Package memorytest has the test that runs nodes in Docker containers with little memory. It needs Linux and Docker, but no registry:
//
//	go test ./internal/test/memorytest -containers -v
package memorytest
