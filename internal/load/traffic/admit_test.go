package traffic_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// A client gives up reads that wait for a frozen node, and sends others. Those must not keep their shares for as long as it has waited.
func TestAbandonedRequestsProlongNoShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := traffic.NewBoard()
		b.Gate = admission.New(func() admission.Capacity { return admission.Capacity{Cores: 1} })
		start := func(ctx context.Context) *traffic.Request {
			r := &traffic.Request{Context: ctx, Board: b}
			if _, err := r.Admit(r, admission.Get, traffic.Keys{Read: 1}, time.Minute); err != nil {
				t.Fatal(err)
			}
			return r
		}
		ctx, giveUp := context.WithCancel(t.Context())
		first := start(ctx)
		time.Sleep(3 * time.Second)
		giveUp()
		first.End()

		began := time.Now()
		for range 2000 {
			defer start(t.Context()).End()
		}
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("2,000 waiting reads have blocked their client for %v", took)
		}
	})
}
