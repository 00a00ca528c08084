// Package fleet runs clusters of real ringkv processes for tests, on loopback and with real disks. It builds the program, of this checkout
// or of a commit, when a test first needs it. The end of a test kills its processes. The package sends no load and checks no history.
//
// A package that uses it calls Main from its TestMain, and gets the flags -builds, -secured, -released and -race-nodes.
package fleet

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"
)

// runDir has the builds and the secret that all tests of a process share.
var runDir string //nolint:gochecknoglobals // Main sets it before the first test

// Main runs the tests, removes their builds, and returns the exit code. A goroutine that outlives the tests is a failure.
func Main(m *testing.M) int {
	dir, err := os.MkdirTemp("", "ringkv-fleet-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	runDir = dir
	code := m.Run()
	if err := goleak.Find(); code == 0 && err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// runFile returns the path of a file that lasts until all tests have ended.
func runFile(name string) string {
	if runDir == "" {
		panic("fleet: TestMain must call Main")
	}
	return filepath.Join(runDir, name)
}
