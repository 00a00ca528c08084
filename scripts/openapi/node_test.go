package openapi

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// cluster is two secured nodes, n1 and n2. Requests go to n1.
type cluster struct {
	t      *testing.T
	binary string
	secret string
	addr   string
	client *http.Client
}

func startCluster(t *testing.T) *cluster {
	dir := t.TempDir()
	c := &cluster{t: t, binary: filepath.Join(dir, "ringkv"), secret: filepath.Join(dir, "cluster.secret")}
	c.output("go", "-C", "../..", "build", "-o", c.binary, "./cmd/ringkv")
	c.output(c.binary, "secret", c.secret)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.output(c.binary, "ca", "--secret-file", c.secret)))
	c.client = &http.Client{
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	addrs := freeAddresses(t, 6)
	c.addr = addrs[0]
	for i := range 2 {
		name, own := fmt.Sprint("n", i+1), addrs[3*i:]
		c.serve("--name", name, "--data-dir", filepath.Join(dir, name), "--http", own[0], "--peer", own[1], "--gossip", own[2],
			"--secret-file", c.secret, "--expect", "2", "--join", addrs[2]+","+addrs[5], "--partitions", "4", "--replicas", "1")
	}
	c.awaitReady(addrs[0])
	c.awaitReady(addrs[3])
	return c
}

// freeAddresses returns addresses on loopback with ports that nobody listens on.
func freeAddresses(t *testing.T, n int) (addrs []string) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		addrs = append(addrs, l.Addr().String())
	}
	return addrs
}

func (c *cluster) serve(args ...string) {
	var log bytes.Buffer
	node := exec.CommandContext(c.t.Context(), c.binary, append([]string{"serve"}, args...)...)
	node.Stdout, node.Stderr = &log, &log
	if err := node.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		_ = node.Wait() // the end of the test's context has killed it
		if c.t.Failed() {
			c.t.Logf("%v:\n%s", args[:2], &log)
		}
	})
}

func (c *cluster) awaitReady(addr string) {
	deadline := time.After(2 * time.Minute)
	for {
		resp, err := c.client.Get("https://" + addr + "/readyz")
		if err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return
			}
		}
		select {
		case <-deadline:
			c.t.Fatalf("%s is not ready: %v", addr, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// token creates an access token with the rights that the flags name.
func (c *cluster) token(name string, flags ...string) string {
	return c.output(c.binary, append([]string{"token", "create", name, "--node", c.addr, "--secret-file", c.secret}, flags...)...)
}

func (c *cluster) output(program string, args ...string) string {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("%s %v: %v\n%s", filepath.Base(program), args, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}
