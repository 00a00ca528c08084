package systemtest

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestPoolsLeaveACutOffNode prints the time that it takes. TestUnreadyNodeClosesConnections bounds that in virtual time.
func TestPoolsLeaveACutOffNode(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	p := newPools(fleet.New(t, 3))
	relay := p.RelayPeers()
	p.StartAll()
	p.start()
	node := 0
	for ; node < 2 && !p.uses(node); node++ {
	}
	relay.Cut(node)
	began := time.Now()
	p.Eventually("the pools have left the node", func() bool { return !p.uses(node) })
	p.awaitCalls(1)
	t.Logf("all callers work again %.1f s after the cut", time.Since(began).Seconds())
	p.awaitCalls(10)
}

func TestPoolsInARollingRestart(t *testing.T) {
	tier.Search(t)
	p := newPools(fleet.New(t, 3))
	p.StartAll()
	p.start()
	for i := range 2 * len(p.Nodes) {
		node := i % len(p.Nodes)
		if err := p.Nodes[node].Stop(); err != nil {
			t.Fatal(err)
		}
		p.StartReady(node)
		p.awaitCalls(50) // longer than the balancer needs to take the node back
	}
	p.checkCounts()
}

func TestPoolsTakeANewToken(t *testing.T) {
	tier.Search(t)
	p := newPools(newSecuredFleet(t, 3))
	c, file := p.StartAll(), filepath.Join(t.TempDir(), "token")
	newToken := func() string {
		token, err := c.CreateToken(t.Context(), api.TokenRequest{Name: "shop", ReadAll: true, WriteAll: true})
		if err = errors.Join(err, os.WriteFile(file+".new", []byte(token.Token), 0o600), os.Rename(file+".new", file)); err != nil {
			t.Fatal(err)
		}
		return token.ID
	}
	old := newToken()
	p.start(file)
	newToken()
	if err := c.RevokeToken(t.Context(), old); err != nil {
		t.Fatal(err)
	}
	p.Pause(5 * time.Second) // the longest that a revocation takes
	p.awaitCalls(10)
	for program, failed := range p.checkCounts() {
		if failed > poolCallers {
			t.Errorf("%s: %d errors on the connections of %d callers", program, failed, poolCallers)
		}
	}
}

// poolCallers is how many callers share the pool of a program. Each has a key of its own.
const poolCallers = 5

// pools is the programs of scripts/redisclients/pool, behind HAProxy with the shipped configuration.
type pools struct {
	*fleet.Fleet
	ca      string // the file with the cluster's authority
	callers int
	out     testlog.Log
}

func newPools(f *fleet.Fleet) *pools {
	if _, err := exec.LookPath("haproxy"); err != nil && os.Getenv("CI") == "" {
		f.T.Skip("needs the packages haproxy and python3-redis")
	}
	f.Extra = []string{"--partitions", "8"}
	f.OpenRedisPorts()
	return &pools{Fleet: f, ca: filepath.Join(f.T.TempDir(), "ca.pem")}
}

// start starts the balancer and the programs, which get args behind its address.
func (p *pools) start(args ...string) {
	const dir = "../../../scripts/redisclients/pool"
	args = append([]string{p.startBalancer()}, args...)
	binary := filepath.Join(p.T.TempDir(), "pool")
	if out, err := exec.CommandContext(p.T.Context(), "go", "-C", dir, "build", tier.TrimPathFlag(), "-o", binary).CombinedOutput(); err != nil {
		p.T.Fatalf("%v\n%s", err, out)
	}
	p.run(binary, args...)
	p.callers += poolCallers
	p.run("/usr/bin/python3", append([]string{dir + "/redis_py_pool.py"}, args...)...)
	p.callers += poolCallers
	p.awaitCalls(10)
}

func (p *pools) startBalancer() (addr string) {
	addr = freeport.Addrs(p.T, 1)[0]
	edits := map[string]string{"127.0.0.1:6379": addr}
	for i, n := range p.Nodes {
		_, port, _ := net.SplitHostPort(n.HTTP)
		edits[fmt.Sprintf("10.0.0.%d:6379 port 8080", i+1)] = n.Redis + " port " + port
	}
	shipped, err := os.ReadFile("../../../deploy/haproxy/haproxy.cfg")
	if p.Nodes[0].Secured {
		edits["# default-server"], edits["/etc/haproxy/ringkv-ca.pem"] = "default-server", p.ca
		err = errors.Join(err, os.WriteFile(p.ca, []byte(p.Ringkv("ca")), 0o600))
	}
	config, file := string(shipped), filepath.Join(p.T.TempDir(), "haproxy.cfg")
	for old, edited := range edits {
		if !strings.Contains(config, old) {
			err = errors.Join(err, fmt.Errorf("the configuration lacks %q", old))
		}
		config = strings.ReplaceAll(config, old, edited)
	}
	if err = errors.Join(err, os.WriteFile(file, []byte(config), 0o600)); err != nil {
		p.T.Fatal(err)
	}
	p.run("haproxy", "-db", "-f", file)
	p.Eventually("HAProxy listens", func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
	return addr
}

// run runs a program until the test ends.
func (p *pools) run(name string, args ...string) {
	var log testlog.Log
	cmd := exec.CommandContext(p.T.Context(), name, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "SSL_CERT_FILE="+p.ca), &p.out, &log
	_, err := cmd.StdinPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		p.T.Fatal(err)
	}
	p.T.Cleanup(func() {
		if err := cmd.Wait(); p.T.Failed() {
			p.T.Logf("%s: %v\n%s", name, err, fleet.Tail(log.String(), 20))
		}
	})
}

func (p *pools) uses(node int) bool {
	return !strings.Contains(p.Nodes[node].Metrics(), "\nringkv_redis_connections 0\n")
}

// awaitCalls waits until n further calls of each caller have succeeded.
func (p *pools) awaitCalls(n int) {
	p.T.Helper()
	from := len(p.out.String())
	p.Eventually("all callers work", func() bool {
		calls, working := map[string]int{}, 0
		for line := range strings.Lines(p.out.String()[from:]) {
			if key, result, _ := strings.Cut(line, " "); !strings.HasPrefix(result, "error") {
				if calls[key]++; calls[key] == n {
					working++
				}
			}
		}
		return working == p.callers
	})
}

// checkCounts checks that each call has counted once, or has failed without ABORTED and has not counted. It returns the failed calls by program.
func (p *pools) checkCounts() (failed map[string]int) {
	counts, calls := map[string]int{}, 0
	failed = map[string]int{}
	for line := range strings.Lines(p.out.String()) {
		calls++
		key, result, _ := strings.Cut(strings.TrimSpace(line), " ")
		count, err := strconv.Atoi(result)
		switch {
		case strings.Contains(result, "ABORTED"), strings.Contains(result, "UNKNOWN"):
			p.T.Error(key, result)
		case err != nil:
			program, _, _ := strings.Cut(key, ":")
			failed[program]++
			p.T.Log(key, result)
		case count != counts[key]+1:
			p.T.Errorf("%s is %d after %d", key, count, counts[key])
		}
		counts[key] = max(counts[key], count)
	}
	p.T.Logf("%d calls; failed: %v", calls, failed)
	return failed
}
