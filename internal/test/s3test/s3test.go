// Package s3test has two buckets for tests. Start starts a real S3 server: versitygw, on loopback, with fixed credentials and its objects
// in a temporary directory. scripts/tools/s3server pins its version. The first build takes minutes; later ones come from the build cache.
// Mock is a bucket in memory, with faults.
//
// Only tests import this package.
package s3test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// The server's only bucket and user.
const (
	Bucket    = "backups"
	AccessKey = "ringkv-test"
	SecretKey = "ringkv-test-secret"
)

// Server is a running server.
type Server struct {
	Addr string // host:port
	Dir  string // has the objects of Bucket as files
}

// URL returns the target of an archive at a path of the bucket.
func (s *Server) URL(path string) string {
	return fmt.Sprintf("s3://%s/%s?endpoint=http://%s&region=us-east-1", Bucket, path, s.Addr)
}

// Env returns the variables with the credentials, as NAME=value.
func Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey, "AWS_SESSION_TOKEN="}
}

// Start starts a server, which ends with the test.
func Start(t testing.TB) *Server {
	t.Helper()
	root, metadata := t.TempDir(), t.TempDir()
	s := &Server{Addr: freeport.Addrs(t, 1)[0], Dir: filepath.Join(root, Bucket)}
	if err := os.Mkdir(s.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	var log testlog.Log
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	cmd := exec.CommandContext(ctx, program(t), "--port", s.Addr, "--access", AccessKey, "--secret", SecretKey, "--quiet", "--keep-alive",
		"posix", "--sidecar", metadata, root) // not every file system has extended attributes
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{}, &log, &log // no variable of this machine configures it
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		fmt.Fprintln(&log, cmd.Run())
	}()
	t.Cleanup(func() {
		stop()
		<-ended
	})
	for {
		if conn, err := net.Dial("tcp", s.Addr); err == nil {
			_ = conn.Close()
			return s
		}
		select {
		case <-ended:
			t.Fatalf("versitygw has ended:\n%s", &log)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// program returns the path of versitygw in the build cache.
func program(t testing.TB) string {
	t.Helper()
	module := filepath.Join(filepath.Dir(goCommand(t, nil, "env", "GOMOD")), "scripts", "tools", "s3server")
	flags := "GOFLAGS=" + goCommand(t, nil, "env", "GOFLAGS") + " " + tier.TrimPathFlag() // go tool does not take it as an argument
	return goCommand(t, []string{flags}, "-C", module, "tool", "-n", "versitygw")
}

// goCommand runs the go command with additional environment variables, and returns its output.
func goCommand(t testing.TB, env []string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out))
}
