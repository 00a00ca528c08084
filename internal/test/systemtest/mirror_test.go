package systemtest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestMirror kills one node after the other while clients write, delete and let keys expire. It shows that a Mirror ends up with
// exactly the keys of the cluster.
func TestMirror(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testMirror, fleet.Mixed, fleet.Today, fleet.Secured)
}

func testMirror(t *testing.T) {
	f := fleet.New(t, 3)
	for i := range 3 {
		f.Start(i)
		f.Ready(i)
	}
	c := f.Client()
	defer c.Close()
	m, err := c.Mirror(t.Context(), "m/")
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()

	rng := newRand(t)
	for victim := range 3 {
		writing, stop := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		for range 4 {
			writers.Go(func() { churn(writing, t, c, rng) })
		}
		next := m.Changed()
		f.Nodes[victim].Kill()
		<-next // the copy follows the remaining nodes
		f.Start(victim)
		f.Ready(victim)
		stop()
		writers.Wait()
		f.Eventually("the copy equals the listing", func() bool {
			want, err := listed(t.Context(), c)
			return err == nil && want == mirrored(m) && strings.Contains(want, "m/")
		})
	}
}

// churn changes random keys until ctx ends.
func churn(ctx context.Context, t *testing.T, c *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		key := fmt.Sprint("m/", rng.IntN(200))
		var err error
		switch rng.IntN(4) {
		case 0:
			err = c.Delete(ctx, key)
		case 1:
			_, err = c.Put(ctx, key, []byte("brief"), client.TTL(time.Duration(1+rng.IntN(500))*time.Millisecond))
		default:
			_, err = c.Transact(ctx, client.NewTxn().Put(key, []byte("x")).Put("m/last", []byte(key)))
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, client.ErrUnknownOutcome) && !errors.Is(err, client.ErrUnavailable) && !errors.Is(err, client.ErrConflict) {
			t.Error(err)
		}
	}
}

func listed(ctx context.Context, c *client.Client) (string, error) {
	var b strings.Builder
	for it, err := range c.List(ctx, client.ListOptions{Prefix: "m/"}) {
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&b, "%s=%s@%d ", it.Key, it.Value, it.Version)
	}
	return b.String(), nil
}

func mirrored(m *client.Mirror) string {
	var b strings.Builder
	for it := range m.All() {
		fmt.Fprintf(&b, "%s=%s@%d ", it.Key, it.Value, it.Version)
	}
	return b.String()
}
