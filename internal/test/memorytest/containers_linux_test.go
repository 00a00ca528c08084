package memorytest

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
)

const limitBytes = 512 << 20

// docker runs a command of Docker and returns its output. Its context outlasts the test, for the commands that clean up.
func docker(t *testing.T, stdin io.Reader, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), "docker", args...)
	cmd.Stdin = stdin
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("docker %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// prepare makes an image with the binary, and a network. It returns the name of both.
func prepare(t *testing.T) string {
	t.Helper()
	name, binary := fmt.Sprint("ringkv-memory-", os.Getpid()), filepath.Join(t.TempDir(), "ringkv")
	build := exec.CommandContext(t.Context(), "go", "build", tier.TrimPathFlag(), "-o", binary, "github.com/ringkv/ringkv/cmd/ringkv")
	if *binaryFlag != "" {
		build = exec.CommandContext(t.Context(), "cp", *binaryFlag, binary)
	}
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	var image bytes.Buffer
	files := tar.NewWriter(&image)
	if err := files.AddFS(os.DirFS(filepath.Dir(binary))); err != nil {
		t.Fatal(err)
	}
	if err := files.Close(); err != nil {
		t.Fatal(err)
	}
	docker(t, &image, "import", "-", name)
	t.Cleanup(func() { docker(t, nil, "rmi", name) })
	docker(t, nil, "network", "create", name)
	t.Cleanup(func() { docker(t, nil, "network", "rm", name) })
	return name
}

// node is a container.
type node struct {
	name, container string
	url             string
	pid             atomic.Int64
	cutOff          atomic.Int64 // see evicted
	late            atomic.Int64 // requests of this phase that have missed arrivalTime
	cached          float64      // bytes of its pools that may stay in use without a request
}

// startNode starts a node in a container with limitBytes of memory and no swap.
func startNode(t *testing.T, project, name string, flags ...string) *node {
	t.Helper()
	n, limit := &node{name: name, container: project + "-" + name}, strconv.Itoa(limitBytes)
	docker(t, nil, slices.Concat([]string{"create"}, strings.Fields(*dockerFlags), []string{
		"--name", n.container, "--network", project, "--network-alias", name, "--memory", limit, "--memory-swap", limit,
		"--ulimit", "nofile=20000", "--volume", "/data", project, "/ringkv", "serve", "--name", name, "--advertise", name, "--insecure",
		"--data-dir", "/data", "--http", "0.0.0.0:8080", "--peer", "0.0.0.0:7947", "--gossip", "0.0.0.0:7946", "--redis", "0.0.0.0:6379",
	}, flags)...)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of %s:\n%s", name, docker(t, nil, "logs", "--tail", "15", n.container))
		}
		docker(t, nil, "rm", "--force", "--volumes", n.container)
	})
	n.start(t)
	return n
}

func (n *node) start(t *testing.T) {
	t.Helper()
	docker(t, nil, "start", n.container)
	ip, pid := "", int64(0)
	if _, err := fmt.Sscan(n.inspect(t, "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}} {{.State.Pid}}"), &ip, &pid); err != nil {
		t.Fatal(err)
	}
	n.url = "http://" + ip + ":8080"
	n.pid.Store(pid)
}

func (n *node) inspect(t *testing.T, format string) string {
	t.Helper()
	return docker(t, nil, "inspect", "--format", format, n.container)
}

func (n *node) awaitReady(t *testing.T) {
	t.Helper()
	eventually(t, n.name+" is ready", func() bool { return send(t.Context(), http.MethodGet, n.url+"/readyz", nil).status == http.StatusOK })
}

// anonymousMiB returns the resident memory without mapped files, which the kernel can drop; 0 if the process has ended.
func (n *node) anonymousMiB() int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.pid.Load()))
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	kib := 0
	_, _ = fmt.Sscan(rest, &kib)
	return kib >> 10
}

// metric returns the sum over the labels of a metric, -1 if the node does not have it.
func (n *node) metric(ctx context.Context, name string) float64 {
	found := regexp.MustCompile(`(?m)^`+name+`(?:\{.*\})? (.*)$`).FindAllSubmatch(send(ctx, http.MethodGet, n.url+"/metrics", nil).body, -1)
	if found == nil {
		return -1
	}
	sum := 0.0
	for _, m := range found {
		value, _ := strconv.ParseFloat(string(m[1]), 64)
		sum += value
	}
	return sum
}

// eventually polls until a condition holds.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for timeout := time.After(2 * time.Minute); !holds(); {
		select {
		case <-ticker.C:
		case <-timeout:
			t.Fatalf("waited in vain until %s", what)
		}
	}
}
