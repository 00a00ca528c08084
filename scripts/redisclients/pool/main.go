// Command pool counts through one default go-redis client in five ways at once, until its input ends. For each call it prints the key,
// and the new count or the error.
//
//	pool ADDR [TOKEN_FILE]
//
// With a token it uses TLS, and trusts the authority in SSL_CERT_FILE.
package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	options := &redis.Options{Addr: os.Args[1]}
	if len(os.Args) > 2 {
		options.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS13}
		options.CredentialsProviderContext = func(context.Context) (string, string, error) {
			token, err := os.ReadFile(os.Args[2])
			return "", string(token), err
		}
	}
	ctx, r := context.Background(), redis.NewClient(options)
	script := redis.NewScript(`return redis.call("INCR", KEYS[1])`)
	for key, count := range map[string]func(string) (int64, error){
		"go:incr":     func(key string) (int64, error) { return r.Incr(ctx, key).Result() },
		"go:script":   func(key string) (int64, error) { return script.Run(ctx, r, []string{key}).Int64() },
		"go:multi":    func(key string) (int64, error) { return pipeline(ctx, r.TxPipeline(), key, 1) },
		"go:pipeline": func(key string) (int64, error) { return pipeline(ctx, r.Pipeline(), key, 1) },
		"go:large":    func(key string) (int64, error) { return pipeline(ctx, r.Pipeline(), key, 100) },
	} {
		go repeat(key, count)
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func repeat(key string, count func(string) (int64, error)) {
	for range time.Tick(50 * time.Millisecond) {
		if n, err := count(key); err != nil {
			fmt.Println(key, "error", err)
		} else {
			fmt.Println(key, n)
		}
	}
}

// pipeline increments key, and then sends so many kilobytes and another write.
func pipeline(ctx context.Context, p redis.Pipeliner, key string, kilobytes int) (int64, error) {
	count := p.Incr(ctx, key)
	for range kilobytes {
		p.Echo(ctx, strings.Repeat("x", 1000))
	}
	p.Set(ctx, key+":last", 1, 0)
	_, err := p.Exec(ctx)
	return count.Val(), err
}
