package main

import (
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

func useRedsync(ctx context.Context, c *redis.Client) {
	mutexes := redsync.New(goredis.NewPool(c))
	first, second := mutexes.NewMutex("go:lock", redsync.WithExpiry(time.Hour)), mutexes.NewMutex("go:lock", redsync.WithExpiry(time.Hour))
	want(first.LockContext(ctx), nil)
	want(errors.As(second.TryLockContext(ctx), new(*redsync.ErrTaken)), true)
	want(must(first.ExtendContext(ctx)), true)
	want(must(first.UnlockContext(ctx)), true)
	want(second.LockContext(ctx), nil)
}

func useRedislock(ctx context.Context, c *redis.Client) {
	locks := redislock.New(c)
	first := must(locks.ObtainMulti(ctx, []string{"bsm:a", "bsm:b"}, time.Hour, nil))
	_, err := locks.ObtainMulti(ctx, []string{"bsm:c", "bsm:b"}, time.Hour, nil)
	want(err, redislock.ErrNotObtained)
	must(locks.Obtain(ctx, "bsm:c", time.Hour, nil)) // the refused attempt took no key

	// The holder's token obtains the lock again.
	must(locks.ObtainMulti(ctx, first.Keys(), time.Hour, &redislock.Options{Token: first.Token()}))
	want(first.Refresh(ctx, 3*time.Hour, nil), nil)
	want(must(first.TTL(ctx)) > 2*time.Hour, true)

	// After the expiry, the former holder cannot release its successor's lock.
	want(first.Refresh(ctx, 3*time.Second, nil), nil)
	time.Sleep(3100 * time.Millisecond)
	second := must(locks.ObtainMulti(ctx, first.Keys(), time.Hour, nil))
	want(first.Release(ctx), redislock.ErrLockNotHeld)
	want(second.Release(ctx), nil)
	want(must(c.Exists(ctx, first.Keys()...).Result()), 0)
}
