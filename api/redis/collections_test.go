//go:build unix

package redis_test

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/seed"
)

func memStats() (m runtime.MemStats) {
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m
}

// The script is within all bounds: it allocates 1 MB, and writes 500 hashes of 8 bytes.
func TestScriptStaysWithinThePool(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		r, pool, before := c.dial(0), c.nodes[0].Memory().Clients, int64(memStats().HeapAlloc)
		done := make(chan reply, 1)
		go func() {
			done <- r.do("EVAL 0 | local s = string.rep('x', 1000000) for i = 1, 500 do " +
				"redis.call('HSET', 'h' .. i, 'blob', s, 'n', 1) redis.call('HDEL', 'h' .. i, 'blob') end return 1")
		}()
		var live, counted int64
		for ; len(done) == 0; time.Sleep(20 * time.Millisecond) {
			live, counted = max(live, int64(memStats().HeapAlloc)-before), max(counted, pool.Used())
		}
		if got := <-done; live > pool.Size() {
			c.t.Errorf("reply %v: %d MiB were alive; the pool has %d MiB and has counted %d", got, live>>20, pool.Size()>>20, counted>>20)
		}
	})
}

// A transaction may have 100,000 commands and 2.4 s. Virtual time does not show work, so this counts allocated bytes.
func TestFillingOneSetIsLinear(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r, commands := c.dial(0), []string{"MULTI"}
		for i := range 5000 {
			commands = append(commands, fmt.Sprintf("SADD s user:%06d", i))
		}
		r.send(commands...)
		for range commands {
			r.read()
		}
		before := memStats().TotalAlloc
		r.run("EXEC → *[:1…")
		if n := memStats().TotalAlloc - before; n > 30<<20 {
			c.t.Errorf("EXEC has allocated %d MiB for a set of 75 KB", n>>20)
		}
	})
}

// TestManyChangesOfOneHash compares transactions with a map. They are long enough for the edits to be merged on the way.
func TestManyChangesOfOneHash(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r, random, model := c.dial(0), seed.Rand(c.t), map[string]string{}
		for range 3 {
			lines, replies := []string{"MULTI → +OK"}, []string{}
			queue := func(command, reply string) {
				lines = append(lines, command+" → +QUEUED")
				replies = append(replies, reply)
			}
			for range 500 {
				name, before := fmt.Sprint(random.IntN(150)), len(model)
				if value, ok := model[name]; ok {
					queue("HGET h "+name, `"`+value+`"`)
				}
				if random.IntN(3) == 0 {
					delete(model, name)
					queue("HDEL h "+name, fmt.Sprint(":", before-len(model)))
				} else {
					model[name] = strings.Repeat("v", random.IntN(120))
					queue("HSET h "+name+" "+model[name], fmt.Sprint(":", len(model)-before))
				}
			}
			r.pipeline(append(lines, fmt.Sprint("EXEC → *", replies))...)
			var want strings.Builder
			for _, name := range slices.Sorted(maps.Keys(model)) {
				fmt.Fprintf(&want, "%d:%s,%d:%s,", len(name), name, len(model[name]), model[name])
			}
			if got := c.http("GET", "/v1/kv/h", "").Body.String(); got != want.String() {
				c.t.Errorf("stored %s\nwant %s", got, &want)
			}
		}
	})
}
