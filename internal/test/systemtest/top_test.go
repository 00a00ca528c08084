package systemtest

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestTopNamesTheNoisyProgram runs five programs on real nodes. One of them begins to write many random keys, so no key is hot.
// TestNoisyProgramIsNamedFirst of the Redis port bounds the time, for more kinds of noise.
func TestTopNamesTheNoisyProgram(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := newSecuredFleet(t, 3)
	operator := f.StartAll()
	tlsConfig, _ := fleet.Credentials()
	ctx, stop := context.WithCancel(t.Context())
	rng := newRand(t)
	var programs sync.WaitGroup
	defer programs.Wait()
	defer stop()
	run := func(name string, keysAtOnce int) {
		token, err := operator.CreateToken(ctx, api.TokenRequest{Name: name, Write: []string{name}})
		if err != nil {
			t.Fatal(err)
		}
		c, err := client.New(client.Config{Nodes: f.Addrs(), TLS: tlsConfig, Token: token.Token})
		if err != nil {
			t.Fatal(err)
		}
		programs.Go(func() { putRandomKeys(ctx, c, rng, name, keysAtOnce) })
	}
	top := func() (shown struct{ Clients []api.ClientLoad }) {
		if err := json.Unmarshal([]byte(f.Ringkv("top", "--json")), &shown); err != nil {
			t.Fatal(err)
		}
		return shown
	}

	for _, name := range []string{"shop", "billing", "mailer", "parcels"} {
		run(name, 1)
	}
	f.Within(fleet.Patience, "top to show the calm programs", func() bool { return len(top().Clients) >= 4 })
	run("crawler", 100)
	began := time.Now()
	f.Within(fleet.Patience, "top to name the crawler first", func() bool {
		clients := top().Clients
		return len(clients) >= 5 && clients[0].Name == "crawler" && clients[0].Share > 0.5
	})
	t.Logf("top names it first after %v", time.Since(began).Round(10*time.Millisecond))
}

// putRandomKeys writes so many keys ten times a second until ctx ends, and closes c.
func putRandomKeys(ctx context.Context, c *client.Client, rng *rand.Rand, prefix string, keysAtOnce int) {
	defer c.Close()
	keys := make([]client.KeyValue, keysAtOnce)
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		for i := range keys {
			keys[i] = client.KeyValue{Key: fmt.Sprint(prefix, ":", rng.Uint32()), Value: []byte("x")}
		}
		_, _ = c.PutMany(ctx, keys) // the test fails if too few arrive
	}
}
