package systemtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// startRedisNodes starts three nodes, and returns a client with the defaults of go-redis for each.
func startRedisNodes(t *testing.T, flags ...string) (clients []*redis.Client) {
	f := fleet.New(t, 3)
	f.Extra = flags
	f.OpenRedisPorts()
	f.StartAll()
	for _, n := range f.Nodes {
		opts := &redis.Options{Addr: n.Redis}
		if n.Secured {
			opts.TLSConfig, opts.Password = fleet.Credentials()
		}
		c := redis.NewClient(opts)
		t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	return clients
}

// TestRedisPipelineWithALongerDeadline: a client that waits for its replies may send far more than fits into the default deadline.
func TestRedisPipelineWithALongerDeadline(t *testing.T) {
	tier.Search(t)
	c := startRedisNodes(t, "--redis-pipeline-deadline", "9m")[0].WithTimeout(10 * time.Minute)
	pipeline := c.Pipeline()
	for n := range 200_000 {
		pipeline.HIncrBy(t.Context(), fmt.Sprint("account:", n%500), "balance", 1)
	}
	if _, err := pipeline.Exec(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, err := c.HGet(t.Context(), "account:7", "balance").Result(); got != "400" {
		t.Errorf("the balance is %q, %v", got, err)
	}
}

// TestRedisPipelinesAreAppliedOnce: go-redis sends a whole pipeline again if its last reply is late, and reports no error.
func TestRedisPipelinesAreAppliedOnce(t *testing.T) {
	tier.Search(t)
	const getAndSet = "return redis.call('SET', KEYS[1], (redis.call('GET', KEYS[1]) or 0) + 1)"
	clients, ctx := startRedisNodes(t), t.Context()
	for i, tc := range []struct {
		name, want string
		commands   func(key string) [][]any
	}{
		{"SET NX and INCR", "1", func(key string) [][]any { return [][]any{{"SET", key, 0, "NX", "EX", 3600}, {"INCR", key}} }},
		{"two APPENDs", "ab", func(key string) [][]any { return [][]any{{"APPEND", key, "a"}, {"APPEND", key, "b"}} }},
		{"a script", "1", func(key string) [][]any { return [][]any{{"EVAL", getAndSet, 1, key}} }},
		{"MULTI", "1", func(key string) [][]any { return [][]any{{"MULTI"}, {"INCR", key}, {"EXPIRE", key, 3600}, {"EXEC"}} }},
	} {
		c, keys := clients[i%len(clients)], make([]string, 2000)
		pipeline := c.Pipeline()
		for n := range keys {
			keys[n] = fmt.Sprint(tc.name, n)
			for _, command := range tc.commands(keys[n]) {
				pipeline.Do(ctx, command...)
			}
		}
		began := time.Now()
		_, err := pipeline.Exec(ctx)
		t.Logf("%s: %v", tc.name, time.Since(began).Round(time.Millisecond))
		values, readErr := c.MGet(ctx, keys...).Result()
		if err := errors.Join(err, readErr); err != nil {
			t.Fatalf("%s: %v", tc.name, err)
		}
		if wrong := slices.DeleteFunc(values, func(v any) bool { return v == tc.want }); len(wrong) > 0 {
			t.Errorf("%s: %d keys are not %q, such as %v", tc.name, len(wrong), tc.want, wrong[0])
		}
	}
}

// TestRedisBank has three tellers and an auditor at each node, on eight accounts. No command may fail, not even with ABORTED.
func TestRedisBank(t *testing.T) {
	tier.Search(t)
	const transfersEach = 150
	clients, ctx, rng := startRedisNodes(t), t.Context(), seed.Rand(t)
	accounts := []string{"a0", "a1", "a2", "a3", "a4", "a5", "a6", "a7"}
	for _, account := range accounts {
		if err := clients[0].Set(ctx, account, 0, 0).Err(); err != nil {
			t.Fatal(err)
		}
	}
	var tellers, auditors sync.WaitGroup
	var closed atomic.Bool
	var audits atomic.Int64
	booked := make([]atomic.Int64, len(accounts))
	for _, c := range clients {
		for name, transfer := range redisTellers {
			tellers.Go(func() {
				for i := 0; i < transfersEach && !t.Failed(); i++ {
					pair := rng.Perm(len(accounts))
					if err := transfer(ctx, c, accounts[pair[0]], accounts[pair[1]]); err != nil {
						t.Errorf("transfer by %s: %v", name, err)
					}
					booked[pair[0]].Add(-1)
					booked[pair[1]].Add(1)
				}
			})
		}
		auditors.Go(func() {
			for !closed.Load() && !t.Failed() {
				for name, audit := range redisAuditors {
					values, err := audit(ctx, c, accounts)
					if _, sum := parseBalances(values); err != nil || len(values) != len(accounts) || sum != 0 {
						t.Errorf("audit by %s: %v, %v", name, values, err)
					}
					audits.Add(1)
				}
			}
		})
	}
	tellers.Wait()
	closed.Store(true)
	auditors.Wait()
	if t.Failed() {
		return
	}
	values, err := clients[0].MGet(ctx, accounts...).Result()
	if err != nil {
		t.Fatal(err)
	}
	balances, _ := parseBalances(values)
	for i, balance := range balances {
		if balance != booked[i].Load() {
			t.Errorf("%s has %d, and the tellers have booked %d", accounts[i], balance, booked[i].Load())
		}
	}
	t.Logf("%d transfers beside %d audits", len(clients)*len(redisTellers)*transfersEach, audits.Load())
}

func parseBalances(values []any) (balances []int64, sum int64) {
	for _, value := range values {
		n, _ := strconv.ParseInt(fmt.Sprint(value), 10, 64)
		balances = append(balances, n)
		sum += n
	}
	return balances, sum
}

// redisTellers each move 1 between two accounts.
var redisTellers = map[string]func(ctx context.Context, c *redis.Client, from, to string) error{
	"WATCH": func(ctx context.Context, c *redis.Client, from, to string) error {
		for {
			err := c.Watch(ctx, func(tx *redis.Tx) error {
				values, err := tx.MGet(ctx, from, to).Result()
				if err != nil {
					return err
				}
				balances, _ := parseBalances(values)
				_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.MSet(ctx, from, balances[0]-1, to, balances[1]+1).Err() })
				return err
			}, from, to)
			if !errors.Is(err, redis.TxFailedErr) {
				return err
			}
		}
	},
	"script": func(ctx context.Context, c *redis.Client, from, to string) error {
		return c.Eval(ctx, "redis.call('DECR', KEYS[1]) return redis.call('INCR', KEYS[2])", []string{from, to}).Err()
	},
	"MULTI": func(ctx context.Context, c *redis.Client, from, to string) error {
		p := c.TxPipeline()
		p.Decr(ctx, from)
		p.Incr(ctx, to)
		_, err := p.Exec(ctx)
		return err
	},
}

// redisAuditors each read all accounts at one moment.
var redisAuditors = map[string]func(ctx context.Context, c *redis.Client, accounts []string) ([]any, error){
	"MGET": func(ctx context.Context, c *redis.Client, accounts []string) ([]any, error) {
		return c.MGet(ctx, accounts...).Result()
	},
	"script": func(ctx context.Context, c *redis.Client, accounts []string) ([]any, error) {
		return c.Eval(ctx, "local all = {} for i, k in ipairs(KEYS) do all[i] = redis.call('GET', k) end return all", accounts).Slice()
	},
	"MULTI": func(ctx context.Context, c *redis.Client, accounts []string) (values []any, err error) {
		p := c.TxPipeline()
		for _, account := range accounts {
			p.Get(ctx, account)
		}
		replies, err := p.Exec(ctx)
		for _, reply := range replies {
			values = append(values, reply.(*redis.StringCmd).Val())
		}
		return values, err
	},
}
