package serve

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"
)

// exampleRedis is the usual address of a Redis server.
const exampleRedis = "127.0.0.1:6379"

// redisConfig is the part of Config for the Redis port.
type redisConfig struct {
	Redis                 string // host:port to listen on; empty: the port is closed
	RedisFlush            bool
	RedisPipelineDeadline time.Duration
}

func (c *redisConfig) flags(fs *pflag.FlagSet) {
	fs.StringVar(&c.Redis, "redis", "", "host:port to listen on for Redis clients, such as "+exampleRedis+" (default: none)")
	fs.BoolVar(&c.RedisFlush, "redis-flush", false, "allow FLUSHDB on the Redis port, which deletes all keys that its client may read and write")
	fs.DurationVar(&c.RedisPipelineDeadline, "redis-pipeline-deadline", defaultPipelineDeadline,
		"end a Redis pipeline with ABORTED after this time, unless it has only reads and unconditional writes such as SET; raise it only if no client resends commands")
}

// checkRedis checks the address like those of listens. Nobody is told this one, so it needs no --advertise.
func (c *Config) checkRedis() error {
	if c.Redis == "" {
		if c.RedisFlush {
			return errors.New("--redis-flush is for the Redis port: open that with --redis, or leave the flag out")
		}
		if c.RedisPipelineDeadline != defaultPipelineDeadline {
			return errors.New("--redis-pipeline-deadline is for the Redis port: open that with --redis, or leave the flag out")
		}
		return nil
	}
	if c.RedisPipelineDeadline < defaultPipelineDeadline {
		return fmt.Errorf("--redis-pipeline-deadline %v: want %v or more, because a single command may need that long",
			c.RedisPipelineDeadline, defaultPipelineDeadline)
	}
	for _, l := range c.listens() {
		if l.addr == c.Redis {
			return fmt.Errorf("%s and --redis are both %s: they need different ports", l.flag, l.addr)
		}
	}
	_, err := c.checkExposed("--redis", c.Redis)
	return err
}
