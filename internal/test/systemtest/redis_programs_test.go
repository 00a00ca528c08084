package systemtest

import (
	"bufio"
	"flag"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/tier"
)

var allRedisPrograms = flag.Bool("all-redis-programs", false,
	"have TestRedisPrograms run all programs, also against redis-server: scripts/redis-libraries-test.sh names their packages")

// TestRedisPrograms runs programs that were written for Redis, each against another node. Most are in scripts/redisclients.
func TestRedisPrograms(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	if _, err := exec.LookPath("redis-cli"); err != nil && os.Getenv("CI") == "" {
		t.Skip("needs the packages redis-tools and python3-redis")
	}
	f := fleet.New(t, 3)
	addrs := freeport.Addrs(t, len(f.Nodes))
	for i, addr := range addrs {
		f.Extra = []string{"--partitions", "8", "--redis", addr, "--redis-flush"}
		f.Start(i)
		f.Ready(i)
	}
	c := f.Client()
	defer c.Close()
	f.Settled(c, len(f.Nodes))

	runRedisPrograms(t, addrs)
	if *allRedisPrograms { // shows that the programs expect what Redis does
		t.Run("redis-server", func(t *testing.T) { runRedisPrograms(t, []string{startReferenceRedis(t)}) })
	}
}

// startReferenceRedis starts an empty redis-server, and returns its address once it accepts connections.
func startReferenceRedis(t *testing.T) string {
	addr := freeport.Addrs(t, 1)[0]
	host, port, _ := net.SplitHostPort(addr)
	server := exec.CommandContext(t.Context(), "redis-server", "--bind", host, "--port", port, "--save", "", "--dir", t.TempDir())
	out, err := server.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })
	var line string
	for lines := bufio.NewScanner(out); !strings.Contains(line, "Ready to accept connections"); line = lines.Text() {
		if !lines.Scan() {
			t.Fatalf("redis-server has ended: %s", line)
		}
	}
	return addr
}

func runRedisPrograms(t *testing.T, addrs []string) {
	for i, p := range []struct {
		name, command, output string
		inCI                  bool
	}{
		{"redis-cli", "redis-cli -3 -h HOST -p PORT INCRBY cli 42", "42\n", true},
		{"redis-benchmark", "redis-benchmark -h HOST -p PORT -n 200 -c 4 -P 4 -r 100 -t ping,set,get,incr,mset --csv", `"MSET (10 keys)"`, true},
		{"redis-py", "/usr/bin/python3 redis_py.py ADDR", "", true},
		{"Spring Session, replayed", "/usr/bin/python3 spring_session.py ADDR", "", true},
		{"go-redis, redsync, redislock, redis_rate, throttled, scs", "go run . ADDR", "", false},
		{"Django", "/usr/bin/python3 django_cache.py ADDR", "", false},
		{"tooz", "/usr/bin/python3 tooz_locks.py ADDR", "", false},
		{"PHP", "php session.php ADDR", "", false},
		{"Laravel", "php laravel.php ADDR", "", false},
		{"Symfony", "php symfony.php ADDR", "", false},
		{"Rails, rack-attack, redis-rack", "ruby rack_apps.rb ADDR", "", false},
		{"node-redis", "env NODE_PATH=/usr/share/nodejs node node_redis.js ADDR", "", false},
	} {
		if !p.inCI && !*allRedisPrograms {
			continue
		}
		t.Run(p.name, func(t *testing.T) {
			addr := addrs[i%len(addrs)]
			host, port, _ := net.SplitHostPort(addr)
			args := strings.Fields(strings.NewReplacer("ADDR", addr, "HOST", host, "PORT", port).Replace(p.command))
			cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
			cmd.Dir = "../../../scripts/redisclients"
			if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), p.output) {
				t.Errorf("%s: %v\n%s", p.command, err, out)
			}
		})
	}
}
