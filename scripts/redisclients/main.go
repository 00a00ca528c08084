// Command redisclients uses go-redis, and Go libraries for locks, limits and sessions, against the Redis port at the given address. It exits
// with 1 at the first wrong result. TestRedisPrograms in internal/test/systemtest runs it, and the other programs of this directory.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	log.SetFlags(log.Lshortfile)
	ctx := context.Background()
	c := redis.NewClient(&redis.Options{Addr: os.Args[1]})
	commands(ctx, c)
	transactions(ctx, c)
	useRedsync(ctx, c)
	useRedislock(ctx, c)
	useRedisRate(ctx, c)
	useThrottled(ctx, c)
	useSCS(ctx, os.Args[1])
}

func must[T any](v T, err error) T {
	if err != nil {
		_ = log.Output(2, err.Error())
		os.Exit(1)
	}
	return v
}

func want[T comparable](got, want T) {
	if got != want {
		_ = log.Output(2, "wrong result")
		log.Fatalf("got %v, want %v", got, want)
	}
}

func commands(ctx context.Context, c *redis.Client) {
	must(c.Set(ctx, "go:name", "Ann", time.Hour).Result())
	want(must(c.Get(ctx, "go:name").Result()), "Ann")
	want(must(c.TTL(ctx, "go:name").Result()) > 50*time.Minute, true)
	want(c.Get(ctx, "go:absent").Err(), error(redis.Nil))
	must(c.HSet(ctx, "go:user", "name", "Ann", "age", 7).Result())
	want(must(c.HGetAll(ctx, "go:user").Result())["age"], "7")
	keys, scan := 0, c.Scan(ctx, 0, "go:*", 1).Iterator()
	for scan.Next(ctx) {
		keys++
	}
	want(must(keys, scan.Err()), 2)
}

// transactions has four clients add to a counter by WATCH, GET and SET.
func transactions(ctx context.Context, c *redis.Client) {
	increment := func(tx *redis.Tx) error {
		n, err := tx.Get(ctx, "go:counter").Int()
		if err != nil && !errors.Is(err, redis.Nil) {
			return err
		}
		_, err = tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, "go:counter", n+1, 0).Err() })
		return err
	}
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for done := 0; done < 5; {
				if err := c.Watch(ctx, increment, "go:counter"); !errors.Is(err, redis.TxFailedErr) {
					done += must(1, err)
				}
			}
		})
	}
	clients.Wait()
	want(must(c.Get(ctx, "go:counter").Int()), 20)
}
