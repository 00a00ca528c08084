//go:build unix

package wholetest

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// waitingWrite is a write that waits at a running node. Its client closes the connection meanwhile, unless it stays.
type waitingWrite struct {
	rawWrite
	conn  *rawClient
	key   string
	stays bool
}

// dialWaitingWrites connects two clients for each write. The one that stays shows that the wait does not fail the write by itself.
func (w *world) dialWaitingWrites(writes []rawWrite) (all []waitingWrite) {
	for i, write := range writes {
		for _, stays := range []bool{false, true} {
			c, err := w.dialRaw(w.nodes[0], write.port)
			w.must(err)
			all = append(all, waitingWrite{write, c, fmt.Sprintf("waits/%d/%t", i, stays), stays})
		}
	}
	return all
}

// playWaitingWrites sends the writes, and checks that only those of the clients that stay are applied.
func (w *world) playWaitingWrites(all []waitingWrite) {
	var running sync.WaitGroup
	for _, c := range all {
		running.Go(func() {
			defer c.conn.Close()
			c.conn.send(c.text(c.key, c.conn.header))
			time.Sleep(100 * time.Millisecond)
			if c.stays {
				_, _ = c.conn.read(c.replies)
			}
		})
	}
	running.Wait()
	w.pass(2 * time.Second)
	for _, c := range all {
		if value, ok := w.valueOf(c.key); !ok || (value != "") != c.stays {
			w.fail("%s: its client stays: %v; the value is %.10q", c.name, c.stays, value)
		}
	}
}

func TestWritesThatWaitForTheirTokenEndWithTheirClient(t *testing.T) {
	s := distantShape(1, 2, time.Millisecond)
	s.replicas, s.tls = 1, true
	playScript(t, s, func(w *world) {
		all := w.dialWaitingWrites(rawWrites())
		var limited []*client.Client
		for _, c := range all {
			request := api.TokenRequest{Name: c.key, ReadAll: true, WriteAll: true, MaxWork: 100}
			token, err := w.nodes[0].admin.CreateToken(w.within(patience), request)
			w.must(err)
			if c.conn.header = "Authorization: Bearer " + token.Token + "\r\n"; c.port == redisPort {
				c.conn.send(rawRedis("AUTH", token.Token))
				_, err = c.conn.read(1)
				w.must(err)
			}
			limited = append(limited, w.newClient(w.desk, client.Config{Nodes: []string{w.nodes[0].http()}, Token: token.Token}))
		}
		w.pass(2 * time.Second)
		var running sync.WaitGroup
		for i, c := range limited {
			running.Go(func() { // uses up the allowance for about 0.6 s
				_, err := c.Put(w.within(patience), fmt.Sprint("large/", i), make([]byte, 140<<10))
				w.must(err)
			})
		}
		running.Wait()
		w.playWaitingWrites(all)
	})
}

// The values fit into the window of TCP. Package conns has the test for larger ones, whose end must arrive together with the close.
func TestWritesThatWaitForMemoryEndWithTheirClient(t *testing.T) {
	value := strings.Repeat("1", 100<<10)
	writes := []rawWrite{
		{"put", httpPort, 1, func(key, h string) string { return rawHTTP("PUT", "/v1/kv/"+key, h, value) }},
		{"transaction", httpPort, 1, func(key, h string) string {
			return rawHTTP("POST", "/v1/txn", h, fmt.Sprintf(`{"then":[{"op":"put","key":%q,"value":%q}]}`, key, value))
		}},
		{"SET", redisPort, 1, func(key, _ string) string { return rawRedis("SET", key, value) }},
	}
	inBothWays(t, time.Millisecond, func(w *world) {
		all, pool := w.dialWaitingWrites(writes), w.nodes[0].process.node.Load().Memory().Clients
		pool.Add(pool.Size())
		time.AfterFunc(500*time.Millisecond, func() { pool.Add(-pool.Size()) })
		w.playWaitingWrites(all)
	})
}
