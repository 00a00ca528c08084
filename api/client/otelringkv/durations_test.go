package otelringkv_test

import (
	"context"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/ringkv/ringkv/api/client"
)

// A worker follows a journal for ten minutes, and is then shut down. Each of its requests takes about a millisecond.
func TestFollowIsNoDatabaseOperationOfTenMinutes(t *testing.T) {
	inScene(t, func(s *scene) {
		c := s.shop()
		_, err := c.Transact(s.t.Context(), client.NewTxn().Append("private/{j}", []byte("x")))
		s.must(err)
		s.spans.Reset()
		ctx, stop := context.WithCancel(s.t.Context())
		defer stop()
		time.AfterFunc(10*time.Minute-time.Second, func() {
			if len(s.spans.Ended()) == 0 {
				t.Errorf("after ten minutes of reading, the follower has exported no span")
			}
		})
		time.AfterFunc(10*time.Minute, stop)
		for range c.Follow(ctx, "private/{j}", client.JournalPosition{}) {
		}
		for _, span := range s.spans.Ended() {
			if took := span.EndTime().Sub(span.StartTime()); took > time.Minute || span.Status().Code == codes.Error {
				t.Errorf("the span %q has lasted %v, and has the status %v", span.Name(), took, span.Status())
			}
		}
		for _, m := range s.collect().ScopeMetrics[0].Metrics {
			if h, ok := m.Data.(metricdata.Histogram[float64]); ok {
				for _, p := range h.DataPoints {
					if op, _ := p.Attributes.Value("db.operation.name"); p.Sum > 60 {
						t.Errorf("%s has %.0f s for %d calls of %q", m.Name, p.Sum, p.Count, op.String())
					}
				}
			}
		}
	})
}

func TestWaitForALockIsOneAttempt(t *testing.T) {
	inScene(t, func(s *scene) {
		c := s.shop()
		_, err := c.Lock(s.t.Context(), "private/lock")
		s.must(err)
		s.spans.Reset()
		ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second)
		defer cancel()
		if _, err := c.Lock(ctx, "private/lock"); err == nil {
			t.Fatal("the lock was acquired twice")
		}
		if attempts := text(s.spans.Ended()[0], "ringkv.attempts"); attempts != "1" {
			t.Errorf("%s attempts", attempts)
		}
	})
}
