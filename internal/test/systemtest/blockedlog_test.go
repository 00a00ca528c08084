package systemtest

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

// TestBlockedLog shows that a node serves requests and ends on SIGTERM although its standard error is a full pipe
// that is never read.
func TestBlockedLog(t *testing.T) {
	t.Parallel()
	fleet.InWay(t, testBlockedLog, fleet.Today, fleet.Secured)
}

func testBlockedLog(t *testing.T) {
	f := fleet.New(t, 1)
	n := f.Nodes[0]
	cmd := n.Serve("--partitions", "8", "--log-level", "debug")
	cmd.Stderr = fullPipe(t)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	t.Cleanup(func() { _ = cmd.Process.Kill() })

	f.Ready(0)
	c := n.HTTPClient(30 * time.Second)
	for i := range 32 {
		req, err := http.NewRequest(http.MethodPut, n.URL(fmt.Sprintf("/v1/kv/key%d", i)), strings.NewReader("value"))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := c.Do(req)
		if err != nil {
			t.Fatalf("put key%d: %v", i, err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusCreated {
			t.Fatalf("put key%d: %s", i, resp.Status)
		}
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if err != nil {
			t.Errorf("the node ended with %v", err)
		}
	case <-time.After(time.Minute):
		t.Fatal("the node ignored SIGTERM for a minute")
	}
}

// fullPipe returns the writing end of a pipe that is full.
func fullPipe(t *testing.T) *os.File {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Close(); _ = r.Close() })
	if err := w.SetWriteDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	for err == nil {
		_, err = w.Write(make([]byte, 4096))
	}
	return w
}
