//go:build unix

package server

import (
	"context"
	"fmt"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api/redis/session"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// reportCPU returns a function that reports the CPU time of an operation, with that of the garbage collector. Unlike ns/op, it does not
// grow on a busy machine.
func reportCPU(b *testing.B) (report func()) {
	used := func() float64 {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
		return float64(u.Utime.Nano() + u.Stime.Nano())
	}
	before := used()
	return func() { b.ReportMetric((used()-before)/float64(b.N), "cpu-ns/op") }
}

// BenchmarkSampling measures all that a get pays for the busiest clients and the log of slow requests, on a busy node with 2,000 clients.
// The sampler of keys has its own benchmark in package executor.
func BenchmarkSampling(b *testing.B) {
	s := &Server{traffic: traffic.NewBoard()}
	addrs := make([]string, 2000)
	for i := range addrs {
		addrs[i] = fmt.Sprintf("10.0.%d.%d:4711", i/256, i%256)
	}
	limited, cancel := context.WithTimeout(b.Context(), time.Hour)
	defer cancel()
	get := func(claim *budget.Context, r context.Context) { // reports as the node does
		claim.Context = r
		traffic.Of(claim).Used(traffic.Keys{Read: 1, Bytes: 256})
	}
	b.Run("HTTP", func(b *testing.B) {
		r, m, claim := new(http.Request).WithContext(limited), &routeMetrics{traced: true}, new(budget.Context)
		c := echo.New().NewContext(r, nil)
		b.ReportAllocs()
		defer reportCPU(b)()
		for i := 0; b.Loop(); i++ {
			r.RemoteAddr = addrs[i%len(addrs)]
			c.SetRequest(r)
			traced := s.trace(c, m)
			if get(claim, c.Request().Context()); isSlow(traced, time.Millisecond) {
				b.Fatal("slow")
			}
		}
	})
	b.Run("Redis", func(b *testing.B) {
		c, claim := &redisClient{server: s}, new(budget.Context)
		b.ReportAllocs()
		defer reportCPU(b)()
		for i := 0; b.Loop(); i++ {
			c.addr = addrs[i%len(addrs)]
			get(claim, c.Begin(limited, 0))
			c.trace(&session.Report{Took: time.Millisecond}, http.StatusOK, 1)
		}
	})
}
