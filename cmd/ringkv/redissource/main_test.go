package redissource

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func TestMain(m *testing.M) { os.Exit(fleet.Main(m)) }

// realRedis is a redis-server with a connection to it.
type realRedis struct {
	t         *testing.T
	addr, url string
	conn      *redis.Conn
}

// startRedis returns when a new server listens, or has ended.
func startRedis(t *testing.T, flags ...string) *realRedis {
	t.Helper()
	tier.Search(t)
	if _, err := exec.LookPath("redis-server"); err != nil && os.Getenv("CI") == "" {
		t.Skip("needs redis-server")
	}
	addr := freeport.Addrs(t, 1)[0]
	host, port, _ := net.SplitHostPort(addr)
	server := exec.CommandContext(t.Context(), "redis-server", append([]string{"--bind", host, "--port", port, "--save", "", "--dir", t.TempDir()}, flags...)...)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = server.Wait()
		close(ended)
	}()
	t.Cleanup(func() { <-ended })
	r := &realRedis{t, addr, "redis://" + addr, connect(t, addr, 0).Conn()}
	for {
		if conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr); err == nil {
			_ = conn.Close()
			return r
		}
		select {
		case <-ended:
			return r
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func connect(t *testing.T, addr string, db int) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: addr, DB: db, Protocol: 2, ReadTimeout: fleet.Patience})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func (r *realRedis) do(args ...any) {
	r.t.Helper()
	must(r.t, r.conn.Do(r.t.Context(), args...).Err())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expect runs ringkv, and checks its exit code and its output.
func expect(f *fleet.Fleet, command string, code int, texts ...string) string {
	f.T.Helper()
	cmd := f.Command(f.T.Context(), f.Nodes, strings.Fields(command)...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		f.T.Errorf("%s: %v, want exit code %d:\n%s", command, err, code, out)
	}
	for _, text := range texts {
		if !strings.Contains(string(out), text) {
			f.T.Errorf("%s: the output lacks %q:\n%s", command, text, out)
		}
	}
	return string(out)
}

func expectEmpty(f *fleet.Fleet) {
	f.T.Helper()
	expect(f, "export", 0, `{"end":true,"count":0}`)
}
