package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	r := redis.NewClient(&redis.Options{Addr: "127.0.0.1:PORT", SETTINGS})
	p := r.Pipeline()
	p.IncrBy(ctx, "KEY", 7001)
	p.Get(ctx, "KEY")
	_, err := p.Exec(ctx)
	if _, ok := errors.AsType[net.Error](err); ok || errors.Is(err, io.EOF) {
		fmt.Println("failed")
	}
	fmt.Println(r.Get(ctx, "KEY").Val())
}
