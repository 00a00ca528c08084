//go:build unix

package redis_test

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// A pipeline that exceeds the window of TCP arrives in bursts, one for each round trip. If its connection breaks, the client sends all
// of it again.
func TestStopDuringOnePipeline(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		far := memnet.Link{Delay: 10 * time.Millisecond}
		c.net.SetLink(netip.MustParseAddr("10.0.1.1"), c.nodes[0].ip, far)
		r, pair := c.dial(0), encode("INCR", "n")+encode("SET", "session", strings.Repeat("x", 969)) // 1 KiB, so bursts end between commands
		written := make(chan error, 1)
		go func() { _, err := io.WriteString(r, strings.Repeat(pair, 5000)); written <- err }()
		time.Sleep(30 * time.Millisecond)
		go c.nodes[0].stop()
		err, replies := <-written, 0
		for r.read().kind != '!' {
			replies++
		}
		if time.Sleep(15 * time.Second); replies < 10000 {
			c.t.Errorf("write: %v; %d of 10000 replies; n is %v", err, replies, c.dial(1).do("GET n"))
		}
	})
}

// expectEnd waits for the end of the connection, which must come between two times from now.
func (c *client) expectEnd(least, most time.Duration) {
	c.t.Helper()
	began := time.Now()
	_ = c.SetReadDeadline(began.Add(most))
	if b, err := c.in.ReadByte(); !errors.Is(err, io.EOF) || time.Since(began) < least {
		c.t.Errorf("got %q and %v after %v, want the end after %v to %v", b, err, time.Since(began), least, most)
	}
}

// tally is what a client has seen until its connection ended.
type tally struct {
	counted, errors int
	firstError, end time.Time
}

// add reports false at the end of the connection.
func (t *tally) add(r reply) bool {
	switch r.kind {
	case ':':
		t.counted++
	case '-':
		t.errors++
		t.firstError = cmp.Or(t.firstError, time.Now())
	case '!':
		t.end = time.Now()
	}
	return t.end.IsZero()
}

// repeat sends a pipeline and reads its replies, until the connection ends or for half a minute. It must end between two pipelines.
func (c *client) repeat(commands ...string) (t tally) {
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	for {
		for _, command := range commands {
			_, _ = io.WriteString(c, encode(words(command)...))
			time.Sleep(time.Millisecond)
		}
		for i := range commands {
			if t.add(c.read()) {
				continue
			}
			if i > 0 {
				c.t.Errorf("%.40q: closed after %d replies", commands, i)
			}
			return t
		}
	}
}

// stream is repeat for a connection that many callers share: it sends at intervals, and waits for no reply.
func (c *client) stream(interval time.Duration, commands string) (t tally) {
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		for err := error(nil); err == nil; time.Sleep(interval) {
			_, err = io.WriteString(c, commands)
		}
	})
	for t.add(c.read()) {
	}
	return t
}

// TestBusyConnectionsEnd: no command fails, and exactly those with a reply are executed.
func TestBusyConnectionsEnd(t *testing.T) {
	large := strings.Repeat("x", 20<<10)
	for _, reason := range []string{"stop", "token", "certificate"} {
		t.Run(reason, func(t *testing.T) {
			var outdated atomic.Bool
			s, clientTLS := secured(t)
			s.cfg.ShouldEnd = func(string) bool { return outdated.Load() }
			inCluster(t, s, func(c *testCluster) {
				token := c.newToken(`{"name":"app","read_all":true,"write_all":true}`)
				c.http("PUT", "/v1/kv/large", large)
				latest := time.Now().Add(3 * time.Second)
				var clients sync.WaitGroup
				for key, use := range map[string]func(*client) tally{
					"single":  func(r *client) tally { return r.repeat("INCR single") },
					"multi":   func(r *client) tally { return r.repeat("INCR multi", "MULTI", "GET a", "EXEC", "INCR multi") },
					"request": func(r *client) tally { return r.repeat("INCR request", "ECHO "+large[:5000], "INCR request") },
					"reply":   func(r *client) tally { return r.repeat("INCR reply", "GET large") },
					"shared":  func(r *client) tally { return r.stream(3*time.Millisecond, encode("INCR", "shared")) },
				} {
					r := c.dialTLS(clientTLS)
					r.run("AUTH " + token.Token + " → +OK")
					clients.Go(func() {
						got := use(r)
						item, err := c.nodes[0].Get(c.t.Context(), []byte(key), false)
						if err != nil || string(item.Value) != fmt.Sprint(got.counted) || got.errors > 0 || got.end.After(latest) {
							c.t.Errorf("%s is %s (%v) after %d replies and %d errors, %v late", key, item.Value, err, got.counted, got.errors, got.end.Sub(latest))
						}
					})
				}
				switch time.Sleep(50 * time.Millisecond); reason {
				case "stop":
					c.nodes[0].stop()
				case "token":
					c.http("DELETE", "/v1/auth/tokens/"+token.ID, "")
				default:
					outdated.Store(true)
				}
				clients.Wait()
			})
		})
	}
}

// TestStopWaitsForExec: but not beyond its time.
func TestStopWaitsForExec(t *testing.T) {
	inCluster(t, settings{nodes: 1}, func(c *testCluster) {
		inMulti, watching, abandoned, idle := c.dial(0), c.dial(0), c.dial(0), c.dial(0)
		inMulti.run("MULTI → +OK")
		watching.run("SET b 1 → +OK", "WATCH b → +OK")
		abandoned.run("MULTI → +OK")
		go c.nodes[0].stop()
		idle.expectEnd(0, 10*time.Millisecond)
		time.Sleep(5 * time.Second)
		inMulti.run("INCR a → +QUEUED", "EXEC → *[:1]")
		inMulti.expectEnd(0, 10*time.Millisecond)
		watching.run("MULTI → +OK", "INCR b → +QUEUED", "EXEC → *[:2]")
		watching.expectEnd(0, 10*time.Millisecond)
		abandoned.expectEnd(time.Second, 2*time.Second)
	})
}

// TestStopRefusesAnEndlessPipeline: the node has 10 s to stop.
func TestStopRefusesAnEndlessPipeline(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		stop := time.Now().Add(time.Second)
		time.AfterFunc(time.Second, c.nodes[0].stop)
		got := c.dial(0).stream(300*time.Millisecond, encode("INCR", "n")+encode("ECHO", strings.Repeat("x", 5000)))
		if got.firstError.Sub(stop) < 6*time.Second || got.end.Sub(stop) >= 10*time.Second {
			c.t.Errorf("refused after %v, and closed after %v", got.firstError.Sub(stop), got.end.Sub(stop))
		}
		c.dial(1).run(fmt.Sprintf(`GET n → "%d"`, got.counted))
	})
}

func TestEndedTokenClosesConnections(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		token := c.newToken(`{"name":"app","read_all":true,"write_all":true}`)
		login := func() *client {
			r := c.dialTLS(clientTLS)
			r.run("AUTH " + token.Token + " → +OK")
			return r
		}
		idle, watching, renewed, stalled := login(), login(), login(), login()
		watching.run("WATCH a → +OK")
		renewed.run("AUTH " + operator + " → +OK")
		stalled.write("*2\r\n$3\r\nGET")
		c.http("DELETE", "/v1/auth/tokens/"+token.ID, "")
		idle.expectEnd(0, 2*time.Second)
		time.Sleep(2 * time.Second)
		watching.pipeline("GET a → -NOAUTH…", "SET a 1 → -NOAUTH…")
		watching.expectEnd(0, 10*time.Millisecond)
		stalled.expectEnd(5*time.Second, 12*time.Second)
		renewed.run("GET a → nil")
	})
}

func TestUnreadyNodeClosesConnections(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		idle, busy, shared, elsewhere := c.dial(0), c.dial(0), c.dial(0), c.dial(1)
		c.isolate()
		cut := time.Now()
		var clients sync.WaitGroup
		var ofBusy, ofShared tally
		clients.Go(func() { ofBusy = busy.repeat("INCR a", "INCR b") })
		clients.Go(func() { ofShared = shared.stream(2*time.Millisecond, encode("INCR", "c")) })
		c.eventually("the node is unready", func() bool { return c.nodes[0].Ready(c.t.Context()) != nil })
		idle.expectEnd(4900*time.Millisecond, 6100*time.Millisecond)
		if clients.Wait(); time.Since(cut) > 15*time.Second {
			c.t.Errorf("the busy connection has ended after %v, the shared one after %v", ofBusy.end.Sub(cut), ofShared.end.Sub(cut))
		}

		// Later connections stay as long as they are served.
		served, failed := c.dial(0), c.dial(0)
		failed.pipeline("GET a → -ABORTED…", "SET a 1 → -ABORTED…")
		failed.expectEnd(0, 10*time.Millisecond)
		time.Sleep(7 * time.Second)
		served.run("PING → +PONG")

		c.net.Heal()
		c.eventually("the node serves again", func() bool { return c.dial(0).do("MGET a b c d e f g").kind == '*' })
		time.Sleep(2 * time.Second)
		served.run("INCR n → :1")
		elsewhere.run("INCR n → :2")
		c.isolate()
		served.expectEnd(5*time.Second, 15*time.Second)
	})
}

// TestPartlyUsefulNodesKeepConnections: no other node would serve their clients better.
func TestPartlyUsefulNodesKeepConnections(t *testing.T) {
	inCluster(t, settings{nodes: 2, replicas: 1}, func(c *testCluster) {
		clients := []*client{c.dial(0), c.dial(1)}
		c.isolate()
		time.Sleep(15 * time.Second)
		for _, r := range clients {
			r.run("MGET a b c d e f g h i j → -ABORTED…", "PING → +PONG")
		}
	})
}

// TestLateInputCausesNoReset: that would destroy replies on their way.
func TestLateInputCausesNoReset(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		r := c.dialTLS(clientTLS)
		r.run("AUTH "+operator+" → +OK", "INCR n → :1")
		go c.nodes[0].stop()
		r.expectEnd(0, 10*time.Millisecond)
		for range 5 {
			r.send("INCR n")
			time.Sleep(100 * time.Millisecond)
		}
		if item, err := c.nodes[0].Get(c.t.Context(), []byte("n"), false); err != nil || string(item.Value) != "1" {
			c.t.Errorf("n is %s (%v)", item.Value, err)
		}
		time.Sleep(time.Second) // the stop ends
	})
}

// TestEndingDoesNotProlongAToken: the server has 1.5 s of the time that a revocation may take.
func TestEndingDoesNotProlongAToken(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		token := c.newToken(`{"name":"app","read_all":true}`)
		var clients []*client
		for range 10 { // their checks fall at different times
			time.Sleep(110 * time.Millisecond)
			r := c.dialTLS(clientTLS)
			r.run("AUTH "+token.Token+" → +OK", "WATCH a → +OK")
			clients = append(clients, r)
		}
		c.http("DELETE", "/v1/auth/tokens/"+token.ID, "")
		time.Sleep(1500 * time.Millisecond)
		for _, r := range clients {
			r.run("GET a → -NOAUTH…")
		}
	})
}

// TestTokenEndsDuringOnePipeline: its client reads no reply before it has sent all, and would send all again with its next token.
func TestTokenEndsDuringOnePipeline(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		token := c.newToken(`{"name":"app","read_all":true,"write_all":true}`)
		r, echo := c.dialTLS(clientTLS), encode("ECHO", strings.Repeat("x", 100<<10))
		r.run("AUTH " + token.Token + " → +OK")
		const rounds = 60
		for i := range rounds {
			if i == 10 {
				c.http("DELETE", "/v1/auth/tokens/"+token.ID, "")
			}
			r.write(encode("INCR", "n") + echo + encode(words("MGET"+strings.Repeat(" a", 100))...))
			time.Sleep(100 * time.Millisecond)
		}
		var got tally
		for i := range 3 * rounds {
			if reply := r.read(); !got.add(reply) || reply.kind == '-' && !strings.HasPrefix(fmt.Sprint(reply), "-NOAUTH") {
				c.t.Fatalf("reply %d is %v", i, reply)
			}
		}
		r.expectEnd(0, time.Second)
		if n := c.http("GET", "/v1/kv/n", "").Body.String(); n != fmt.Sprint(got.counted) || got.errors == 0 {
			c.t.Errorf("n is %s after %d replies and %d errors", n, got.counted, got.errors)
		}
	})
}

// TestNewTokenOnAnEndingConnection: the new token counts at once, and the connection still ends.
func TestNewTokenOnAnEndingConnection(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		token := c.newToken(`{"name":"app","read_all":true}`)
		r := c.dialTLS(clientTLS)
		r.run("AUTH "+token.Token+" → +OK", "WATCH a → +OK")
		c.http("DELETE", "/v1/auth/tokens/"+token.ID, "")
		time.Sleep(2 * time.Second)
		r.pipeline("GET a → -NOAUTH…", "AUTH "+operator+" → +OK")
		r.run("MULTI → +OK", "INCR a → +QUEUED", "EXEC → *[:1]")
		r.expectEnd(0, 10*time.Millisecond)
	})
}
