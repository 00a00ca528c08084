package measure

import (
	"context"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

var (
	expiryKeys    = flag.Int("expiry-keys", 0, "how many keys TestExpiryLateness lets expire together; 0: it does not run")
	expiryAfter   = flag.Duration("expiry-after", 60*time.Second, "time from the first write of those keys to their deadline")
	expiryWriters = flag.Int("expiry-writers", 32, "clients that put other keys meanwhile")
)

var expiredKeysLine = regexp.MustCompile(`(?m)^ringkv_expired_keys_total (\S+)$`)

// TestExpiryLateness reports how late the last of many keys with one deadline expires beside writers, on three nodes with 64 partitions and
// with one.
func TestExpiryLateness(t *testing.T) {
	if *expiryKeys == 0 {
		t.Skip("a measurement, not a test: give -expiry-keys a number, such as 1000000, on a quiet machine")
	}
	for _, partitions := range []string{"64", "1"} {
		t.Run("partitions="+partitions, func(t *testing.T) {
			f, c := fleet.StartCluster(t, 3, "--partitions", partitions)
			deadline := time.Now().Add(*expiryAfter)
			writeExpiring(t, c, deadline)
			f.Pause(time.Until(deadline) - time.Second)
			stop := startPuts(t, c)
			f.Pause(time.Until(deadline))
			for expiredKeys(f) < *expiryKeys && time.Since(deadline) < 2*time.Minute {
				f.Pause(50 * time.Millisecond)
			}
			late := time.Since(deadline).Round(10 * time.Millisecond)
			slowest := stop().Round(time.Millisecond)
			t.Logf("%d of %d keys have expired %v after their deadline; the slowest put took %v", expiredKeys(f), *expiryKeys, late, slowest)
		})
	}
}

// writeExpiring writes the keys. Each is due at the deadline plus at most the time of its request.
func writeExpiring(t *testing.T, c *client.Client, deadline time.Time) {
	const perRequest = 1000
	var g errgroup.Group
	g.SetLimit(4)
	for first := 0; first < *expiryKeys; first += perRequest {
		g.Go(func() error {
			ttl := time.Until(deadline).Truncate(time.Millisecond)
			if ttl < 2*time.Second {
				return fmt.Errorf("only %d keys were written in time: raise -expiry-after", first)
			}
			txn := client.NewTxn()
			for i := first; i < min(first+perRequest, *expiryKeys); i++ {
				txn.Put(fmt.Sprintf("session/{%d}/%d", first, i), make([]byte, 32), client.TTL(ttl))
			}
			_, err := c.Transact(t.Context(), txn)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
}

// startPuts starts the writers. stop ends them, and returns the time of the slowest put.
func startPuts(t *testing.T, c *client.Client) (stop func() time.Duration) {
	ctx, cancel := context.WithCancel(t.Context())
	slowest := make([]time.Duration, *expiryWriters+1) // one more, so that it is never empty
	var writers sync.WaitGroup
	for w := range *expiryWriters {
		writers.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				if _, err := c.Put(t.Context(), fmt.Sprint("writer/", w), nil); err != nil {
					t.Error(err)
					return
				}
				slowest[w] = max(slowest[w], time.Since(began))
			}
		})
	}
	return func() time.Duration {
		cancel()
		writers.Wait()
		return slices.Max(slowest)
	}
}

func expiredKeys(f *fleet.Fleet) (sum int) {
	for _, p := range f.Nodes {
		if line := expiredKeysLine.FindStringSubmatch(p.Metrics()); line != nil {
			n, _ := strconv.ParseFloat(line[1], 64)
			sum += int(n)
		}
	}
	return sum
}
