//go:build unix

package redis_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const tenAccounts = "a0 a1 a2 a3 a4 a5 a6 a7 a8 a9"

// transfersBeside has twelve clients move money among ten accounts by a script, and returns how many transfers commit in a second.
// Meanwhile it calls read, ten times a second at most. That returns its answer and whether this is right.
func (c *testCluster) transfersBeside(d time.Duration, name string, read func() (any, bool)) float64 {
	const transfer = "EVAL 2 a%d a%d | redis.call('DECR', KEYS[1]) return redis.call('INCR', KEYS[2])"
	var transfers atomic.Int64
	var clients sync.WaitGroup
	rng, end := seed.Rand(c.t), time.Now().Add(d)
	for i := range 12 {
		r := c.dial(i % 3)
		clients.Go(func() {
			for time.Now().Before(end) {
				if r.do(fmt.Sprintf(transfer, rng.IntN(10), rng.IntN(10))).kind == ':' {
					transfers.Add(1)
				}
			}
		})
	}
	var slowest time.Duration
	for time.Sleep(200 * time.Millisecond); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		began := time.Now()
		if got, ok := read(); !ok || time.Since(began) > time.Second {
			c.t.Errorf("%s: %v after %v", name, got, time.Since(began))
		}
		slowest = max(slowest, time.Since(began))
	}
	clients.Wait()
	c.t.Logf("%d transfers in %v beside %s, which took at most %v", transfers.Load(), d, name, slowest)
	return float64(transfers.Load()) / d.Seconds()
}

// reading returns a read for transfersBeside. The reply to its last command must begin with want.
func (c *testCluster) reading(want string, commands ...string) func() (any, bool) {
	r := c.dial(0)
	return func() (any, bool) {
		r.send(commands...)
		var got reply
		for range commands {
			got = r.read()
		}
		return got, got.kind != '-' && strings.HasPrefix(got.String(), want)
	}
}

// Nothing fails, and the nodes are 2 ms apart.
func TestReadOfHotKeysBesideScripts(t *testing.T) {
	tier.Long(t)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(time.Millisecond)
		one := c.transfersBeside(6*time.Second, "GET", c.reading("", "GET a1"))
		if all := c.transfersBeside(6*time.Second, "MGET", c.reading("*[", "MGET "+tenAccounts)); all < one/2 {
			c.t.Errorf("%.0f transfers a second beside GET, %.0f beside MGET", one, all)
		}
	})
}

func TestEveryReadOfHotKeysPassesReservations(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	const sum = " | local n = 0 for _, k in ipairs(KEYS) do n = n + redis.call('GET', k) end return n"
	var gets, ops []string
	for key := range strings.FieldsSeq(tenAccounts) {
		gets, ops = append(gets, "GET "+key), append(ops, fmt.Sprintf(`{"op":"get","key":%q}`, key))
	}
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(time.Millisecond)
		c.dial(0).run("MSET " + strings.ReplaceAll(tenAccounts, " ", " 0 ") + " 0 → +OK")
		one := c.transfersBeside(2*time.Second, "GET", c.reading("", "GET a1"))
		for _, tc := range []struct {
			name string
			read func() (any, bool)
		}{
			{"a script", c.reading(":0", "EVAL 10 "+tenAccounts+sum)},
			{"MULTI", c.reading("*[", append(append([]string{"MULTI"}, gets...), "EXEC")...)},
			{"EXISTS of many keys", c.reading(":10", "EXISTS "+tenAccounts+" "+manyKeys(600))},
			{"HTTP", func() (any, bool) {
				w := c.send(0, operator, "POST", api.PathTxn, `{"then":[`+strings.Join(ops, ",")+`]}`)
				return w.Body, w.Code == http.StatusOK
			}},
		} {
			if all := c.transfersBeside(2*time.Second, tc.name, tc.read); all < one/2 {
				c.t.Errorf("%.0f transfers a second beside GET, %.0f beside %s", one, all, tc.name)
			}
		}
	})
}
