// Package python_test runs the tests of the Python client, of the recipes in Python and of the examples in the documentation.
package python_test

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestPython runs the test_*.py files beside this one against real nodes. Arguments after -args select tests:
//
//	go test -count=1 ./api/python -run TestPython -v -args test_ringkv.TestKill
//
// Without -count=1, Go may repeat the result of the last run, because it does not know the Python files.
func TestPython(t *testing.T) {
	tier.Search(t)
	runPython(t, flag.Args()...)
}

// TestQuickPython runs the part of those tests that the gate has time for. None of them depends on the speed of the machine.
func TestQuickPython(t *testing.T) {
	tier.Long(t)
	runPython(t, "test_source", "test_ringkv.TestKeys", "test_prefix", "test_hook.TestHook", "test_functions", "test_retry_key",
		"test_entries", "test_async", "test_async_cancel", "test_async_threads", "test_asyncio_example", "test_indexes",
		"test_arguments", "test_contention", "test_owners.TestClosedLoop", "test_owners.TestGenerators",
		"test_journals.TestProtection", "test_groups", "test_totals", "test_claim", "test_update_all", "test_http", "test_put")
}

// runPython runs the named modules, classes or tests, or all if there are no names.
func runPython(t *testing.T, names ...string) {
	t.Helper()
	t.Log("seed:", seed.Base(t)) // Python reads TEST_SEED itself; this read is for the cache of go test
	python, err := exec.LookPath("python3")
	if err != nil {
		if os.Getenv("CI") != "" {
			t.Fatalf("%v: install python3 (scripts/install-tools.sh does)", err)
		}
		t.Skipf("%v: the Python client is not tested", err)
	}
	binary := filepath.Join(t.TempDir(), "ringkv")
	if out, err := exec.Command("go", "build", tier.TrimPathFlag(), "-o", binary, "github.com/ringkv/ringkv/cmd/ringkv").CombinedOutput(); err != nil {
		t.Fatalf("build ringkv: %v\n%s", err, out)
	}

	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	args := []string{"-W", "error::ResourceWarning", "-m", "unittest", "-v"}
	cmd := exec.CommandContext(ctx, python, append(args, names...)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // so that it ends its nodes
	cmd.WaitDelay = 20 * time.Second
	cmd.Env = append(os.Environ(), "PYTHONDONTWRITEBYTECODE=1", "TEST_BINARY="+binary,
		"TEST_ADDRESSES="+strings.Join(freeport.Addrs(t, 40), ","))
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}
