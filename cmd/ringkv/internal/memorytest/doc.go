// Package memorytest has the test that runs nodes in Docker containers with little memory. It needs Linux and Docker, but no registry:
//
//	go test ./cmd/ringkv/internal/memorytest -containers -v
package memorytest
