package transport_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/ring"
)

// When b leaves, one request ends in time, one hangs, and one is still on the wire.
func TestGoodbyeTellsWhichCallsWereHandled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lateHandled atomic.Bool
		net := newNetwork()
		a, b := pair(t, net, func(_, b *transport.Config) {
			b.Handler = handlerFunc(func(ctx context.Context, _ ring.NodeID, _ uint8, body []byte) (uint8, []byte) {
				switch string(body) {
				case "slow":
					time.Sleep(100 * time.Millisecond)
				case "hangs":
					<-ctx.Done()
				default:
					lateHandled.Store(true)
				}
				return transport.StatusOK, body
			})
		})
		slow, hangs := call(t.Context(), a, 2, []byte("slow")), call(t.Context(), a, 2, []byte("hangs"))
		synctest.Wait()
		resume := net.latest(t, "b").forward.stall()
		late := call(t.Context(), a, 2, []byte("late"))
		time.AfterFunc(200*time.Millisecond, resume)
		synctest.Wait()

		b.Leave(time.Second)
		synctest.Wait()
		if o := ended(t, slow); o.err != nil || string(o.body) != "slow" {
			t.Errorf("the slow call: %q, %v", o.body, o.err)
		}
		if o := ended(t, hangs); !errors.Is(o.err, transport.ErrConnLost) || transport.Unsent(o.err) {
			t.Errorf("the call that hangs: %v", o.err)
		}
		if o := ended(t, late); !transport.Unsent(o.err) || lateHandled.Load() {
			t.Errorf("the late call: %v; it was handled: %t", o.err, lateHandled.Load())
		}
	})
}

func TestNodeThatHasLeftAcceptsNoStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t, newNetwork(), nil)
		time.Sleep(5 * time.Second)
		began := time.Now()
		b.Leave(time.Second)
		if took := time.Since(began); took >= time.Second {
			t.Errorf("leaving an idle stream took %v", took)
		}
		for range 20 {
			if _, err := a.Call(t.Context(), 2, 1, nil); !transport.Unsent(err) {
				t.Fatalf("a later call: %v", err)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}
