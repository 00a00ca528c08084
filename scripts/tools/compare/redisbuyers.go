package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
)

// withRedisPorts is a build of ringkv whose nodes have a Redis port.
type withRedisPorts struct{ system }

func (s withRedisPorts) layout(ctx context.Context, n int, dir string) ([]*node, error) {
	nodes, err := s.system.layout(ctx, n, dir)
	if err != nil {
		return nil, err
	}
	addrs, err := localcluster.FreeAddrs(ctx, n)
	if err != nil {
		return nil, err
	}
	for i, n := range nodes {
		n.redis = addrs[i]
		n.command = append(n.command, "--redis", n.redis)
	}
	return nodes, nil
}

// redisSale returns the trade of a saleFunc.
func redisSale(name, how string) trade {
	return trade{name: name, what: "sale from one stock by " + how, stocks: 1, by: []int64{-1}, order: true, noWallet: true}
}

// saleFunc takes 1 from a stock and writes the key of an order, in one transaction.
type saleFunc func(ctx context.Context, c *redis.Client, stock, order string) error

func sellByMulti(ctx context.Context, c *redis.Client, stock, order string) error {
	_, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error {
		p.Decr(ctx, stock)
		p.Set(ctx, order, "1", 0)
		return nil
	})
	return err
}

func sellByScript(ctx context.Context, c *redis.Client, stock, order string) error {
	const script = `
		if tonumber(redis.call("GET", KEYS[1])) <= 0 then return redis.error_reply("sold out") end
		redis.call("DECR", KEYS[1])
		redis.call("SET", KEYS[2], "1")
		return 1`
	return c.Eval(ctx, script, []string{stock, order}).Err()
}

// byRedis sends each sale once, to the Redis port of any node.
func byRedis(sell saleFunc) buyers {
	return func(ctx context.Context, c *cluster, tr *trade, l load) (*result, error) {
		var ports []*redis.Client
		defer func() {
			for _, port := range ports {
				_ = port.Close()
			}
		}()
		for _, n := range c.nodes {
			ports = append(ports, redis.NewClient(&redis.Options{Addr: n.redis, PoolSize: l.clients, MaxRetries: -1, ReadTimeout: buyerPatience}))
		}
		l.step = func(ctx context.Context, w *worker) error {
			err := sell(ctx, ports[w.rand.IntN(len(ports))], tr.key(kindStock, 0), tr.key(kindOrder, w.rand.Int()))
			if _, answered := errors.AsType[redis.Error](err); err == nil || answered && !redis.HasErrorPrefix(err, "UNKNOWN") {
				return err
			}
			return fmt.Errorf("%w: %w", api.ErrUnknownOutcome, err)
		}
		return l.run(ctx, c, []store{nil}) // the step uses no store
	}
}

// pipelineCommands is the length of the pipeline of the row pipeline.
const pipelineCommands = 20_000

func (cfg *config) measurePipelines(ctx context.Context, t *table, shops []shop) error {
	what := fmt.Sprintf("%d HINCRBY in one pipeline", pipelineCommands)
	for round := range cfg.rounds {
		err := alternate(t, what, round, shops, func(i int) (*result, error) {
			return sendLongPipeline(ctx, shops[i].(ringkvShop).cluster, fmt.Sprint("pipeline/", round))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// incrementInPipeline sends pipelineCommands increments of a hash. If the pipeline reaches its deadline, it sends the rest again.
func incrementInPipeline(ctx context.Context, port *redis.Client, key string) error {
	for left := pipelineCommands; left > 0; {
		pipeline := port.Pipeline()
		for range left {
			pipeline.HIncrBy(ctx, key, "count", 1)
		}
		replies, err := pipeline.Exec(ctx)
		if err == nil {
			break
		}
		executed := slices.IndexFunc(replies, func(reply redis.Cmder) bool { return reply.Err() != nil })
		if executed <= 0 || !redis.HasErrorPrefix(err, "ABORTED") {
			return err
		}
		left -= executed
	}
	return nil
}

// sendLongPipeline increments a field of the new hash key, and fails unless each command was applied once. It has the defaults of
// go-redis, which sends a pipeline again if its replies are late.
func sendLongPipeline(ctx context.Context, c *cluster, key string) (*result, error) {
	port := redis.NewClient(&redis.Options{Addr: c.nodes[0].redis})
	defer port.Close()
	before, err := c.cpu()
	if err != nil {
		return nil, err
	}
	start := time.Now()
	if err := incrementInPipeline(ctx, port, key); err != nil {
		return nil, err
	}
	took := time.Since(start)
	after, cpuErr := c.cpu()
	count, err := port.HGet(ctx, key, "count").Int()
	if err := errors.Join(cpuErr, err); err != nil {
		return nil, err
	}
	if count != pipelineCommands {
		return nil, fmt.Errorf("the field is %d, want %d", count, pipelineCommands)
	}
	used, _ := after.since(before)
	return &result{elapsed: took, serverCPU: used, ops: count, p99: took}, nil
}
