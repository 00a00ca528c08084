package redissource

import (
	"bytes"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

var keysFlag = flag.Int("keys", 3000, "keys of TestMoveIn, a multiple of 1000")

const pipelineKeys = 500

// TestMoveIn imports keys of all types in two databases into three nodes. Each key must have the type, the value and the deadline at the
// Redis port that it has in Redis. Both databases have the same names.
func TestMoveIn(t *testing.T) {
	r, f := startRedis(t), fleet.New(t, 3)
	f.OpenRedisPorts()
	f.StartAll()
	databases, rng := []int{0, 11}, rand.New(rand.NewPCG(1, 2))
	for _, db := range databases {
		pipe := connect(t, r.addr, db).Pipeline()
		for i := range *keysFlag / 2 {
			pipe.Do(t.Context(), creation(rng, i)...)
			if i%3 == 0 {
				pipe.PExpire(t.Context(), keyName(i), 24*time.Hour+time.Duration(rng.Int64N(int64(1000*time.Hour))))
			}
			if (i+1)%pipelineKeys == 0 {
				_, err := pipe.Exec(t.Context())
				must(t, err)
			}
		}
	}
	start := time.Now()
	peak := importWithPeak(f, r.url)
	took := time.Since(start)
	expect(f, "count --timeout 1h", 0, fmt.Sprintln(*keysFlag))
	var latest time.Duration
	for i, db := range databases {
		source, port := connect(t, r.addr, db), connect(t, f.Nodes[i].Redis, db)
		for from := 0; from < *keysFlag/2; from += pipelineKeys {
			latest = max(latest, compare(f, source, port, from))
		}
	}
	// The bound grows with the run, so that a slow machine passes.
	if bound := time.Since(start) + time.Minute; latest > bound {
		t.Errorf("a deadline is %v later than in Redis", latest)
	}
	t.Logf("%d keys in %v; peak memory of the command: %s; deadlines at most %v later", *keysFlag, took.Round(time.Millisecond), peak, latest)
}

func keyName(i int) string {
	return fmt.Sprint([]string{"user:", "\x00\xff\r\n", "grüße /../", "{tag}", ""}[i%5], i)
}

// creation returns the command that creates a key. A few collections are too large for the compact encodings of Redis.
func creation(rng *rand.Rand, i int) []any {
	text := func() any {
		return []any{"", rng.Int64(), rng.IntN(100), "3:\x00\xfe,", strings.Repeat("x", rng.IntN(200))}[rng.IntN(5)]
	}
	args := []any{[]string{"SET", "HSET", "SADD", "ZADD"}[i%4], keyName(i)}
	members := 1 + rng.IntN(6)
	if i%1000 < 4 {
		members = 1000
	}
	for range members {
		switch args[0] {
		case "SET":
			return append(args, text())
		case "HSET":
			args = append(args, text())
		case "ZADD":
			args = append(args, []any{"inf", "-inf", 0, 0.1, rng.Int64(), math.Ldexp(rng.NormFloat64(), rng.IntN(200)-100)}[rng.IntN(6)])
		}
		args = append(args, text())
	}
	return args
}

// importWithPeak returns the peak memory of the command, on Linux. That of getrusage would include the memory of this process.
func importWithPeak(f *fleet.Fleet, url string) string {
	var out bytes.Buffer
	cmd := f.Command(f.T.Context(), f.Nodes, "import", url)
	cmd.Stdout, cmd.Stderr = &out, &out
	must(f.T, cmd.Start())
	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()
	peak, pattern := "unknown", regexp.MustCompile(`VmHWM:\s*(.*)`)
	for {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
		if m := pattern.FindSubmatch(status); m != nil {
			peak = string(m[1])
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case err := <-ended:
			if err != nil || out.String() != fmt.Sprintf("imported %d keys (Redis)\n", *keysFlag) {
				f.T.Fatalf("%v: %s", err, &out)
			}
			return peak
		}
	}
}

// compare checks the keys of one pipeline, and returns by how much a TTL is longer at the port. It asks the port first, so none may be shorter.
func compare(f *fleet.Fleet, source, port *redis.Client, from int) (latest time.Duration) {
	got, want := describe(f, port, from), describe(f, source, from)
	for i := range want {
		g, w := valueOf(got[i]), valueOf(want[i])
		if ttl, ok := w.(time.Duration); ok && ttl > 0 && g.(time.Duration) >= ttl {
			latest = max(latest, g.(time.Duration)-ttl)
		} else if !reflect.DeepEqual(g, w) {
			f.T.Fatalf("%q: the port has %v, Redis %v", want[i].Args(), g, w)
		}
	}
	return latest
}

func describe(f *fleet.Fleet, c *redis.Client, from int) (replies []redis.Cmder) {
	ctx := f.T.Context()
	var err error
	f.Eventually("a pipeline is answered in time", func() bool {
		pipe := c.Pipeline()
		for i := from; i < from+pipelineKeys; i++ {
			key := keyName(i)
			pipe.Do(ctx, "TYPE", key)
			pipe.PTTL(ctx, key)
			switch i % 4 {
			case 0:
				pipe.Do(ctx, "GET", key)
			case 1:
				pipe.HGetAll(ctx, key)
			case 2:
				pipe.SMembersMap(ctx, key)
			case 3:
				pipe.ZRangeWithScores(ctx, key, 0, -1)
			}
		}
		replies, err = pipe.Exec(ctx)
		return !redis.HasErrorPrefix(err, "ABORTED")
	})
	must(f.T, err)
	return replies
}

func valueOf(reply redis.Cmder) any {
	switch reply := reply.(type) {
	case *redis.DurationCmd:
		return reply.Val()
	case *redis.MapStringStringCmd:
		return reply.Val()
	case *redis.StringStructMapCmd:
		return reply.Val()
	case *redis.ZSliceCmd:
		return reply.Val()
	}
	return reply.(*redis.Cmd).Val()
}
