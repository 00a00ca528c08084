package cluster

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
)

func TestHealthNamesANodeThatIsThrottledForMinutes(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		var total atomic.Int64
		total.Store(int64(time.Hour)) // the cgroup is older than the node
		c := newTestCluster(t, 2, slowTicks, func(c *Config) {
			if c.Name == "n2" {
				c.CPUThrottled = func() time.Duration { return time.Duration(total.Load()) }
			}
		})
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1500 * time.Millisecond))) // never at the moment that a step ends
		for _, phase := range []struct {
			seconds, percent int
			named            bool
		}{{60, 80, false}, {20, 20, false}, {100, 80, false}, {40, 80, true}, {20, 0, false}} {
			for range phase.seconds {
				time.Sleep(time.Second)
				total.Add(int64(phase.percent) * int64(time.Second) / 100)
			}
			report, err := c.nodes[0].Health(t.Context())
			c.must("health", err)
			named := slices.ContainsFunc(report.Problems, func(p health.Problem) bool {
				return p.Code == "cpu_throttled" && p.Subject == "n2" && time.Since(p.Since) >= 2*time.Minute
			})
			if share := c.nodes[1].Local(t.Context()).ThrottledShare; named != phase.named || share != float64(phase.percent)/100 {
				t.Errorf("after %+v: the metric is %v, and health has %+v", phase, share, report.Problems)
			}
		}
	})
}
