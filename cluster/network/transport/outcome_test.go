package transport_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
)

// While connections break at random, a request is handled at most once. If its call succeeded, it was handled exactly once. If
// its call ended with an Unsent error, it was never handled.
func TestOutcomes(t *testing.T) {
	t.Run("Call", func(t *testing.T) { testOutcomes(t, (*node).callBlocking, false) })
	t.Run("Go", func(t *testing.T) { testOutcomes(t, (*node).callAsync, true) })
	t.Run("GoUrgent", func(t *testing.T) { testOutcomes(t, (*node).callUrgent, true) })
}

// caller makes a call and waits for its results.
type caller func(n *node, ctx context.Context, body []byte) ([]byte, error)

func (n *node) callBlocking(ctx context.Context, body []byte) ([]byte, error) {
	return n.Call(ctx, 2, 1, body)
}

func (n *node) callAsync(ctx context.Context, body []byte) ([]byte, error) {
	return await(ctx, n.Go, body)
}

func (n *node) callUrgent(ctx context.Context, body []byte) ([]byte, error) {
	return await(ctx, n.GoUrgent, body)
}

// asyncCall is Go or GoUrgent.
type asyncCall func(to ring.NodeID, method uint8, deadline time.Time, body []byte, done func([]byte, error))

func await(ctx context.Context, start asyncCall, body []byte) ([]byte, error) {
	results := make(chan outcome) // a second call of done would block forever, which synctest reports
	deadline, _ := ctx.Deadline()
	start(2, 1, deadline, body, func(resp []byte, err error) { go func() { results <- outcome{resp, err} }() })
	o := <-results
	return o.body, o.err
}

func testOutcomes(t *testing.T, call caller, async bool) {
	rng := seed.Rand(t)
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		handled := make(map[uint64]int)
		net := newNetwork()
		a, _ := pair(t, net, func(a, b *transport.Config) {
			a.FrameBytes, a.MaxCalls, b.MaxHandlers = 256, 60, 40
			handle := func(body []byte) {
				mu.Lock()
				handled[binary.LittleEndian.Uint64(body)]++
				mu.Unlock()
				time.Sleep(seed.N(rng, 20*time.Millisecond))
			}
			b.Handler = handlerFunc(func(_ context.Context, _ ring.NodeID, _ uint8, body []byte) (uint8, []byte) {
				handle(body)
				return transport.StatusOK, body
			})
			if async {
				b.HandleAsync = func(_ ring.NodeID, _ uint8, _ time.Duration, body []byte, respond transport.Respond) bool {
					go func() {
						handle(body)
						respond(transport.StatusOK, body)
					}()
					return true
				}
			}
		})
		stop := make(chan struct{})
		var faults sync.WaitGroup
		faults.Go(func() { breakLinks(t, net, rng, stop) })
		outcomes := map[string]int{}
		var clients sync.WaitGroup
		for client := range 80 {
			clients.Go(func() {
				for i := range 50 {
					id := uint64(client)<<32 | uint64(i)
					outcome := checkCall(t, a, call, id, handled, &mu)
					mu.Lock()
					outcomes[outcome]++
					mu.Unlock()
					time.Sleep(seed.N(rng, 30*time.Millisecond))
				}
			})
		}
		clients.Wait()
		close(stop)
		faults.Wait()
		if outcomes["handled"] == 0 || outcomes["unsent"] == 0 || outcomes["unknown"] == 0 {
			t.Fatalf("not every outcome occurred: %v", outcomes)
		}
		time.Sleep(time.Second)
		mu.Lock()
		defer mu.Unlock()
		for id, n := range handled {
			if n != 1 {
				t.Errorf("request %x was handled %d times", id, n)
			}
		}
	})
}

// checkCall makes one call, checks its outcome against the handled requests, and returns the kind of outcome.
func checkCall(t *testing.T, a *node, call caller, id uint64, handled map[uint64]int, mu *sync.Mutex) string {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	body := binary.LittleEndian.AppendUint64(nil, id)
	got, err := call(a, ctx, body)
	switch {
	case err == nil:
		mu.Lock()
		defer mu.Unlock()
		if !bytes.Equal(got, body) || handled[id] != 1 {
			t.Errorf("request %x: response %x, handled %d times", id, got, handled[id])
		}
		return "handled"
	case transport.Unsent(err):
		time.Sleep(100 * time.Millisecond) // long enough for a late request to be handled
		mu.Lock()
		defer mu.Unlock()
		if handled[id] != 0 {
			t.Errorf("request %x was handled although the call ended with %v", id, err)
		}
		return "unsent"
	default:
		return "unknown"
	}
}

// breakLinks repeatedly stalls and cuts the newest link until stop is closed.
func breakLinks(t *testing.T, net *network, rng *rand.Rand, stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(seed.N(rng, 60*time.Millisecond)):
		}
		lk := net.latest(t, "b")
		resume := lk.forward.stall()
		time.Sleep(seed.N(rng, 10*time.Millisecond))
		lk.cut()
		resume()
	}
}
