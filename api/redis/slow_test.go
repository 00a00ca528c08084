package redis

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// pipeClient is a Client for which the test says what the kernel reports.
type pipeClient struct {
	Client
	sock                    net.Conn
	readable, writable, cut atomic.Bool
}

func (*pipeClient) IsStranger() bool        { return false }
func (c *pipeClient) ReadWouldBlock() bool  { return !c.readable.Load() }
func (c *pipeClient) WriteWouldBlock() bool { return !c.writable.Load() }

func (*pipeClient) Trace(ctx context.Context) *traffic.Request { return &traffic.Request{Context: ctx} }

func (c *pipeClient) Cut() {
	c.cut.Store(true)
	_ = c.sock.Close()
}

// wantCutOnceBlocked checks that the client stays while its socket is ready, and is cut off soon afterwards.
func (c *pipeClient) wantCutOnceBlocked(t *testing.T, ready *atomic.Bool) {
	t.Helper()
	defer c.sock.Close()
	ready.Store(true)
	time.Sleep(time.Minute)
	if c.cut.Load() {
		t.Error("cut off although the node did not wait for the client")
	}
	ready.Store(false)
	time.Sleep(maxPause + 2*pauseCheck)
	if !c.cut.Load() {
		t.Error("a stalled client was not cut off")
	}
}

// inputWithFullPool returns an input that holds all of its pool, and the client's end of its connection.
func inputWithFullPool(t *testing.T) (*input, *pipeClient, net.Conn) {
	sock, peer := net.Pipe()
	ctx := budget.NewContext(t.Context(), budget.NewPool(1<<20))
	ctx.Claim.Set(1 << 20)
	in, client := new(input), &pipeClient{sock: sock}
	in.init(ctx, sock, client)
	return in, client, peer
}

func TestLateReadIsNotTheClientsFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, client, _ := inputWithFullPool(t)
		go in.read()
		client.wantCutOnceBlocked(t, &client.readable)
	})
}

func TestWaitForMemoryIsNotTheClientsFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, client, peer := inputWithFullPool(t)
		in.ctx.Claim.Set(2 * budget.Small)
		in.ctx.Claim.Pool.Add(1 << 20)
		go func() {
			time.Sleep(850 * time.Millisecond) // most of its lead
			_, _ = io.WriteString(peer, "*2\r\n$4\r\nECHO\r\n$1\r\na\r\n")
		}()
		if !in.read() || in.arrived[0].Skipped == nil || client.cut.Load() {
			t.Errorf("got %+v; cut off: %v", in.arrived, client.cut.Load())
		}
	})
}

// The client sends 80 KiB a second. Its claim already covers the arguments, so the node never waits for memory.
func TestLargeArgumentsDoNotRenewTheLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const args, size = 20, 40 << 10
		in, client, peer := inputWithFullPool(t)
		in.ctx.Claim.Reuse(0)
		go in.read()
		_, _ = fmt.Fprintf(peer, "*%d\r\n$4\r\nMSET\r\n", 1+args)
		for range args {
			_, _ = fmt.Fprintf(peer, "$%d\r\n%s\r\n", size, make([]byte, size))
			time.Sleep(500 * time.Millisecond)
		}
		if !client.cut.Load() {
			t.Error("a trickling client was not cut off")
		}
	})
}

func TestLateWriteIsNotTheClientsFault(t *testing.T) {
	for name, poolBytes := range map[string]int64{"the pool is full": 1 << 20, "the backlog is full": 1 << 30} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sock, _ := net.Pipe()
				out, client := new(output), &pipeClient{sock: sock}
				out.init(budget.NewPool(poolBytes), sock, client, out.awaitRoom)
				out.gathered = make([]byte, min(poolBytes, maxWaiting))
				go out.flush()
				client.wantCutOnceBlocked(t, &client.writable)
			})
		})
	}
}

func (*pipeClient) LastAwake() time.Time { return time.Now() }
