// Command pipeline sends 20,000 HINCRBY in one pipeline to the Redis port at the given address, and exits with 1 unless each was applied
// once. It has the defaults of go-redis, which sends a pipeline again if its replies are late. TestCrowds in internal/test/measure runs it.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	const commands = 20_000
	log.SetFlags(0)
	ctx := context.Background()
	c := redis.NewClient(&redis.Options{Addr: os.Args[1]})
	pipeline := c.Pipeline()
	for range commands {
		pipeline.HIncrBy(ctx, "pipeline", "count", 1)
	}
	began := time.Now()
	_, err := pipeline.Exec(ctx)
	took := time.Since(began)
	count, readErr := c.HGet(ctx, "pipeline", "count").Int()
	log.Printf("%d HINCRBY took %.2f s, and the field is %d", commands, took.Seconds(), count)
	if err := errors.Join(err, readErr); err != nil {
		log.Fatal(err)
	}
	if count != commands {
		os.Exit(1)
	}
}
