package sim

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/test/check/register"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// client sends one request after the other, each to a random node, and records requests and results in the history.
type client struct {
	w    *world
	id   int
	seen map[string]command.Version // latest known version by key
}

func (w *world) startClients() {
	for i := range w.cfg.Clients {
		c := &client{w: w, id: i, seen: make(map[string]command.Version)}
		w.after(w.randomDuration(0, time.Second), c.next)
	}
}

// key returns the name of the i-th key. If its history has too many writes of unknown outcome, which make the linearizability check
// slow, it returns a new name.
func (w *world) key(i int) string {
	for generation := 0; ; generation++ {
		key := "key/" + strconv.Itoa(i) + strings.Repeat("+", generation)
		if w.history.forKey(w.ring.Partition([]byte(key)), key).unknown < maxUnknownWrites {
			return key
		}
	}
}

// The TTLs of keys that have one: some expire while the next requests for them are under way.
const minTTL, maxTTL = 20 * time.Millisecond, 1500 * time.Millisecond

const maxUnknownWrites = 8

func (c *client) next() {
	if c.w.clientsStopped {
		return
	}
	key := c.w.key(c.w.rng.IntN(c.w.cfg.Keys))
	in := c.randomInput(key)
	c.execute(c.w.randomNode(), c.w.ring.Partition([]byte(key)), key, in, func(rep reply) {
		if in.Kind != register.Get && rep.outcome == answered {
			c.readThroughOthers(key)
		}
		c.w.after(c.w.thinkTime(100*time.Millisecond), c.next)
	})
}

// writeBurst sends many writes to one partition at once, each to a new key.
func (w *world) writeBurst(gateway *node, p ring.PartitionID) {
	if w.cfg.Restore && !w.clientsStarted {
		return // a key that is written between two restores makes the cluster refuse the second
	}
	c := &client{w: w, id: operators, seen: make(map[string]command.Version)}
	for left := 1 + w.rng.IntN(3*keepEntries); left > 0; w.burstKeys++ {
		if key := "burst/" + strconv.Itoa(w.burstKeys); w.ring.Partition([]byte(key)) == p {
			c.execute(gateway, p, key, register.Request{Kind: register.Put, Value: w.history.newValue(w)}, func(reply) {})
			left--
		}
	}
}

// outgrowLog overwrites one key of a partition with long values, one after the other. A leader keeps its log for an absent member
// until it is larger than the partition's data, so new keys do not make it send a snapshot.
func (w *world) outgrowLog(gateway *node, p ring.PartitionID) {
	if w.cfg.Restore && !w.clientsStarted {
		return
	}
	key := w.newKey(p)
	c := &client{w: w, id: operators, seen: make(map[string]command.Version)}
	left := 8
	var next func(reply)
	next = func(reply) {
		if left--; left >= 0 && !w.faultsEnded {
			c.execute(gateway, p, key, register.Request{Kind: register.Put, Value: w.history.newValue(w) + strings.Repeat("0", logBytes/4)}, next)
		}
	}
	next(reply{})
}

// newKey returns a key of a partition that no client has used.
func (w *world) newKey(p ring.PartitionID) (key string) {
	for ; key == "" || w.ring.Partition([]byte(key)) != p; w.burstKeys++ {
		key = "burst/" + strconv.Itoa(w.burstKeys)
	}
	return key
}

// readThroughOthers reads a key through random other nodes right after a write, to find stale reads.
func (c *client) readThroughOthers(key string) {
	for i, n := range c.w.runningNodes() {
		if c.w.chance(0.5) {
			reader := &client{w: c.w, id: operators + i, seen: c.seen}
			reader.execute(n, c.w.ring.Partition([]byte(key)), key, register.Request{Kind: register.Get}, func(reply) {})
		}
	}
}

func (c *client) randomInput(key string) register.Request {
	rng := c.w.rng
	in := register.Request{Kind: register.Get}
	switch n := rng.IntN(10); {
	case n < 5:
		in.Kind, in.Value = register.Put, c.w.history.newValue(c.w)
		if c.w.cfg.TTLs && c.w.chance(0.3) {
			in.TTL = c.w.randomDuration(minTTL, maxTTL).Truncate(time.Millisecond)
		}
	case n < 6:
		in.Kind = register.Delete
	}
	if in.Kind == register.Get {
		return in
	}
	switch n := rng.IntN(6); {
	case n == 0 && in.Kind == register.Put:
		in.Cond = register.IfAbsent
	case n == 1:
		in.Cond = register.IfPresent
	case n <= 3 && c.seen[key] != 0:
		in.Cond, in.Version = register.IfVersion, uint64(c.seen[key])
	}
	return in
}

// execute sends a request through a gateway node and records it. If the gateway is down, the request fails at once.
func (c *client) execute(gateway *node, p ring.PartitionID, key string, in register.Request, then func(reply)) {
	if gateway == nil || gateway.worker == nil {
		then(reply{outcome: noEffect})
		return
	}
	h := &c.w.history
	in.At = c.w.now
	entry := h.begin(c.id, p, key, in)
	r := &request{kind: writeKey, group: p, key: []byte(key), data: encodeWrite(key, in)}
	if in.Kind == register.Get {
		r.kind, r.data = readKey, nil
	}
	r.refusedLate = entry.withdraw
	r.done = func(rep reply) {
		c.recordVersion(key, in, rep)
		h.end(c.w, entry, rep)
		if rep.outcome == unknown && c.w.cfg.Bugs.RetryUnknownWrites {
			repeat := *r
			repeat.finished, repeat.done = false, func(reply) {}
			c.w.send(gateway, &repeat)
		}
		then(rep)
	}
	c.w.send(gateway, r)
}

// recordVersion stores the version for later If-Match conditions.
func (c *client) recordVersion(key string, in register.Request, rep reply) {
	if rep.outcome != answered {
		return
	}
	c.w.stats.Acked++
	switch {
	case in.Kind == register.Get:
		c.w.stats.Reads++
		if !rep.found && c.seen[key] != 0 {
			c.w.stats.MissingReads++
		}
		c.seen[key] = rep.item.Version
	case rep.result.Version != 0:
		c.seen[key] = rep.result.Version
	}
}

// randomNode returns a running node, nil if there is none.
func (w *world) randomNode() *node {
	up := w.runningNodes()
	if len(up) == 0 {
		return nil
	}
	return up[w.rng.IntN(len(up))]
}

// newValue returns a unique value, sometimes a long one.
func (h *history) newValue(w *world) string {
	h.values++
	v := fmt.Sprintf("v%d", h.values)
	if w.chance(0.05) {
		v = fmt.Sprintf("%s%0*d", v, 1+w.rng.IntN(2000), 0)
	}
	return v
}
