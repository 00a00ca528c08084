package openapi

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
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
	port := freePorts(t, 6)
	c.addr = fmt.Sprint("127.0.0.1:", port)
	c.dev("--secure", "--nodes=2", "--dir", dir, "--ready-within=4m",
		fmt.Sprint("--http-port=", port), fmt.Sprint("--peer-port=", port+2), fmt.Sprint("--gossip-port=", port+4))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.output(c.binary, "ca", "--secret-file", c.secret)))
	c.client = &http.Client{
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c
}

// freePorts returns the first of n ports in a row that nobody listens on. They lie below those of outgoing connections, and below
// those that the tests of the main module choose.
func freePorts(t *testing.T, n int) int {
	for port, free := 9000+rand.IntN(900), 0; port < 10_000; port++ {
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err != nil || l.Close() != nil {
			free = 0
		} else if free++; free == n {
			return port + 1 - n
		}
	}
	t.Fatal("no free ports")
	return 0
}

// dev runs "ringkv dev" until the end of the test. It returns when the cluster is up.
func (c *cluster) dev(args ...string) {
	var log bytes.Buffer
	dev := exec.CommandContext(c.t.Context(), c.binary, append([]string{"dev", "--redis-port=0"}, args...)...)
	dev.Cancel = func() error { return dev.Process.Signal(os.Interrupt) }
	out, err := dev.StdoutPipe()
	if dev.Stderr = dev.Stdout; err == nil {
		err = dev.Start()
	}
	if err != nil {
		c.t.Fatal(err)
	}
	up := make(chan bool)
	go func() {
		defer close(up)
		for lines := bufio.NewScanner(io.TeeReader(out, &log)); lines.Scan(); {
			if lines.Text() == "The cluster is up." {
				up <- true
			}
		}
	}()
	c.t.Cleanup(func() {
		<-up // the end of the test's context has interrupted it
		if _ = dev.Wait(); c.t.Failed() {
			c.t.Log(&log)
		}
	})
	if !<-up {
		c.t.Fatal("ringkv dev has ended")
	}
}

// awaitMoves waits until n2 has its replicas. A backup may fail while they move.
func (c *cluster) awaitMoves(token string) {
	req, err := http.NewRequest(http.MethodGet, "https://"+c.addr+"/v1/cluster/moves", nil)
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	for deadline := time.Now().Add(4 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		var answer struct{ Moves []any }
		resp, err := c.client.Do(req)
		if err == nil {
			err = errors.Join(json.NewDecoder(resp.Body).Decode(&answer), resp.Body.Close())
		}
		if err == nil && resp.StatusCode == http.StatusOK && len(answer.Moves) == 0 {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("replicas still move: %v, %v", answer.Moves, err)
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
