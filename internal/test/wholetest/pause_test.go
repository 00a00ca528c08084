//go:build unix

package wholetest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const (
	pauseAction     = "pause"
	countNeverBegun = "writes that were old and closed when their node resumed"
	countHalfClosed = "writes that were served after their client had closed its sending direction"

	// lateAfter is the age from which a node begins no write of a client that has closed its connection.
	lateAfter = 250 * time.Millisecond
)

// impatientClient sends one write to a paused node, and closes the connection after its timeout.
type impatientClient struct {
	write   rawWrite
	key     string
	conn    *rawClient
	after   time.Duration // from the start of the pause to the write
	timeout time.Duration
	reads   bool // it closes only its sending direction
	again   bool // it then writes another value through another node

	sent, closed time.Time
	reply        string
}

// pauseOne pauses a node of a whole cluster, beside clients that time out at it, close, and write again elsewhere.
func (w *world) pauseOne() bool {
	if w.ruined || w.flipped != nil || !w.makeWhole() {
		return false
	}
	paused := w.any((*node).running)
	other := w.any(func(n *node) bool { return n.running() && n != paused })
	length := between(w.rng, 100*time.Millisecond, pick(w.rng, time.Second, 7*time.Second))
	clients := w.drawImpatientClients(paused, length)
	w.event("pause %v for %v", paused, length)
	paused.process.host.Pause(length)
	resumes := time.Now().Add(length)
	var running sync.WaitGroup
	for _, c := range clients {
		running.Go(func() { c.run(w, paused, other) })
	}
	running.Wait()
	w.pass(time.Until(resumes) + 5*time.Second) // in which the node finds the leaders, and would write
	if w.makeWhole() {
		for _, c := range clients {
			w.judgeImpatient(c, resumes)
		}
		w.closeSendingAt(w.any((*node).running))
	}
	return true
}

func (w *world) drawImpatientClients(n *node, pause time.Duration) (clients []*impatientClient) {
	for i, write := range append(rawWrites(), rawWrites()...) {
		c := &impatientClient{
			write: write, key: fmt.Sprintf("impatient/%d/%d", w.now().Milliseconds(), i),
			after: between(w.rng, 0, pause/2), reads: w.rng.IntN(3) == 0, again: w.rng.IntN(2) == 0,
		}
		left := pause - c.after
		c.timeout = pick(w.rng, between(w.rng, 0, left), left-between(w.rng, 0, min(left, lateAfter)), between(w.rng, 0, 2*left))
		if w.shape.tls || w.rng.IntN(2) == 0 { // a paused node answers no handshake
			c.conn, _ = w.dialRaw(n, write.port) // after an error the client dials during the pause
		}
		clients = append(clients, c)
	}
	return clients
}

func (c *impatientClient) run(w *world, paused, other *node) {
	time.Sleep(c.after)
	if c.conn == nil {
		var err error
		if c.conn, err = w.dialRaw(paused, c.write.port); err != nil {
			return
		}
	}
	defer c.conn.Close()
	c.conn.send(c.write.text(c.key, c.conn.header))
	c.sent = time.Now()
	time.Sleep(c.timeout)
	c.closed = time.Now()
	if c.reads {
		c.conn.closeSending()
		c.reply, _ = c.conn.read(c.write.replies)
		return
	}
	_ = c.conn.Close()
	if c.again && other != nil {
		_, _ = other.admin.Put(w.t.Context(), c.key, []byte("7")) // it may fail: the paused node leads some partitions
	}
}

// judgeImpatient checks the rule: once the close has arrived, a node begins no write whose last byte is lateAfter old. A write that was sent
// during the pause cannot begin before its end.
func (w *world) judgeImpatient(c *impatientClient, resumed time.Time) {
	travel := w.roundTrip()
	mustNotBegin := !c.sent.IsZero() && resumed.Sub(c.closed) > travel && resumed.Sub(c.sent) > lateAfter+travel
	if mustNotBegin {
		w.add(countNeverBegun, 1)
	}
	value, ok := w.valueOf(c.key)
	switch written := value != "" && value != "7"; {
	case !ok:
	case written && mustNotBegin:
		w.fail("a node has begun a write (%s) %v after its last byte and %v after its client's close: %s is %q",
			c.write.name, resumed.Sub(c.sent), resumed.Sub(c.closed), c.key, value)
	case written && isLateRefusal(c.reply):
		w.fail("a write (%s) has got %q, but %s is %q", c.write.name, c.reply, c.key, value)
	}
}

// valueOf returns the value of a key, "" if it is absent. It reports false if the cluster does not answer.
func (w *world) valueOf(key string) (value string, ok bool) {
	item, err := w.any((*node).running).admin.Get(w.within(time.Minute), key)
	if err != nil {
		return "", errors.Is(err, client.ErrNotFound)
	}
	return string(item.Value), true
}

// closeSendingAt sends each kind of write, and closes the sending direction at once. A node may refuse that only once it is late.
func (w *world) closeSendingAt(n *node) {
	for i, write := range rawWrites() {
		c, err := w.dialRaw(n, write.port)
		if err != nil {
			continue
		}
		key, sent := fmt.Sprintf("half-closed/%d/%d", w.now().Milliseconds(), i), time.Now()
		c.send(write.text(key, c.header))
		c.closeSending()
		reply, err := c.read(write.replies)
		late := time.Since(sent) >= lateAfter
		_ = c.Close()
		switch value, ok := w.valueOf(key); {
		case value == "1":
			w.add(countHalfClosed, 1)
		case ok && !late:
			w.fail("a write (%s) whose client closed only its sending direction has got %q, %v", write.name, reply, err)
		}
	}
}

// TestPausedNodesBeginNoAbandonedWrite plays the action "pause" without the workload.
func TestPausedNodesBeginNoAbandonedWrite(t *testing.T) {
	for s := range seed.Series(t, 1) {
		rng := rand.New(rand.NewPCG(s, 0))
		shape := distantShape(3, pick(rng, 1, 4), pick(rng, time.Millisecond, 10*time.Millisecond))
		shape.seed = s
		for _, shape.tls = range []bool{false, true} {
			t.Run(fmt.Sprint(s, " tls=", shape.tls), func(t *testing.T) {
				playScript(t, shape, func(w *world) {
					for range tier.Pick(2, 3) {
						w.pauseOne()
					}
				})
			})
		}
	}
}

// inBothWays plays a script on three nodes, without and with TLS.
func inBothWays(t *testing.T, roundTrip time.Duration, play func(*world)) {
	s := distantShape(3, 2, roundTrip)
	for _, s.tls = range []bool{false, true} {
		t.Run(fmt.Sprint("tls=", s.tls), func(t *testing.T) { playScript(t, s, play) })
	}
}

// The writes wait at a node that runs, but has no leader to hand them to.
func TestWritesThatWaitForALeaderEndWithTheirClient(t *testing.T) {
	inBothWays(t, time.Millisecond, func(w *world) {
		var clients []*rawClient
		for _, write := range rawWrites() {
			c, err := w.dialRaw(w.nodes[0], write.port)
			w.must(err)
			defer c.Close()
			clients = append(clients, c)
		}
		w.kill(w.nodes[1], false)
		w.kill(w.nodes[2], false)
		w.pass(4 * time.Second) // a leader steps down
		for i, write := range rawWrites() {
			clients[i].send(write.text(fmt.Sprint("waits/", i), clients[i].header))
		}
		w.pass(lateAfter + 50*time.Millisecond)
		for _, c := range clients {
			c.closeSending()
		}
		w.start(w.nodes[1])
		w.start(w.nodes[2])
		for i, write := range rawWrites() {
			reply, err := clients[i].read(write.replies)
			if !strings.HasPrefix(reply, "-ABORTED ") && !strings.Contains(reply, `"outcome":"aborted"`) {
				w.fail("%s has got %q, %v", write.name, reply, err)
			}
		}
		w.makeWhole()
		for i, write := range rawWrites() {
			if value, ok := w.valueOf(fmt.Sprint("waits/", i)); value != "" || !ok {
				w.fail("%s has written %q after its client had left", write.name, value)
			}
		}
	})
}

// Each write of these pipelines needs a commit of its own, so most of them are seconds old when the node gets to them.
func TestLongPipelineAfterAClose(t *testing.T) {
	const writes = 60
	pipeline := func(c *rawClient, key string) (text string) {
		for i := 1; i <= writes; i++ {
			if c.port == httpPort {
				text += rawHTTP("PUT", "/v1/kv/"+key, c.header, fmt.Sprint(i))
			} else {
				text += rawRedis("SET", key, fmt.Sprint(i))
			}
		}
		return text
	}
	inBothWays(t, 20*time.Millisecond, func(w *world) {
		for _, port := range []string{httpPort, redisPort} {
			for _, closeAfter := range []time.Duration{0, 500 * time.Millisecond} {
				c, err := w.dialRaw(w.nodes[0], port)
				w.must(err)
				key := fmt.Sprint("reads/", port, closeAfter)
				c.send(pipeline(c, key))
				time.AfterFunc(closeAfter, c.closeSending)
				reply, err := c.read(writes)
				if value, _ := w.valueOf(key); value != fmt.Sprint(writes) {
					w.fail("%s: the client still reads, but the value is %q; the last reply is %q, %v", key, value, reply, err)
				}
				_ = c.Close()
			}
			c, err := w.dialRaw(w.nodes[0], port)
			w.must(err)
			key := "leaves/" + port
			c.send(pipeline(c, key))
			_, _ = c.read(writes / 2)
			_ = c.Close()
			w.pass(5 * time.Second)
			// The node had begun the next write before the close arrived.
			if value, _ := w.valueOf(key); value != fmt.Sprint(writes/2+1) {
				w.fail("%s: the client left after %d replies, but the value is %q", key, writes/2, value)
			}
		}
	})
}
