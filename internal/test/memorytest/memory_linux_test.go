package memorytest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
)

var (
	containers  = flag.Bool("containers", false, "run the test that starts Docker containers")
	binaryFlag  = flag.String("binary", "", "a static build of ringkv; default: the test builds one")
	dockerFlags = flag.String("docker-flags", "", "more flags for docker create")
)

const mib = 1 << 20

// cluster is three nodes. All large requests go to the first.
type cluster struct {
	nodes        []*node
	urls         []string // of the first two, which are never stopped
	noise        []byte   // see value
	serial       atomic.Int64
	acknowledged sync.Map // values by key
}

// value returns 1 MiB that do not compress, and differ for each i.
func (c *cluster) value(i int) []byte { return c.noise[i : i+mib] }

func (c *cluster) put(t *testing.T, key string, value []byte) {
	t.Helper()
	if r := c.nodes[0].insist(t, http.MethodPut, "/v1/kv/"+key+"?timeout=1m", value); !r.ok() {
		t.Errorf("put %s: %v", key, r)
		return
	}
	c.acknowledged.Store(key, value)
}

func TestNodesWith512MiB(t *testing.T) {
	if !*containers {
		t.Skip("needs Docker: -containers runs it")
	}
	http.DefaultTransport = &http.Transport{MaxIdleConnsPerHost: 64, DialContext: dialUsed}
	project := prepare(t)
	c := &cluster{noise: make([]byte, mib+4096)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(c.noise)
	t.Run("the limit is enforced", func(t *testing.T) { killWithoutBudget(t, project) })
	for _, name := range []string{"n1", "n2", "n3"} {
		n := startNode(t, project, name, "--expect", "3", "--join", "n1:7946,n2:7946,n3:7946")
		c.nodes = append(c.nodes, n)
	}
	c.urls = []string{c.nodes[0].url, c.nodes[1].url}
	for _, n := range c.nodes {
		if n.awaitReady(t); n.metric(t.Context(), "ringkv_memory_limit_bytes") != limitBytes {
			t.Fatalf("%s has not found the limit of its cgroup", n.name)
		}
	}
	c.phase(t, "3072 watchers", c.watchers)
	c.phase(t, "2500 puts", c.puts)
	c.phase(t, "a node catches up with 300 MiB", c.fill)
	c.phase(t, "reads of 200 MB", c.largeReads)
	c.phase(t, "stalled readers", c.stalledReaders)
	c.phase(t, "folded listing of 300 MiB", c.foldedValues)
	c.phase(t, "json of 48 MiB", c.largeJSON)
	c.phase(t, "10000 locks expire", c.locks)
	c.phase(t, "100 folders", c.folders)
	c.phase(t, "touch of 5 MiB", c.touch)
	c.nodes[0].cached = 64 << 10 // it keeps the four small scripts of the last phase
	c.phase(t, "Redis commands and scripts", c.redisCommands)
	t.Run("nothing is lost", c.verify)
}

// killWithoutBudget shows that the kernel kills a node that believes it has more memory.
func killWithoutBudget(t *testing.T, project string) {
	n := startNode(t, project, "control", "--memory-bytes", fmt.Sprint(int64(64)<<30))
	n.awaitReady(t)
	body := make([]byte, 40*mib)
	ctx, cancel := context.WithCancel(t.Context())
	var senders sync.WaitGroup
	defer senders.Wait()
	defer cancel() // the network of a dead container may vanish before it has reset its connections
	for range 30 {
		senders.Go(func() { // bodies that lack their last byte
			for ctx.Err() == nil { // the node drops one after arrivalTime
				conn, err := announce(ctx, n, http.MethodPost, api.PathTxn, len(body)+1)
				if err != nil {
					return // it is dead
				}
				complete(conn, body, time.Now())
			}
		})
	}
	eventually(t, "the kernel has killed the node", func() bool { return n.inspect(t, "{{.State.ExitCode}}") == "137" })
}

// phase runs a load beside a client with small requests, and prints the peak memory of each node.
func (c *cluster) phase(t *testing.T, name string, load func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		for _, n := range c.nodes {
			n.forgetEvictions(t)
		}
		first, evictions := c.nodes[0], c.nodes[0].cutOff.Load()
		small := smallClient{conns: http.Transport{DialContext: dialUsed}}
		defer small.conns.CloseIdleConnections()
		peaks := make([]int, len(c.nodes))
		func() {
			defer every(20*time.Millisecond, func() {
				for i, n := range c.nodes {
					peaks[i] = max(peaks[i], n.anonymousMiB())
				}
			})()
			defer every(50*time.Millisecond, func() { small.step(t, c) })()
			load(t)
		}()
		t.Logf("peak memory %v MiB; %d small requests, the slowest %v", peaks, small.requests, small.slowest.Round(time.Millisecond))
		t.Logf("%d clients evicted, %d requests sent too late", first.evictions(t)-evictions, first.late.Swap(0))
		http.DefaultClient.CloseIdleConnections()
		for _, n := range c.nodes {
			if state := n.inspect(t, "{{.State.Status}} {{.State.ExitCode}}"); state != "running 0" {
				t.Fatalf("%s has died: %s", n.name, state)
			}
			eventually(t, n.name+" has all its memory back", func() bool {
				used := n.metric(t.Context(), "ringkv_memory_used_bytes")
				return used >= 0 && used <= n.cached
			})
		}
	})
}

// watchers opens as many watches as a node of this size allows. All get two values, except 100 that read nothing.
func (c *cluster) watchers(t *testing.T) {
	const allowed, stalled, values = 3072, 100, 2
	const reading = allowed - stalled
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var readers sync.WaitGroup
	var events atomic.Int64
	parallel(reading+stalled, 32, func(i int) {
		resp, err := open(ctx, http.MethodGet, c.urls[0]+"/v1/watch?prefix=watched/", nil)
		if err != nil {
			t.Error(err)
			return
		}
		if resp.StatusCode != http.StatusOK {
			t.Errorf("watch: %v", read(resp))
			return
		}
		context.AfterFunc(ctx, func() { _ = resp.Body.Close() })
		if i < reading {
			readers.Go(func() { events.Add(int64(countLargeLines(bufio.NewReaderSize(resp.Body, 64<<10), values))) })
		}
	})
	for i := range values {
		c.put(t, fmt.Sprint("watched/", i), bytes.Repeat([]byte{'a' + byte(i)}, mib))
	}
	if readers.Wait(); events.Load() != reading*values {
		t.Errorf("%d events arrived, want %d", events.Load(), reading*values)
	}
}

// countLargeLines reads until it has seen so many lines of at least 1 MiB, or to the end.
func countLargeLines(r *bufio.Reader, want int) (found int) {
	for length := 0; found < want; {
		part, err := r.ReadSlice('\n')
		if length += len(part); err == nil {
			found, length = found+min(length/mib, 1), 0
		} else if len(part) == 0 {
			break
		}
	}
	return found
}

// puts sends all headers first, so that the puts are certain to be in flight at once. They wait for memory for as long as the node allows,
// so hundreds are stored. They share a few keys, each with one value, which keeps the data of the later phases the same.
func (c *cluster) puts(t *testing.T) {
	const keys = 20
	var stored, unknown, failed atomic.Int64
	conns := make([]net.Conn, 2500)
	began := make([]time.Time, len(conns))
	for i := range conns {
		began[i] = time.Now()
		var err error
		if conns[i], err = announce(t.Context(), c.nodes[0], http.MethodPut, fmt.Sprintf("/v1/kv/flood/%d?timeout=1m", i%keys), mib); err != nil {
			t.Fatal(err)
		}
	}
	parallel(len(conns), len(conns), func(i int) {
		key := fmt.Sprint("flood/", i%keys)
		switch r := complete(conns[i], c.value(i%keys), began[i]); {
		case r.ok():
			stored.Add(1)
			c.acknowledged.Store(key, c.value(i%keys))
		case c.nodes[0].foundSlow(t, r) && !r.refused(false), r.refused(true):
		case r.lostStream():
			unknown.Add(1)
		case failed.Add(1) <= 3:
			t.Errorf("put: %v", r)
		}
	})
	t.Logf("%d stored, %d lost with a stream, %d failed, the others got 503 overloaded", stored.Load(), unknown.Load(), failed.Load())
	if stored.Load() == 0 {
		t.Error("no put was served")
	}
}

func largeKey(i int) string { return fmt.Sprint("large/", i) }

func (c *cluster) fill(t *testing.T) {
	away := c.nodes[2]
	docker(t, nil, "stop", "--time", "30", away.container)
	parallel(300, 8, func(i int) { c.put(t, largeKey(i), c.value(i)) })
	away.start(t)
	away.awaitReady(t)
}

// transaction returns one with n operations of a kind.
func transaction(kind string, n int, key func(int) string, more ...string) []byte {
	ops := more
	for i := range n {
		op := map[string]string{"get": "", "put": `,"value":"v"`, "touch": `,"ttl":"1h"`}[kind]
		ops = append(ops, fmt.Sprintf(`{"op":%q,"key":%q%s}`, kind, key(i), op))
	}
	return []byte(`{"timeout":"1m","then":[` + strings.Join(ops, ",") + `]}`)
}

// largeReads sends transactions whose results can never fit, with and without a write, and then some that fit one at a time.
func (c *cluster) largeReads(t *testing.T) {
	bodies := [][]byte{transaction("get", 200, largeKey), transaction("get", 200, largeKey, `{"op":"put","key":"never","value":"v"}`)}
	parallel(4, 4, func(i int) {
		if r := c.nodes[0].insist(t, http.MethodPost, api.PathTxn, bodies[i/3]); r.status != http.StatusRequestEntityTooLarge {
			t.Errorf("200 MB: %v", r)
		}
	})
	parallel(4, 4, func(int) {
		r := c.nodes[0].insist(t, http.MethodPost, api.PathTxn, transaction("get", 30, largeKey))
		if !r.ok() || bytes.Count(r.body, []byte(`"value_b64"`)) != 30 || len(r.body) < 40*mib {
			t.Errorf("30 MB: %d bytes: %v", len(r.body), r)
		}
	})
}

// stalledReaders shows that clients which read no answers do not keep others from getting large ones.
func (c *cluster) stalledReaders(t *testing.T) {
	// Evictions keep their queue moving, so with a minute they would wait for most of it.
	gets := bytes.Replace(transaction("get", 8, largeKey), []byte(`"1m"`), []byte(`"5s"`), 1)
	var stalled, readers sync.WaitGroup
	resume := make(chan struct{})
	defer readers.Wait()
	defer close(resume)
	for range 200 {
		stalled.Add(1)
		readers.Go(func() {
			began := time.Now()
			resp, err := open(t.Context(), http.MethodPost, c.urls[0]+api.PathTxn, gets)
			stalled.Done()
			if <-resume; err == nil { // each takes its eviction, which must not excuse another broken connection
				defer resp.Body.Close()
				_, err = io.Copy(io.Discard, resp.Body)
			}
			if err != nil && !c.nodes[0].evicted(t) && time.Since(began) < time.Minute { // after that the time for the answer is over
				t.Errorf("more connections have broken than the node has evicted: %v", err)
			}
		})
	}
	stalled.Wait()
	if r := c.nodes[0].insist(t, http.MethodPost, api.PathTxn, transaction("get", 20, largeKey)); !r.ok() {
		t.Error(r)
	}
}

// list returns the first page of a listing with a delimiter, and its size.
func (c *cluster) list(t *testing.T, prefix string) (page api.ListPage, size int) {
	t.Helper()
	r := c.nodes[0].insist(t, http.MethodGet, "/v1/kv?delimiter=/&limit=1000&timeout=1m&prefix="+prefix, nil)
	if err := json.Unmarshal(r.body, &page); err != nil || !r.ok() {
		t.Errorf("list %s: %v: %v", prefix, err, r)
	}
	return page, len(r.body)
}

func (c *cluster) foldedValues(t *testing.T) {
	parallel(20, 20, func(int) {
		if page, size := c.list(t, "large/"); len(page.Items) == 0 || page.NextCursor == "" || size > 8*mib {
			t.Errorf("a page of %d items and %d bytes", len(page.Items), size)
		}
	})
}

func (c *cluster) largeJSON(t *testing.T) {
	body := []byte(`{"then":[{"op":"put","key":"never","json":[` + strings.Repeat("1,", 24*mib) + `1]}]}`)
	parallel(5, 5, func(int) {
		if r := c.nodes[0].insist(t, http.MethodPost, api.PathTxn, body); r.status != http.StatusRequestEntityTooLarge {
			t.Error(r)
		}
	})
}

// locks lets locks of one partition expire at one moment. If taking them lasts longer, the rest expires at once. No lock is held
// already: the wait only extends the time of the request.
func (c *cluster) locks(t *testing.T) {
	expiry := time.Now().Add(4 * time.Second)
	parallel(10_000, 64, func(i int) {
		body := fmt.Appendf(nil, `{"owner":"o","wait":"1m","ttl":"%dms"}`, max(time.Until(expiry), api.MinLockTTL).Milliseconds())
		if r := send(t.Context(), http.MethodPost, fmt.Sprint(c.urls[0], "/v1/locks/%7Bone%7D/", i), body); !r.ok() && !r.lostStream() {
			t.Errorf("lock: %v", r)
		}
	})
	eventually(t, "all locks have expired", func() bool {
		held := 0.0
		for _, n := range c.nodes {
			held += n.metric(t.Context(), "ringkv_locks_held")
		}
		return held == 0
	})
}

func (c *cluster) folders(t *testing.T) {
	for _, keys := range []int{100, 1000} {
		prefix := fmt.Sprintf("tree%d/", keys)
		parallel(100, 4, func(folder int) {
			body := transaction("put", keys, func(i int) string { return fmt.Sprintf("%s{%d}/%d", prefix, folder, i) })
			if r := c.nodes[0].insist(t, http.MethodPost, api.PathTxn, body); !r.ok() {
				t.Error(r)
			}
		})
		if page, _ := c.list(t, prefix); len(page.Prefixes) != 100 {
			t.Errorf("%d folders in %s", len(page.Prefixes), prefix)
		}
	}
}

func (c *cluster) touch(t *testing.T) {
	key := func(i int) string { return fmt.Sprint("{touched}/", i) }
	for i := range 5 {
		c.put(t, key(i), c.value(i))
	}
	if r := c.nodes[0].insist(t, http.MethodPost, api.PathTxn, transaction("touch", 5, key)); !r.ok() {
		t.Error(r)
	}
}

// verify reads every acknowledged value, and the key of the refused transactions.
func (c *cluster) verify(t *testing.T) {
	c.nodes[0].forgetEvictions(t)
	var keys []string
	for key := range c.acknowledged.Range {
		keys = append(keys, fmt.Sprint(key))
	}
	parallel(len(keys), 16, func(i int) {
		stored, _ := c.acknowledged.Load(keys[i])
		want, _ := stored.([]byte)
		r := c.nodes[i%len(c.nodes)].insist(t, http.MethodGet, "/v1/kv/"+keys[i]+"?timeout=1m", nil)
		if !r.ok() || !bytes.Equal(r.body, want) {
			t.Errorf("%s: %d bytes that are not those of the put: %q", keys[i], len(r.body), r)
		}
	})
	if r := send(t.Context(), http.MethodGet, c.urls[0]+"/v1/kv/never?timeout=1m", nil); r.status != http.StatusNotFound {
		t.Errorf("the key of the refused transactions: %v", r)
	}
	t.Logf("%d values read", len(keys))
}
