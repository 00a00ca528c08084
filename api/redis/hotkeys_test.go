//go:build unix

package redis_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/memnet"
)

// deposit has four clients pay into one balance until end is called.
func (c *testCluster) deposit() (end func()) {
	var stop atomic.Bool
	var depositing sync.WaitGroup
	for i := range 4 {
		r := c.dial(i % 3)
		depositing.Go(func() {
			for !stop.Load() {
				r.do("INCRBY balance 1")
			}
		})
	}
	return func() {
		stop.Store(true)
		depositing.Wait()
	}
}

// The guarded payment of docs/redis.md, while four clients pay into the same balance.
func TestPaymentBesideDeposits(t *testing.T) {
	nearAndFar(t, func(c *testCluster) {
		defer c.deposit()()
		for i := range 3 {
			c.dial(i).run(fmt.Sprintf("EVAL 2 payment:%d balance | if redis.call('SET', KEYS[1], 1, 'NX') then "+
				`redis.call('DECRBY', KEYS[2], 30) end return redis.call('GET', KEYS[2]) → "…`, i))
		}
	})
}

// Scripts "block nobody". These allocate a few KiB, and wait for the network.
func TestScriptsBlockNobody(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		for _, n := range c.nodes[1:] {
			c.net.SetLink(c.nodes[0].ip, n.ip, memnet.Link{Delay: 2 * time.Millisecond})
		}
		var readers sync.WaitGroup
		defer readers.Wait()
		for range 2 {
			r := c.dial(0)
			readers.Go(func() { r.do("EVAL 0 | for i = 1, 200 do redis.call('GET', 'session:' .. i) end") })
		}
		time.Sleep(10 * time.Millisecond)
		r, began := c.dial(0), time.Now()
		if r.run("EVAL 0 | return 1 → :1"); time.Since(began) > 50*time.Millisecond {
			c.t.Errorf("a script without keys took %v", time.Since(began))
		}
	})
}

// crowd has clients of all nodes send some commands each. It fails the test unless all replies are integers.
func (c *testCluster) crowd(clients, each int, command func(n int) string) {
	c.t.Helper()
	if _, aborted := c.tryCrowd(clients, each, command); aborted > 0 {
		c.t.Errorf("%d of %d commands got ABORTED", aborted, clients*each)
	}
}

// tryCrowd is crowd for commands that may get ABORTED. It returns the integers among the replies, and how many were ABORTED.
func (c *testCluster) tryCrowd(clients, each int, command func(n int) string) (replies []string, aborted int) {
	var mu sync.Mutex
	var running sync.WaitGroup
	start := make(chan struct{})
	for i := range clients {
		r := c.dial(i % len(c.nodes))
		running.Go(func() {
			<-start
			for j := range each {
				got := r.do(command(i*each + j))
				mu.Lock()
				switch {
				case got.kind == ':':
					replies = append(replies, got.text)
				case strings.HasPrefix(got.text, "ABORTED"):
					aborted++
				default:
					c.t.Errorf("got %v", got)
				}
				mu.Unlock()
			}
		})
	}
	close(start)
	running.Wait()
	return replies, aborted
}

// TestFlashSale: 600 buyers at all nodes take from one stock until it is sold out.
func TestFlashSale(t *testing.T) {
	nearAndFar(t, func(c *testCluster) {
		const stock = 1500
		r := c.dial(0)
		r.run(fmt.Sprintf("SET stock %d → +OK", stock))
		replies, aborted := c.tryCrowd(600, 3, func(n int) string {
			return fmt.Sprintf("EVAL 2 stock order:%d | if tonumber(redis.call('GET', KEYS[1])) < 1 then return -1 end "+
				"redis.call('SET', KEYS[2], 1) return redis.call('DECR', KEYS[1])", n)
		})
		sold := make(map[string]bool)
		for _, left := range replies {
			if sold[left] {
				c.t.Errorf("two buyers have left %s", left)
			}
			if left != "-1" {
				sold[left] = true
			}
		}
		r.run(`GET stock → "0"`)
		if orders := len(r.do("KEYS order:*").elems); orders != stock || len(sold) != stock || aborted >= 18 {
			c.t.Errorf("%d orders, %d sales, %d refusals", orders, len(sold), aborted)
		}
	})
}

// TestTransfersAmongFewAccounts: jobs reserve keys of several partitions, beside blind transactions that lock them.
func TestTransfersAmongFewAccounts(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(time.Millisecond)
		var blind sync.WaitGroup
		r := c.dial(0)
		blind.Go(func() {
			for i := range 30 {
				r.pipeline("MULTI → +OK", fmt.Sprintf("DECR k%d → …", i%8), fmt.Sprintf("INCR k%d → …", (i+3)%8), "EXEC → *[…")
			}
		})
		c.crowd(30, 5, func(n int) string {
			return fmt.Sprintf("EVAL 2 k%d k%d | redis.call('DECR', KEYS[1]) return redis.call('INCR', KEYS[2])", n%8, n*n%7)
		})
		blind.Wait()
		r.run("EVAL 8 " + manyKeys(8) + " | local n = 0 for _, k in ipairs(KEYS) do n = n + redis.call('GET', k) end return n → :0")
	})
}

// TestReadKeyTakesNoTurn: scripts that all read one key are as fast as scripts that share none.
func TestReadKeyTakesNoTurn(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(time.Millisecond)
		took := func(limits int) time.Duration {
			began := time.Now()
			c.crowd(30, 4, func(n int) string {
				return fmt.Sprintf("EVAL 2 limit:%d user:%d | redis.call('GET', KEYS[1]) return redis.call('INCR', KEYS[2])", n%limits, n)
			})
			return time.Since(began)
		}
		if apart, shared := took(1000), took(1); shared > apart*3/2 {
			c.t.Errorf("%v with a shared key, %v without", shared, apart)
		}
	})
}

// TestScriptBesideBlindTransactions: the transactions that a reservation delays have locks, or wait at the node of the script.
func TestScriptBesideBlindTransactions(t *testing.T) {
	for name, other := range map[string]func(n int) string{
		"two hot keys": func(int) string { return "INCR b" },
		"one hot key":  func(n int) string { return fmt.Sprint("INCR order:", n) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, settings{nodes: 3}, func(c *testCluster) {
				c.delay(time.Millisecond)
				var stop atomic.Bool
				var blind sync.WaitGroup
				for i := range 12 {
					r := c.dial(i % 3)
					blind.Go(func() {
						for n := i; !stop.Load(); n += 12 {
							r.pipeline("MULTI → +OK", "DECR a → …", other(n)+" → …", "EXEC → *[…")
						}
					})
				}
				time.Sleep(200 * time.Millisecond)
				for i := range 3 {
					c.dial(i).run("EVAL 2 a b | redis.call('INCR', KEYS[1]) return redis.call('DECR', KEYS[2]) → :…")
				}
				stop.Store(true)
				blind.Wait()
			})
		})
	}
}

// TestReadKeyChangesOnce: all scripts that are running lose on it. They must not queue for it then.
func TestReadKeyChangesOnce(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(25 * time.Millisecond)
		var setting sync.WaitGroup
		defer setting.Wait()
		r := c.dial(0)
		setting.Go(func() {
			time.Sleep(400 * time.Millisecond)
			r.run("SET limit 5 → +OK")
		})
		c.crowd(90, 5, func(n int) string {
			return fmt.Sprintf("EVAL 2 limit user:%d | redis.call('GET', KEYS[1]) return redis.call('INCR', KEYS[2])", n)
		})
	})
}

// TestReaderBesideDeposits: a script finally wins on a key that it only reads.
func TestReaderBesideDeposits(t *testing.T) {
	nearAndFar(t, func(c *testCluster) {
		defer c.deposit()()
		for i := range 3 {
			c.dial(i).run(fmt.Sprintf("EVAL 2 balance copy:%d | return redis.call('SET', KEYS[2], redis.call('GET', KEYS[1]) or 0) → +OK", i))
		}
	})
}

// TestReservedKeyIsOverwritten: a job that reserves a key and then does not read it must not wait for its own reservation.
func TestReservedKeyIsOverwritten(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(time.Millisecond)
		c.crowd(10, 2, func(int) string { return "INCR {p}k" })
		r, began := c.dial(0), time.Now()
		r.pipeline("MULTI → +OK", "SET {p}k 1 → …", "EXPIRE {p}k 60 → …", "GET {p}other → …", "EXEC → *[…")
		if took := time.Since(began); took > 100*time.Millisecond {
			c.t.Errorf("the transaction took %v", took)
		}
	})
}

// TestTTLOfAReservedKey: a job may arrive after the read of the reservation. Its key must live as long as PTTL says.
func TestTTLOfAReservedKey(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.dial(0).run("SET k 0 PX 60000 → +OK")
		expires := time.Now().Add(time.Minute)
		c.delay(50 * time.Millisecond)
		var running sync.WaitGroup
		defer running.Wait()
		for i := range 150 {
			r := c.dial(i % 3)
			time.Sleep(20 * time.Millisecond)
			running.Go(func() {
				left := time.Until(expires)
				got := r.do("EVAL 1 k | redis.call('INCR', KEYS[1]) return redis.call('PTTL', KEYS[1])")
				if ttl, err := time.ParseDuration(got.text + "ms"); err != nil || ttl > left+time.Millisecond {
					c.t.Errorf("got %v, with %v left", got, left)
				}
			})
		}
	})
}
