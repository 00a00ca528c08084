//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

const (
	countQueued  = "requests that waited for admission"
	countRefused = "requests that admission refused"

	// unbounded is a number of cores with which admission never delays a request, as if there were none.
	unbounded = 1e6
	// tinyBound is one with which a few requests fill a node.
	tinyBound = 0.001
)

// admissionMetric returns the sum of a metric of a node's gate.
func admissionMetric(n *cluster.Node, name string) (sum float64) {
	for _, s := range n.Traffic().Gate.Metrics() {
		if s.Name == "ringkv_admission_"+name {
			sum += s.Value
		}
	}
	return sum
}

// plainClient sends each request on a connection of its own to one node, without retries.
type plainClient struct {
	transport *http.Transport
	url       string
}

func (w *world) newPlainClient(host int, n *node) *plainClient {
	dial := w.net.Host(clientIP(host)).Dial
	c := &plainClient{url: "http://" + n.http(), transport: &http.Transport{
		MaxIdleConnsPerHost: 1 << 16,
		DialContext:         func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
	}}
	w.t.Cleanup(c.transport.CloseIdleConnections)
	return c
}

// send returns a response whose body is not read yet.
func (c *plainClient) send(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return c.transport.RoundTrip(req)
}

func (c *plainClient) succeeds(ctx context.Context, method, path string, body []byte) bool {
	resp, err := c.send(ctx, method, path, body)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err == nil && resp.StatusCode < http.StatusMultipleChoices
}

func (c *plainClient) put(ctx context.Context, key string) bool {
	return c.succeeds(ctx, http.MethodPut, "/v1/kv/"+key, []byte("1"))
}

func (c *plainClient) transfer(ctx context.Context, from, to string) bool {
	body := fmt.Appendf(nil, `{"protocol":"2pc","then":[{"op":"add","key":%q,"by":-1},{"op":"add","key":%q,"by":1}]}`, from, to)
	return c.succeeds(ctx, http.MethodPost, api.PathTxn, body)
}

// keyWhere returns a key whose partition fits.
func (w *world) keyWhere(fits func(leader string, replicas []string) bool) string {
	for i := range 1000 {
		key := fmt.Sprint("k", i)
		l, err := w.nodes[0].admin.Locate(w.within(patience), key)
		w.must(err)
		if fits(l.Leader, l.Replicas) {
			return key
		}
	}
	panic("no partition fits")
}

// A client has 2,000 requests that wait. Its puts of a healthy key take as long as they would without admission.
func TestWaitingRequestsDelayNoOthers(t *testing.T) {
	tier.Long(t)
	type stuck = func(ctx context.Context, i int)
	has := slices.Contains[[]string]
	for name, begin := range map[string]func(w *world, c *plainClient) stuck{
		"hot key": func(_ *world, c *plainClient) stuck {
			return func(ctx context.Context, i int) { c.transfer(ctx, "hot", fmt.Sprint("account", i)) }
		},
		"lock": func(w *world, c *plainClient) stuck {
			return func(ctx context.Context, _ int) {
				c.succeeds(ctx, http.MethodPost, api.PathLocks+"/nightly", []byte(`{"ttl":"1m","wait":"1m"}`))
			}
		},
		"no majority": func(w *world, c *plainClient) stuck {
			key := w.keyWhere(func(_ string, replicas []string) bool { return has(replicas, "n4") && has(replicas, "n5") })
			w.kill(w.nodes[3], false)
			w.kill(w.nodes[4], false)
			return func(ctx context.Context, _ int) { c.put(ctx, key) }
		},
		"frozen node": func(w *world, c *plainClient) stuck {
			key := w.keyWhere(func(leader string, _ []string) bool { return leader == "n5" })
			w.kill(w.nodes[4], true)
			return func(ctx context.Context, i int) {
				c.transfer(ctx, fmt.Sprintf("{%s}%d", key, i), fmt.Sprintf("{%s}to%d", key, i))
			}
		},
		"slow sockets": func(w *world, c *plainClient) stuck {
			return func(ctx context.Context, _ int) {
				body, unfinished := io.Pipe()
				defer context.AfterFunc(ctx, func() { _ = unfinished.Close() })()
				req, _ := http.NewRequestWithContext(ctx, http.MethodPut, c.url+"/v1/kv/slow", io.MultiReader(strings.NewReader("x"), body))
				req.ContentLength = 4 << 10
				if resp, err := c.transport.RoundTrip(req); err == nil {
					_ = resp.Body.Close()
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			longest := func(cores float64) (took time.Duration) {
				s := distantShape(5, 32, 300*time.Microsecond)
				s.cores = cores
				playScript(t, s, func(w *world) {
					c := w.newPlainClient(1, w.nodes[0])
					healthy := w.keyWhere(func(_ string, replicas []string) bool { return !has(replicas, "n4") && !has(replicas, "n5") })
					defer repeatRequests(w, 2000, pausing(begin(w, c)))()
					time.Sleep(500 * time.Millisecond) // the time in which a real core would receive them
					var all []time.Duration
					for range 50 {
						began := time.Now()
						if !c.put(w.within(patience), healthy) {
							w.fail("a put of a healthy key has failed")
						}
						all = append(all, time.Since(began))
						time.Sleep(10 * time.Millisecond)
					}
					slices.Sort(all)
					took = all[len(all)*9/10]
				})
				return took
			}
			with, without := longest(2), longest(unbounded)
			if t.Logf("nine of ten puts take up to %v with admission, %v without", with, without); with > without+without/4 {
				t.Error("admission delays them")
			}
		})
	}
}

// pausing adds the pause that a client makes after a refusal, or for a request that it has sent.
func pausing(do func(context.Context, int)) func(context.Context, int) {
	return func(ctx context.Context, i int) {
		do(ctx, i)
		time.Sleep(time.Duration(i%1000) * time.Millisecond)
	}
}

// The bound grows with the time of a commit.
func TestDistanceAndSlowDisksCostNoRate(t *testing.T) {
	tier.Long(t)
	for name, c := range map[string]struct{ roundTrip, fsync, measured time.Duration }{
		"100 ms between nodes": {100 * time.Millisecond, time.Millisecond, 2 * time.Second},
		"fsyncs of 20 ms":      {300 * time.Microsecond, 20 * time.Millisecond, 500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			s := distantShape(3, 16, 300*time.Microsecond)
			s.cores, s.fsync = 2, c.fsync
			playScript(t, s, func(w *world) {
				w.enlarge(distances{equal, c.roundTrip})
				w.pass(8 * time.Second)
				w.checkAdmissionCostsNoRate(c.measured)
			})
		})
	}
}

// checkAdmissionCostsNoRate has two clients with 256 callers each make transfers at one node. A caller sends its next request after the
// last one, so the share of their time that callers wait is the share of the rate that admission costs. Rates themselves differ by a
// quarter between equal runs, with the phases of the nodes' fsyncs.
func (w *world) checkAdmissionCostsNoRate(measured time.Duration) {
	const callers = 512
	clients := []*plainClient{w.newPlainClient(1, w.nodes[0]), w.newPlainClient(2, w.nodes[0])}
	var next, commits atomic.Int64
	stop := repeatRequests(w, callers, func(ctx context.Context, i int) {
		if clients[i%2].transfer(ctx, fmt.Sprint("from", next.Add(1)), fmt.Sprint("to", next.Add(1))) {
			commits.Add(1)
		}
	})
	time.Sleep(measured)
	stop()
	cost := admissionMetric(w.nodes[0].process.node.Load(), "wait_seconds_total") / callers / measured.Seconds()
	w.t.Logf("%d commits; admission costs %.1f %%", commits.Load(), 100*cost)
	if cost > 0.1 || commits.Load() < callers {
		w.fail("admission costs more than a tenth")
	}
}

// An operator follows health's advice during a flood.
func TestOperatorLimitsAFlood(t *testing.T) {
	tier.Long(t)
	s := distantShape(3, 8, 300*time.Microsecond)
	s.tls, s.cores, s.fsync = true, 0.004, 5*time.Millisecond
	playScript(t, s, func(w *world) {
		admin := w.nodes[0].admin
		token, err := admin.CreateToken(w.within(patience), api.TokenRequest{Name: "reports", WriteAll: true, Append: []string{"a"}, TTL: "1h"})
		w.must(err)
		w.pass(time.Second)
		flood := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[1].http()}, Direct: true, Token: token.Token})
		var commits atomic.Int64
		defer repeatRequests(w, 16, func(ctx context.Context, i int) {
			_, err := flood.Transact(ctx, client.NewTxn().Put(fmt.Sprint("a", i), make([]byte, 4<<10)))
			switch {
			case err == nil:
				commits.Add(1)
			case ctx.Err() == nil:
				w.fail("the SDK does not wait for its turn: %v", err)
			}
		})()
		w.pass(3 * time.Second)
		h, err := admin.Health(w.within(patience))
		w.must(err)
		if len(h.Problems) != 1 || h.Problems[0].Summary != `The token "reports" keeps n2 saturated.` ||
			!strings.Contains(fmt.Sprint(h.Problems[0].Steps), "token limit "+token.ID+" --max-work") {
			w.fail("health says %+v", h.Problems)
		}

		const limit = 300
		w.must(admin.LimitToken(w.within(patience), token.ID, limit))
		if err := admin.LimitToken(w.within(patience), token.ID, -1); !errors.Is(err, api.ErrInvalid) {
			w.fail("a negative limit: %v", err)
		}
		w.pass(13 * time.Second) // top looks back for 10 s
		hot, err := admin.Hot(w.within(patience))
		w.must(err)
		if c := hot.Clients[0]; c.Name != "reports" || c.MaxWork != limit || c.WorkPerSecond < limit*0.8 || c.WorkPerSecond > limit*1.2 || c.WaitMs < 100 {
			w.fail("top shows %+v", c)
		}
		tokens, err := admin.Tokens(w.within(patience))
		if w.must(err); tokens[0].MaxWork != limit || tokens[0].ExpiresInMs == 0 || len(tokens[0].Write) != 1 || len(tokens[0].Append) != 1 {
			w.fail("the token is now %+v", tokens[0])
		}
		if err := w.checkHealthy(w.nodes[0]); err != nil {
			w.fail("with a limit: %v", err)
		}

		w.must(admin.LimitToken(w.within(patience), token.ID, 0))
		w.pass(2 * time.Second)
		commits.Store(0)
		if w.pass(time.Second / 2); commits.Load() < limit/4 { // a commit is over 8 units
			w.fail("%d commits in half a second after the limit was removed", commits.Load())
		}
	})
}

// The checked workload runs under all faults, while only a few requests fit into a node and the clients' token has a limit. Its checks
// convict a refused write that has had an effect, and checkMemory a share that has leaked.
func TestWorkloadWithATinyBoundAndALimit(t *testing.T) {
	tier.Search(t)
	for n := range seed.Series(t, 2) {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			s := drawShape(n, "")
			s.tls, s.cores, s.steps, s.largestValue = true, tinyBound, min(s.steps, 10), min(s.largestValue, 16<<10)
			var run *world
			runScript(t, s, func(w *world) {
				if w.form(); !w.makeWhole() {
					return
				}
				run = w
				token, err := w.nodes[0].admin.CreateToken(w.within(patience), api.TokenRequest{Name: "load", Admin: true, MaxWork: 150})
				w.must(err)
				w.pass(2 * time.Second)
				w.loadToken = token.Token
				w.load = w.startWorkload(workload.All | w.useIndexes())
				w.load.StartVolleys()
				w.playFaults()
			})
			if run == nil {
				return
			}
			counts := run.Counts()
			if t.Logf("%d requests have waited, %d were refused", counts[countQueued], counts[countRefused]); counts[countQueued] == 0 {
				t.Error("admission has delayed no request")
			}
		})
	}
}

// One client adds to a field of large documents, whose leaders are on all nodes. Another makes four small puts for each add.
func TestFieldsCountTheirDocuments(t *testing.T) {
	tier.Long(t)
	playScript(t, distantShape(3, 8, 300*time.Microsecond), func(w *world) {
		const documents, size = 12, 200 << 10
		connect := func(name string) *client.Client {
			return w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[0].http()}, Direct: true, Name: name})
		}
		editor, writer := connect("editor"), connect("writer")
		for i := range documents {
			_, err := w.nodes[0].admin.Put(w.within(patience), fmt.Sprint("doc", i), fmt.Appendf(nil, `{"text":"%s"}`, strings.Repeat("x", size)))
			w.must(err)
		}
		w.pass(11 * time.Second)
		for i := range documents {
			_, err := editor.Transact(w.within(patience), client.NewTxn().AddField(fmt.Sprint("doc", i), "/n", 1))
			w.must(err)
			for range 4 {
				_, err = writer.Put(w.within(patience), "small", make([]byte, 200))
				w.must(err)
			}
		}
		hot, err := w.nodes[0].admin.Hot(w.within(patience))
		w.must(err)
		first := hot.Clients[0]
		if each := first.BytesPerSecond / first.RequestsPerSecond; !strings.HasSuffix(first.Name, "(editor)") || first.Share < 0.65 || each < size {
			w.fail("top shows %+v", hot.Clients)
		}
	})
}
