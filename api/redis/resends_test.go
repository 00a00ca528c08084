//go:build unix

package redis_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// pattern is some commands on the keys with a number. The reply to the last acknowledges an increment of the counter, if it has one.
type pattern struct {
	commands string // separated by semicolons; # is the number, and @ another one
	counter  string // the command that reads it
}

var (
	hashCounts  = pattern{"HINCRBY h# n 1", "HGET h# n"}
	multiCounts = pattern{"MULTI;HINCRBY h# n 1;EXPIRE h# 6000;EXEC", "HGET h# n"}
	blindCounts = pattern{"INCR c#", "GET c#"}
	scripts     = pattern{"EVAL 1 c# | return redis.call('INCR', KEYS[1])", "GET c#"}
	undeclared  = pattern{"EVAL 0 # | return redis.call('INCR', 'c' .. ARGV[1])", "GET c#"}

	sharingPatterns = []pattern{
		hashCounts, multiCounts, blindCounts, scripts,
		{"MULTI;INCR c#;DECR debit@;EXEC", "GET c#"},
		{"APPEND text# x", "STRLEN text#"},
		{"HINCRBY seen# n 1;HGET seen# n", ""},
		{"GET c#", ""},
	}
	// slowPatterns take a commit each.
	slowPatterns = []pattern{
		{"SET last# 1;SET last# 2;INCR c#", "GET c#"},
		{"WATCH h#;MULTI;HINCRBY h# n 1;EXEC", "HGET h# n"},
		undeclared,
	}
)

// drawnPipeline has the commands of a pipeline, and for each the counter that its reply acknowledges.
type drawnPipeline struct {
	commands, counters []string
	timeout            time.Duration // 0 means the default of go-redis
}

// load is workers with go-redis and its default retries, which send pipelines one after the other.
type load struct {
	workers, rounds int
	commands        int     // of a pipeline, at least
	keys            int     // that the workers share
	ownShare        float64 // of the commands, which have keys of their worker instead
	patterns        []pattern
	timeout         time.Duration // 0 means the default of go-redis
}

func (l *load) draw(rng *rand.Rand, worker int) (p drawnPipeline) {
	number := func() string {
		if rng.Float64() < l.ownShare {
			return fmt.Sprint(rng.IntN(l.keys), "of", worker)
		}
		return strconv.Itoa(rng.IntN(l.keys))
	}
	p.timeout = l.timeout
	for len(p.commands) < l.commands {
		pattern := l.patterns[rng.IntN(len(l.patterns))]
		numbers := strings.NewReplacer("#", number(), "@", number())
		p.commands = append(p.commands, strings.Split(numbers.Replace(pattern.commands), ";")...)
		p.counters = append(p.counters, make([]string, len(p.commands)-len(p.counters))...)
		p.counters[len(p.counters)-1] = numbers.Replace(pattern.counter)
	}
	return p
}

// drawAll returns the pipelines of each worker.
func (l *load) drawAll(rng *rand.Rand) [][]drawnPipeline {
	workers := make([][]drawnPipeline, l.workers)
	for i := range workers {
		for range l.rounds {
			workers[i] = append(workers[i], l.draw(rng, i))
		}
	}
	return workers
}

// olderTimeout is the default of go-redis before its version 9.22.
const olderTimeout = 3 * time.Second

// outcome is what the workers of a load have seen.
type outcome struct {
	mu           sync.Mutex     // guards the fields below
	acknowledged map[string]int // by counter
	aborted      int
	timeouts     int
	resent       []drawnPipeline
	slowest      time.Duration // of the pipelines that were sent once
}

// timeoutConn counts the connections on which a read times out. go-redis closes them.
type timeoutConn struct {
	net.Conn
	timedOut func()
}

func (c timeoutConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.timedOut()
	}
	return n, err
}

func (c *testCluster) runLoad(rng *rand.Rand, l *load) *outcome {
	o := &outcome{acknowledged: make(map[string]int)}
	var running sync.WaitGroup
	for i, pipelines := range l.drawAll(rng) {
		running.Go(func() { c.work(i%len(c.nodes), pipelines, o) })
	}
	running.Wait()
	time.Sleep(10 * time.Second)
	c.t.Logf("the slowest pipeline took %v; %d commands got ABORTED; %d timeouts", o.slowest, o.aborted, o.timeouts)
	return o
}

func (c *testCluster) work(node int, pipelines []drawnPipeline, o *outcome) {
	var timeouts atomic.Int64
	app := goredis.NewClient(&goredis.Options{
		Addr: c.nodes[node].ip.String() + ":6379",
		Dialer: func(ctx context.Context, _, addr string) (net.Conn, error) {
			sock, err := c.clients.Dial(ctx, addr)
			return timeoutConn{sock, sync.OnceFunc(func() { timeouts.Add(1) })}, err
		},
	})
	defer app.Close()
	for _, drawn := range pipelines {
		p, began := app.Pipeline(), time.Now()
		if drawn.timeout > 0 {
			p = app.WithTimeout(drawn.timeout).Pipeline()
		}
		for _, command := range drawn.commands {
			var args []any
			for _, word := range words(command) {
				args = append(args, word)
			}
			p.Do(c.t.Context(), args...)
		}
		results, _ := p.Exec(c.t.Context()) // each command has its error
		o.add(c.t, drawn, results, int(timeouts.Swap(0)), time.Since(began))
	}
}

func (o *outcome) add(t *testing.T, p drawnPipeline, results []goredis.Cmder, timeouts int, took time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if timeouts > 0 {
		o.timeouts += timeouts
		o.resent = append(o.resent, p)
		return
	}
	o.slowest = max(o.slowest, took)
	unexpected := false
	for i, r := range results {
		acknowledged := 0
		switch err := r.Err(); {
		case err == nil:
			acknowledged = 1
		case strings.HasPrefix(err.Error(), "ABORTED"):
			o.aborted++
		case !errors.Is(err, goredis.Nil) && !unexpected:
			unexpected = true
			t.Errorf("%s after %v: %v", p.commands[i], took, err)
		}
		if p.counters[i] != "" {
			o.acknowledged[p.counters[i]] += acknowledged
		}
	}
}

// wantAppliedOnce compares each counter with its acknowledged increments.
func (c *testCluster) wantAppliedOnce(o *outcome) {
	c.t.Helper()
	if o.timeouts > 0 {
		c.t.Errorf("go-redis has sent pipelines again after %d timeouts", o.timeouts)
	}
	var reads []string
	for counter := range o.acknowledged {
		reads = append(reads, counter)
	}
	wrong := 0
	for i, r := range c.dial(0).doAll(reads) {
		stored, _ := strconv.Atoi(r.text)
		if want := o.acknowledged[reads[i]]; stored != want {
			if wrong++; wrong <= 3 {
				c.t.Errorf("%s is %v after %d acknowledged increments", reads[i], r, want)
			}
		}
	}
}

// doAll sends one pipeline of any length, and returns its replies.
func (c *client) doAll(commands []string) (replies []reply) {
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() { c.send(commands...) })
	for range commands {
		replies = append(replies, c.read())
	}
	return replies
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

var pipelinesFor = flag.Duration("pipelines-for", 0, "have TestRandomPipelinesAreAppliedOnce draw new loads for so long")

// TestRandomPipelinesAreAppliedOnce: go-redis sends no pipeline again that changes a counter, with its defaults or with its older timeout.
func TestRandomPipelinesAreAppliedOnce(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	loads := uint64(2)
	if tier.IsSearch() {
		loads = 30
	}
	base := seed.Base(t)
	if *pipelinesFor > 0 {
		base = seed.NewBase(t)
		loads = 1
		t.Logf("the seeds begin at %d", base)
	}
	end := time.Now().Add(*pipelinesFor)
	for n := base; n < base+loads || time.Now().Before(end); n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Run("defaults", func(t *testing.T) { runRandomLoad(t, n, 0) })
			t.Run("older timeout", func(t *testing.T) { runRandomLoad(t, n, olderTimeout) })
		})
	}
}

func runRandomLoad(t *testing.T, n uint64, timeout time.Duration) {
	const crowdCommands = 25_600 // in a round of all workers, which bounds the time of a case
	rng := seed.New(n, "pipelines")
	l := &load{
		workers: 1 + rng.IntN(12), rounds: 1 + rng.IntN(2), commands: 1 + rng.IntN(pick(rng, 30, 300, 2995, 2995)),
		keys: pick(rng, 1, 10, 200, 2000, 50_000), ownShare: pick(rng, 0, 0, 0.5, 0.99), timeout: timeout,
	}
	for range 1 + rng.IntN(3) {
		l.patterns = append(l.patterns, pick(rng, sharingPatterns...))
	}
	s := settings{nodes: 3, partitions: pick(rng, 4, 4, 16, 64)}
	roundTrip := time.Duration(pick(rng, 1, 2, 10, 30, 100)) * time.Millisecond
	clientTrip := pick(rng, 0, roundTrip)
	if rng.IntN(3) == 0 { // without a deadline, many of these would outlast either timeout
		l.patterns = append(l.patterns, pick(rng, slowPatterns...))
		l.commands = min(int((time.Second+seed.N(rng, 20*time.Second))/roundTrip), 6000)
	}
	if rng.IntN(3) == 0 { // these meet each other only in the nodes' queues
		l.workers = 1 + rng.IntN(400)
		l.ownShare = 1
		l.commands = min(l.commands, 1+crowdCommands/l.workers)
	}
	t.Logf("%+v; %d partitions; round trips of %v, and %v to the clients", *l, s.partitions, roundTrip, clientTrip)
	inCluster(t, s, func(c *testCluster) {
		c.delay(roundTrip / 2)
		c.moveClientsAway(clientTrip)
		time.Sleep(5 * time.Second)
		c.wantAppliedOnce(c.runLoad(rng, l))
		if reported := c.hangUps(); reported > 0 {
			c.t.Errorf("the nodes report %d hang-ups", reported)
		}
	})
}

// Without a deadline, each pipeline would take over 20 s.
func TestSlowPipelineIsSentOnce(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(50 * time.Millisecond)
		for _, timeout := range []time.Duration{0, olderTimeout} {
			l := &load{workers: 1, rounds: 1, commands: 300, keys: 1, patterns: slowPatterns[:1], timeout: timeout}
			o := c.runLoad(seed.Rand(t), l)
			c.wantAppliedOnce(o)
			if o.aborted == 0 || o.acknowledged["GET c0"] == 0 {
				c.t.Errorf("%d commands got ABORTED, and these increments were acknowledged: %v", o.aborted, o.acknowledged)
			}
			c.dial(0).run("DEL c0 → :1")
		}
	})
}

// The node's deadline is too long for this client, so go-redis sends its pipeline four times.
func TestResentPipelineIsReported(t *testing.T) {
	inCluster(t, settings{nodes: 3, deadline: time.Minute}, func(c *testCluster) {
		c.delay(50 * time.Millisecond)
		o := c.runLoad(seed.Rand(t), &load{workers: 1, rounds: 1, commands: 300, keys: 1, patterns: slowPatterns[:1]})
		if reported, problem := c.hangUps(), c.hangUpProblem(); o.timeouts != 4 || reported != 4 || !strings.Contains(problem, "10.0.1.1") {
			c.t.Errorf("the nodes report %d hang-ups after %d timeouts, and health says %q", reported, o.timeouts, problem)
		}
	})
}

// TestManualsSettingsSendOnce: a pipeline takes longer than the timeout. TestRedisSettingsSendOnce in systemtest has the other clients.
func TestManualsSettingsSendOnce(t *testing.T) {
	page, err := os.ReadFile("../../docs/redis.md")
	match := regexp.MustCompile("go-redis . `MaxRetries: (-?\\d+), ReadTimeout: (\\d+) \\* time.Second`").FindStringSubmatch(string(page))
	if match == nil {
		t.Fatalf("found no settings for go-redis: %v", err)
	}
	retries, _ := strconv.Atoi(match[1])
	seconds, _ := strconv.Atoi(match[2])
	inCluster(t, settings{nodes: 3, deadline: time.Minute}, func(c *testCluster) {
		c.delay(50 * time.Millisecond)
		for _, tc := range []struct {
			key     string
			options goredis.Options
			want    string
		}{
			{"manual", goredis.Options{MaxRetries: retries, ReadTimeout: time.Duration(seconds) * time.Second}, `"1"`},
			{"defaults", goredis.Options{}, `"4"`},
		} {
			tc.options.Addr = c.nodes[0].ip.String() + ":6379"
			tc.options.Dialer = func(ctx context.Context, _, addr string) (net.Conn, error) { return c.clients.Dial(ctx, addr) }
			app := goredis.NewClient(&tc.options)
			p := app.Pipeline()
			p.Incr(c.t.Context(), tc.key)
			for i := range 200 {
				p.Set(c.t.Context(), "last", i, 0) // each takes a commit
			}
			if _, err := p.Exec(c.t.Context()); !errors.Is(err, os.ErrDeadlineExceeded) {
				c.t.Errorf("%s: got %v, want a timeout", tc.key, err)
			}
			c.must(app.Close())
			time.Sleep(10 * time.Second)
			c.dial(1).run("GET " + tc.key + " → " + tc.want)
		}
	})
}

// TestSharedKeysAbortNothing has the loads of TestPipelinesOnSharedKeysAreAppliedOnce with more partitions, workers and kinds of commands.
func TestSharedKeysAbortNothing(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	limiter := pattern{"MULTI;INCR c#;EXPIRE c# 6000 NX;PTTL c#;EXEC", "GET c#"}
	for name, l := range map[string]*load{
		"HINCRBY":         {workers: 6, rounds: 3, commands: 1000, keys: 2000, patterns: []pattern{hashCounts}},
		"MULTI":           {workers: 6, rounds: 3, commands: 1200, keys: 200, patterns: []pattern{multiCounts}},
		"scripts":         {workers: 6, rounds: 2, commands: 500, keys: 500, patterns: []pattern{scripts}},
		"short pipelines": {workers: 6, rounds: 5, commands: 100, keys: 200, patterns: []pattern{hashCounts}},
		"with TTLs":       {workers: 3, rounds: 2, commands: 3000, keys: 500, patterns: []pattern{limiter}},
		"with reads":      {workers: 3, rounds: 2, commands: 1000, keys: 200, patterns: []pattern{{"HINCRBY h# n 1;HGET h# n", "HGET h# n"}}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, settings{nodes: 3, partitions: 64}, func(c *testCluster) {
				c.delay(time.Millisecond)
				time.Sleep(5 * time.Second)
				o := c.runLoad(seed.Rand(t), l)
				c.wantAppliedOnce(o)
				if o.aborted+o.timeouts > 0 {
					c.t.Errorf("%d commands got ABORTED, and %d pipelines timed out", o.aborted, o.timeouts)
				}
			})
		})
	}
}
