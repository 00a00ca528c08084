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

func TestManyKeys(t *testing.T) {
	tier.NoRace(t)
	n := tier.Pick(2000, 100_000)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(50 * time.Millisecond)
		r, keys := c.dial(0), manyKeys(n-1)+" k0"
		r.run("SELECT 2 → +OK", "MSET "+manyKeys(1000)+" → +OK", "SADD k1 m → :1", "EXISTS "+keys+" → :502")
		got := r.do("MGET " + keys)
		if len(got.elems) != n || fmt.Sprint(got.elems[:4], got.elems[n-1]) != `["k1" nil "k3" nil] "k1"` {
			c.t.Errorf("MGET: %.200s", got)
		}
		r.run("DEL "+manyKeys(100_001)+" → -ERR 'del' takes at most 100000 keys", "MSET "+manyKeys(1026)+" → -ERR…")
		r.pipeline("SET k3 x → +OK", "UNLINK "+keys+" → :502", "DBSIZE → :0")
	})
}

func TestManyKeysWithLargeValues(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		r, keys := c.dial(0), manyKeys(600)
		for i := range 10 {
			r.run(fmt.Sprintf("SET {a}%d %s → +OK", i, strings.Repeat("x", 1<<20)))
			keys += fmt.Sprint(" {a}", i)
		}
		r.run("EXISTS "+keys+" → :10", "MGET "+keys+" → -ERR…", "MGET"+strings.Repeat(" {a}0", 600)+" → -ERR a reply may be…", "DEL "+keys+" → :10")
	})
}

// One key moves from name to name. So at any moment exactly one exists.
func TestManyKeysAreReadAtOneMoment(t *testing.T) {
	t.Run("without locks", func(t *testing.T) { readMovingKey(t, 1100) })
	t.Run("absent keys fit a transaction", func(t *testing.T) { readMovingKey(t, 600) })
}

func readMovingKey(t *testing.T, names int) {
	t.Helper()
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(5 * time.Millisecond)
		w, r, end := c.dial(1), c.dial(0), time.Now().Add(5*time.Second)
		w.run("SET k0 x → +OK")
		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() {
			for i := 0; time.Now().Before(end); i++ {
				w.run(fmt.Sprintf("RENAME k%d k%d → +OK", i, i+1))
				time.Sleep(time.Duration(i%7) * 9 * time.Millisecond)
			}
		})
		answered := 0
		for time.Now().Before(end) {
			if got := r.do("EXISTS " + manyKeys(names)).String(); got == ":1" {
				answered++
			} else if !strings.HasPrefix(got, "-ABORTED") {
				c.t.Errorf("got %s, want :1", got)
			}
		}
		if answered == 0 {
			c.t.Error("every read was aborted")
		}
	})
}

// A removal changes the marks of all absent keys in its partition.
func TestManyKeysAreReadBesideWriters(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(5 * time.Millisecond)
		r := c.dial(0)
		r.run("MSET "+manyKeys(1000)+" → +OK", "SET counter 0 → +OK")
		var writers sync.WaitGroup
		var done atomic.Bool
		defer writers.Wait()
		defer done.Store(true)
		for i := range 8 {
			w := c.dial(1)
			writers.Go(func() {
				for !done.Load() {
					w.run(fmt.Sprintf("SET lock%d 1 → +OK", i), fmt.Sprintf("DEL lock%d → :1", i), "INCR counter → :…")
				}
			})
		}
		keys := manyKeys(1500) + " counter"
		r.run("EXISTS "+keys+" → :501", "MGET "+keys+` → *["k1" nil "k3" nil …`)
	})
}

// The keys of these reads nearly fill the pool, and their replies need more.
func TestManyKeysWaitForMemory(t *testing.T) {
	tier.NoRace(t)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(50 * time.Millisecond)
		var readers sync.WaitGroup
		for range 8 {
			r := c.dial(0)
			readers.Go(func() { r.run("MGET " + manyKeys(30_000) + " → *[nil nil …") })
		}
		readers.Wait()
	})
}

// Nobody touches the keys that are read. Other clients take and release locks, about 20 times a second.
func TestManyAbsentKeysAreReadBesideRemovals(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(50 * time.Millisecond)
		var writers sync.WaitGroup
		var done atomic.Bool
		defer writers.Wait()
		defer done.Store(true)
		for i := range 8 {
			w := c.dial(1)
			writers.Go(func() {
				for time.Sleep(time.Duration(i) * 43 * time.Millisecond); !done.Load(); {
					w.run(fmt.Sprintf("SET lock%d 1 → +OK", i), fmt.Sprintf("DEL lock%d → :1", i))
				}
			})
		}
		time.Sleep(time.Second)
		r := c.dial(0)
		for _, n := range []int{1000, 1100, 3000} {
			for _, name := range []string{"MGET", "EXISTS"} {
				if got := r.do(name + " " + manyKeys(n)).String(); strings.HasPrefix(got, "-") {
					c.t.Errorf("%s of %d absent keys: %s", name, n, got)
				}
			}
		}
	})
}
