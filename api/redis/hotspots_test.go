//go:build unix

package redis_test

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// withTokens returns the settings of three nodes with access control.
func withTokens() settings {
	return settings{nodes: 3, cfg: server.Config{Authenticate: func(credential string) bool { return credential == operator }}}
}

// send sends an HTTP request to a node. header has names and values in turn.
func (c *testCluster) send(node int, token, method, path, body string, header ...string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequestWithContext(c.t.Context(), method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+token)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	c.nodes[node].server.ServeHTTP(w, r)
	return w
}

func (c *testCluster) hot(token string) (hot api.Hot) {
	c.t.Helper()
	w := c.send(0, token, "GET", api.PathHot, "")
	if err := json.Unmarshal(w.Body.Bytes(), &hot); err != nil || w.Code != 200 {
		c.t.Fatalf("hot spots: %d %s: %v", w.Code, w.Body, err)
	}
	return hot
}

// program is a client with a token of its own, and a connection to each Redis port. It uses the nodes in turn.
type program struct {
	c     *testCluster
	token string
	conns []*client
	sent  int
}

func (c *testCluster) newProgram(name string) *program {
	p := &program{c: c, token: c.newToken(fmt.Sprintf(`{"name":%q,"read_all":true,"write_all":true}`, name)).Token}
	for i := range c.nodes {
		p.conns = append(p.conns, c.dial(i))
		p.conns[i].run("AUTH " + p.token + " → +OK")
	}
	return p
}

func (p *program) http(method, path, body string) {
	p.sent++
	if w := p.c.send(p.sent%len(p.conns), p.token, method, path, body); w.Code >= 400 {
		p.c.t.Errorf("%s %s: %d %s", method, path, w.Code, w.Body)
	}
}

func (p *program) redis(commands ...string) {
	p.sent++
	conn := p.conns[p.sent%len(p.conns)]
	conn.send(commands...)
	for _, command := range commands {
		if r := conn.read(); r.kind == '-' || r.kind == '!' {
			p.c.t.Errorf("%.50s: %v", command, r)
		}
	}
}

// every calls do with pauses until stop is called.
func every(pause time.Duration, do func()) (stop func()) {
	stopped := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			do()
			select {
			case <-stopped:
				return
			case <-time.After(pause):
			}
		}
	})
	return func() { close(stopped); running.Wait() }
}

// Four programs send 4 small requests a second. The fifth is named first within 10 s, also if it sends fewer than they do.
func TestNoisyProgramIsNamedFirst(t *testing.T) {
	tier.Long(t)
	get, put := `{"op":"get","key":"crawler:1"}`, `{"op":"put","key":"crawler:1","value":"x"}`
	ops := func(op string, n int) string { return strings.Repeat(op+",", n-1) + op }
	const often, seldom = 80 * time.Millisecond, time.Second
	noises := []struct {
		name  string
		pause time.Duration
		send  func(p *program)
	}{
		{"SET of random keys", often, func(p *program) { p.redis(fmt.Sprint("SET random:", p.sent, " x")) }},
		{"PUT of random keys", often, func(p *program) { p.http("PUT", fmt.Sprint("/v1/kv/random/", p.sent), "x") }},
		{"SCAN that matches nothing", seldom, func(p *program) { p.redis("SCAN 0 MATCH crawler:*x COUNT 1000") }},
		{"listings", seldom, func(p *program) { p.http("GET", "/v1/kv?prefix=crawler:&limit=1000", "") }},
		{"batches", seldom, func(p *program) { p.http("POST", api.PathBatch, `{"ops":[`+ops(get, 200)+`]}`) }},
		{"batches of writes", seldom, func(p *program) { p.http("POST", api.PathBatch, `{"ops":[`+ops(put, 50)+`]}`) }},
		{"transactions", seldom, func(p *program) { p.http("POST", api.PathTxn, `{"then":[`+ops(get, 200)+`]}`) }},
		{"pipelines", seldom, func(p *program) { p.redis(slices.Repeat([]string{"GET crawler:1"}, 60)...) }},
		{"large values", seldom, func(p *program) { p.redis("GET large") }},
		{"scripts that compute", seldom, func(p *program) { p.redis("EVAL 0 | for i = 1, 150000 do end") }},
	}
	inCluster(t, withTokens(), func(c *testCluster) {
		loader := c.newProgram("loader")
		var sets []string
		for i := range 1000 {
			sets = append(sets, fmt.Sprint("SET crawler:", i, " x"))
		}
		loader.redis(sets...)
		loader.redis("SET large " + strings.Repeat("x", 512<<10))
		for i, quiet := range []func(p *program){
			func(p *program) { p.redis("GET crawler:1") },
			func(p *program) { p.redis("INCR visits") },
			func(p *program) { p.http("GET", "/v1/kv/crawler:2", "") },
			func(p *program) { p.http("PUT", "/v1/kv/order", "x") },
		} {
			p := c.newProgram(fmt.Sprint("quiet-", i))
			defer every(250*time.Millisecond, func() { quiet(p) })()
		}
		time.Sleep(10 * time.Second) // the quiet ones fill the window
		for _, noise := range noises {
			name := strings.ReplaceAll(noise.name, " ", "-")
			p := c.newProgram(name)
			busiest := func() []api.ClientLoad { // without the noises before, to save the wait until they are forgotten
				return slices.DeleteFunc(c.hot(operator).Clients, func(l api.ClientLoad) bool { return l.Name != name && !strings.HasPrefix(l.Name, "quiet") })
			}
			began, stop := time.Now(), every(noise.pause, func() { noise.send(p) })
			clients := busiest()
			for ; clients[0].Name != name && time.Since(began) < 9*time.Second; clients = busiest() {
				time.Sleep(time.Second)
			}
			t.Logf("%s: after %v", noise.name, time.Since(began).Round(time.Second))
			if stop(); clients[0].Name != name {
				t.Errorf("%s: the busiest clients are %+v", noise.name, clients)
			}
		}
	})
}

// Without tokens a client is its address. Its figures are sums over its connections, both ports and all nodes that answer.
func TestClientsAreSummedByAddress(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		time.Sleep(10 * time.Second) // the window is full
		for node := range c.nodes {
			for range 10 {
				c.dial(node).run("SET k 123456789 → +OK")
				r := httptest.NewRequest("GET", "/v1/kv/k", nil)
				r.RemoteAddr = "10.0.1.1:4711"
				c.nodes[node].server.ServeHTTP(httptest.NewRecorder(), r)
			}
		}
		about := func(perSecond, total float64) bool { return math.Abs(perSecond*9.5/total-1) < 0.06 } // the window has 9 to 10 s
		got := c.hot("").Clients
		if len(got) != 1 || got[0].Name != "10.0.1.1" || got[0].Share != 1 ||
			!about(got[0].RequestsPerSecond, 60) || !about(got[0].KeysPerSecond, 60) || !about(got[0].BytesPerSecond, 600) {
			t.Errorf("after 60 requests with 10 bytes each: %+v", got)
		}
		c.isolate()
		if hot := c.hot(""); len(hot.SilentNodes) != 2 || !about(hot.Clients[0].RequestsPerSecond, 20) {
			t.Errorf("at a node that is cut off: %+v, without %v", hot.Clients, hot.SilentNodes)
		}
	})
}

// A program that connects for each request is one client. Only a login that fails counts for its address.
func TestLoginCountsForItsToken(t *testing.T) {
	inCluster(t, withTokens(), func(c *testCluster) {
		token := c.newToken(`{"name":"shop","read_all":true}`).Token
		byAddress := func() bool {
			return slices.ContainsFunc(c.hot(operator).Clients, func(l api.ClientLoad) bool { return l.Name == "10.0.1.1" })
		}
		c.dial(0).run("AUTH " + token + " → +OK")
		if clients := c.hot(operator).Clients; byAddress() || !slices.ContainsFunc(clients, func(l api.ClientLoad) bool { return l.Name == "shop" }) {
			t.Errorf("after a login: %+v", clients)
		}
		c.dial(0).run("AUTH wrong → -WRONGPASS…")
		if !byAddress() {
			t.Errorf("after a failed login: %+v", c.hot(operator).Clients)
		}
	})
}

// Requests for one key queue at their node, where no leader sees a conflict.
func TestContendedKeysOfBothPortsNeedTheRightToRead(t *testing.T) {
	inCluster(t, withTokens(), func(c *testCluster) {
		var crowd sync.WaitGroup
		for i := range 8 {
			conn := c.dial(1)
			conn.run("AUTH " + operator + " → +OK")
			crowd.Go(func() { conn.run("APPEND redis/log x → :…") })
			crowd.Go(func() {
				var puts string
				for n := range 8 { // so that it spans partitions
					puts += fmt.Sprintf(`,{"op":"put","key":"order/%d/%d","value":""}`, i, n)
				}
				c.http("POST", api.PathTxn, `{"protocol":"2pc","then":[{"op":"add","key":"http/stock","by":1}`+puts+`]}`)
			})
		}
		crowd.Wait()
		for read, want := range map[string]string{
			`"read_all":true`: "[http/stock redis/log]", `"read":["redis/"]`: "[redis/log]", `"read":["http/"]`: "[http/stock]", `"read":[]`: "[]",
		} {
			hot := c.hot(c.newToken(`{"name":"viewer","monitor":true,"write_all":true,` + read + `}`).Token)
			var keys []string
			for _, k := range hot.Keys {
				if keys = append(keys, k.Key); k.ConflictsPerMinute < 4 {
					t.Errorf("%+v, want most of 8 requests to have waited", k)
				}
			}
			if slices.Sort(keys); fmt.Sprint(keys) != want {
				t.Errorf("a token that reads %s sees %v, want %s", read, keys, want)
			}
		}
	})
}
