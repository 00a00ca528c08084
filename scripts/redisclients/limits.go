package main

import (
	"context"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
	"github.com/throttled/throttled/v2"
	goredisstore "github.com/throttled/throttled/v2/store/goredisstore.v9"
)

func useRedisRate(ctx context.Context, c *redis.Client) {
	limiter, allowed := redis_rate.NewLimiter(c), 0
	for range 5 {
		allowed += must(limiter.Allow(ctx, "go:project", redis_rate.PerHour(3))).Allowed
	}
	want(allowed, 3)
}

func useThrottled(ctx context.Context, c *redis.Client) {
	store := must(goredisstore.NewCtx(c, "throttled:"))
	limiter := must(throttled.NewGCRARateLimiterCtx(store, throttled.RateQuota{MaxRate: throttled.PerHour(1), MaxBurst: 4}))
	for i := range 20 {
		limited, _, err := limiter.RateLimitCtx(ctx, "Ann", 1)
		want(must(limited, err), i >= 5)
	}

	// The library recognizes an expired key by the text of its script's error.
	want(must(store.CompareAndSwapWithTTL(ctx, "absent", 1, 2, 0)), false)
}
