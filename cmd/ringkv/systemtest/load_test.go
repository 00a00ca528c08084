package systemtest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/register"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

// load runs clients that read and write keys and records the history. It changes to new keys regularly, to limit the
// length of each key's history.
type load struct {
	f       *fleet.Fleet
	history history
	keys    int           // number of keys in use at a time
	every   time.Duration // how long each set of keys is used

	acked   atomic.Int64 // acknowledged writes
	unknown atomic.Int64
	refused atomic.Int64 // failed requests that had no effect

	mu   sync.Mutex
	all  map[string]bool // all keys that were ever used
	errs []error         // the first of the refused requests' errors
}

func newLoad(f *fleet.Fleet, keys int, every time.Duration) *load {
	return &load{f: f, keys: keys, every: every, history: history{begun: time.Now(), ops: make(map[string][]register.Op)}, all: make(map[string]bool)}
}

// run runs n clients until ctx ends.
func (l *load) run(ctx context.Context, n int) {
	var wg sync.WaitGroup
	for id := range n {
		wg.Go(func() {
			c := l.f.Client()
			defer c.Close()
			rng := rand.New(rand.NewPCG(uint64(id), 1))
			for i := 0; ctx.Err() == nil; i++ {
				l.step(c, id, i, rng)
			}
		})
	}
	wg.Wait()
}

func (l *load) step(c *client.Client, id, i int, rng *rand.Rand) {
	epoch := time.Since(l.history.begun) / l.every
	key := fmt.Sprintf("load/%d/%d", epoch, rng.IntN(l.keys))
	l.mu.Lock()
	l.all[key] = true
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	value := fmt.Sprintf("%d-%d", id, i)
	switch n := rng.IntN(10); {
	case n < 4:
		l.get(ctx, c, id, key)
	case n < 8:
		l.put(ctx, c, id, key, value, 0)
	case n < 9:
		if item, found := l.get(ctx, c, id, key); found {
			l.put(ctx, c, id, key, value, item.Version)
		}
	default:
		l.delete(ctx, c, id, key)
	}
}

func (l *load) get(ctx context.Context, c *client.Client, id int, key string) (client.Item, bool) {
	done := l.history.begin(id, key, register.Request{Kind: register.Get})
	item, err := c.Get(ctx, key)
	switch {
	case err == nil:
		done(register.Response{Status: register.Found, Value: string(item.Value), Version: uint64(item.Version)})
		return item, true
	case errors.Is(err, client.ErrNotFound):
		done(register.Response{Status: register.Absent})
	default:
		l.refuse(err) // a failed read is not part of the history
	}
	return client.Item{}, false
}

// put is conditional unless match is 0.
func (l *load) put(ctx context.Context, c *client.Client, id int, key, value string, match api.Version) {
	in := register.Request{Kind: register.Put, Value: value}
	var opts []client.PutOption
	if match != 0 {
		in.Cond, in.Version = register.IfVersion, uint64(match)
		opts = append(opts, client.IfMatch(match))
	}
	done := l.history.begin(id, key, in)
	res, err := c.Put(ctx, key, []byte(value), opts...)
	l.wrote(done, uint64(res.Version), err)
}

func (l *load) delete(ctx context.Context, c *client.Client, id int, key string) {
	done := l.history.begin(id, key, register.Request{Kind: register.Delete})
	l.wrote(done, 0, c.Delete(ctx, key))
}

func (l *load) wrote(done func(register.Response), version uint64, err error) {
	switch {
	case err == nil:
		l.acked.Add(1)
		done(register.Response{Status: register.Done, Version: version})
	case errors.Is(err, client.ErrConditionFailed):
		done(register.Response{Status: register.Refused})
	case errors.Is(err, client.ErrUnknownOutcome):
		l.unknown.Add(1)
		done(register.Response{Status: register.Unknown})
	default:
		l.refuse(err)
	}
}

// refuse counts a failed request that had no effect.
func (l *load) refuse(err error) {
	l.refused.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.errs) < 5 {
		l.errs = append(l.errs, err)
	}
}

// readAll reads every key that was used, so that the history ends with the stored values.
func (l *load) readAll(ctx context.Context) error {
	c := l.f.Client()
	defer c.Close()
	for key := range l.all {
		before := l.refused.Load()
		l.get(ctx, c, 1<<20, key)
		if l.refused.Load() != before {
			return fmt.Errorf("read %s at the end: %w", key, l.errs[0])
		}
	}
	return nil
}
