//go:build unix

package redis_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
)

// A client that keeps to one request a second must never be the second one in its window.
func TestWindowEndsOnTime(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		const hit = "EVAL 1 window | local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 1) end return n"
		r, refused := c.dial(0), 0
		for range 20 {
			if r.do(hit).String() != ":1" {
				refused++
			}
			time.Sleep(1050 * time.Millisecond)
		}
		if refused > 0 {
			c.t.Errorf("a limit of one a second has refused %d of 20 requests that were 1.05 s apart", refused)
		}
	})
}

// EXPIRE must not revive a key whose time is over: its counter would never begin again.
func TestOverdueKeyIsNotRenewed(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		r, last := c.dial(0), ""
		for range 20 {
			last = r.do("INCR hits").String()
			r.do("EXPIRE hits 1")
			time.Sleep(1050 * time.Millisecond)
		}
		if last != ":1" {
			c.t.Errorf("the counter is %s, want :1", last)
		}
	})
}

const countInWindow = "EVAL 1 window | local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 1) end return n"

// The requests are sent 1.05 s apart, through all nodes in turn.
func TestLimiterRefusesNoneOfHundred(t *testing.T) {
	tier.NoRace(t)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(time.Millisecond)
		clients, next := []*client{c.dial(0), c.dial(1), c.dial(2)}, time.Tick(1050*time.Millisecond)
		for i := range 100 {
			clients[i%3].run(countInWindow + " → :1")
			<-next
		}
	})
}

// pastTTL is how long after the answer to PX 600 a key is gone. As in Redis, it may live through the last millisecond.
const pastTTL = 601 * time.Millisecond

func TestNoCommandFindsAnOverdueKey(t *testing.T) {
	const (
		set    = "SET k0 5 PX 600 → +OK"
		setAll = "EVAL 4 k0 k1 k2 k3 | for _, k in ipairs(KEYS) do redis.call('SET', k, 5, 'PX', 600) end → nil"
	)
	cases := []struct{ before, after []string }{
		{[]string{set}, []string{"GET k0 → nil"}},
		{[]string{set}, []string{"INCR k0 → :1", "TTL k0 → :-1"}},
		{[]string{set}, []string{"SET k0 1 NX → +OK"}},
		{[]string{set}, []string{"EXPIRE k0 9 → :0"}},
		{[]string{set}, []string{"SET k0 1 KEEPTTL → +OK", "TTL k0 → :-1"}},
		{[]string{set}, []string{"HSET k0 f 1 → :1"}},
		{[]string{set}, []string{"WATCH k0 → +OK", "MULTI → +OK", "INCR k0 → +QUEUED", "EXEC → *[:1]"}},
		{[]string{"SET k0 5 → +OK", "PEXPIRE k0 600 → :1"}, []string{"PTTL k0 → :-2"}},
		{[]string{setAll}, []string{"MGET k0 k1 k2 k3 → *[nil nil nil nil]"}},
		{[]string{setAll}, []string{"DEL k0 k1 k2 k3 → :0"}},
		{[]string{setAll}, []string{"KEYS * → *[]"}},
	}
	nearAndFar(t, func(c *testCluster) {
		for node := range c.nodes { // the leader, and both followers
			r := c.dial(node)
			for _, test := range cases {
				r.run(test.before...)
				time.Sleep(pastTTL)
				r.run(test.after...)
			}
		}
	})
}

// A key is there for every command that is answered within its TTL. That of the Redis port counts from the request. That of HTTP counts
// from the answer, and keeps its slack even if it replaces one of the Redis port.
func TestNoKeyExpiresEarly(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		for node := range c.nodes {
			r := c.dial(node)
			lastsUntil := func(end time.Time) {
				time.Sleep(time.Until(end) - 10*time.Millisecond)
				for i := 0; time.Now().Before(end); i++ {
					got := r.do([]string{"INCRBY k 0", "GET k"}[i%2]).String()
					if left := time.Until(end); left >= 0 && !strings.Contains(got, "5") {
						c.t.Fatalf("%v before the end: %s", left, got)
					}
				}
			}
			end := time.Now().Add(300 * time.Millisecond)
			r.run("SET k 5 PX 300 → +OK")
			lastsUntil(end)
			r.run("SET k 5 PX 300 → +OK")
			c.http("PUT", "/v1/kv/k?ttl=300ms", "5")
			lastsUntil(time.Now().Add(395 * time.Millisecond))
		}
	})
}

// More keys are due in one partition than one expire entry takes.
func TestManyOverdueKeys(t *testing.T) {
	nearAndFar(t, func(c *testCluster) {
		var setting sync.WaitGroup
		for i := range 6 {
			r := c.dial(0)
			setting.Go(func() {
				r.run(fmt.Sprintf("EVAL 0 | for i = 1, 500 do redis.call('SET', '{p}%d:'..i, 5, 'PX', 600) end → nil", i))
			})
		}
		r := c.dial(1)
		setting.Wait()
		time.Sleep(pastTTL)
		r.run("SET {p}5:99 1 XX → nil", "GET {p}5:98 → nil", "KEYS * → *[]")
	})
}

// Clients on all nodes use one key, so their rounds reserve it. Its value names its window. No command that is sent after the end of a
// window may find it, whether it writes or only reads.
func TestHotKeyExpiresOnTime(t *testing.T) {
	const join = "EVAL 1 window %d %d | local w = redis.call('GET', KEYS[1]) " +
		"if not w then redis.call('SET', KEYS[1], ARGV[1], 'PX', 30) return tonumber(ARGV[1]) end " +
		"if ARGV[2] == '0' then redis.call('SET', KEYS[1], w, 'KEEPTTL') end return tonumber(w)"
	nearAndFar(t, func(c *testCluster) {
		var (
			running sync.WaitGroup
			mu      sync.Mutex
			ends    = make(map[string]time.Time) // by the first answer that names the window
		)
		for n := range 3 {
			r := c.dial(n)
			running.Go(func() {
				for i := range 30 {
					sent := time.Now()
					window := r.do(fmt.Sprintf(join, 1000*n+i, i%4/3)).String()
					if strings.HasPrefix(window, "-ABORTED") { // far apart, the turns of three nodes can take all its time
						continue
					}
					mu.Lock()
					end, known := ends[window]
					if !known {
						ends[window] = time.Now().Add(31 * time.Millisecond)
					}
					mu.Unlock()
					if window[0] != ':' || known && sent.After(end) {
						c.t.Errorf("window %s, %v after its end", window, sent.Sub(end))
					}
				}
			})
		}
		if running.Wait(); len(ends) < 5 {
			c.t.Errorf("only %d windows, so the test shows little", len(ends))
		}
	})
}

// Full disks take no expiry. Reads go on.
func TestOverdueKeyOnFullDisks(t *testing.T) {
	var free atomic.Int64
	free.Store(100 << 30)
	inCluster(t, settings{nodes: 3, free: &free}, func(c *testCluster) {
		r := c.dial(0)
		for _, step := range []struct {
			free int64
			want string
		}{{400 << 20, "nil"}, {0, `"5"`}} {
			r.run("SET k 5 EX 20 → +OK")
			free.Store(step.free)
			time.Sleep(20*time.Second + 10*time.Millisecond)
			r.run("GET k → " + step.want)
			free.Store(100 << 30)
			time.Sleep(20 * time.Second)
		}
	})
}
