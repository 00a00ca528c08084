//go:build unix

package redis_test

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// The connection is open before its token gets a limit. A pipeline then ends by its deadline, and what was refused has not happened.
func TestLimitEndsAPipelineByItsDeadline(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		token, r := c.newToken(`{"name":"reports","read_all":true,"write_all":true}`), c.dialTLS(clientTLS)
		r.run("AUTH " + token.Token + " → +OK")
		limit := func(work int) {
			c.http("PUT", "/v1/auth/tokens/"+token.ID+"/limit", fmt.Sprintf(`{"max_work":%d}`, work))
			time.Sleep(2 * time.Second)
		}
		for i, commands := range []string{"INCR n#;PING", "MULTI;INCR n#;EXEC", "INCR n#"} {
			limit(2000)
			key := fmt.Sprint("n", i)
			began, acknowledged, aborted := time.Now(), 0, 0
			for _, got := range r.doAll(numbered(10_000, 1, strings.ReplaceAll(commands, "n#", key))) {
				switch {
				case strings.HasPrefix(got.text, "ABORTED"):
					aborted++
				case got.kind == ':' || got.kind == '*':
					if acknowledged++; aborted > 0 {
						t.Fatalf("%s: a command has overtaken a refused one", commands)
					}
				}
			}
			if took := time.Since(began); took > 3*time.Second || acknowledged == 0 || aborted == 0 {
				t.Errorf("%s: %d were acknowledged and %d refused in %v", commands, acknowledged, aborted, took)
			}
			limit(0)
			r.run(fmt.Sprintf(`GET %s → "%d"`, key, acknowledged))
		}
		limit(1)
		r.run("SET large "+strings.Repeat("x", 100_000)+" → +OK", `GET n0 → -ABORTED the token "reports" has reached its limit of 1 units…`, "PING → +PONG")
		r.run("SET n0 1 → -ABORTED the token…")
		c.wantMetrics("ringkv_refused_writes_total 0")
	})
}

func TestArgumentsThatWaitForALimitLeaveMemoryToOthers(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		token := c.newToken(`{"name":"reports","read_all":true,"write_all":true,"max_work":1}`)
		pool, set := c.nodes[0].Memory().Clients, "SET large "+strings.Repeat("x", 1<<20)
		upload := func(want string) {
			r := c.dialTLS(clientTLS)
			r.run("AUTH "+token.Token+" → +OK", set+" → "+want)
		}
		upload("+OK") // it uses up the allowance
		var uploads sync.WaitGroup
		for range pool.Size() >> 20 {
			uploads.Go(func() { upload(`-ABORTED the token "reports" has reached its limit…`) })
		}
		time.Sleep(500 * time.Millisecond)
		if used := pool.Used(); used < pool.Size()/4 || used > pool.Size()/2 {
			c.t.Errorf("the token holds %d of %d bytes", used, pool.Size())
		}
		uploads.Wait()
	})
}

// withLimit runs a test on a connection whose token has a limit of so much work a second.
func withLimit(t *testing.T, work int, test func(c *testCluster, r *client)) {
	t.Helper()
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		token := c.newToken(`{"name":"batch","read_all":true,"write_all":true}`)
		r := c.dialTLS(clientTLS)
		r.run("AUTH " + token.Token + " → +OK")
		c.http("PUT", "/v1/auth/tokens/"+token.ID+"/limit", fmt.Sprintf(`{"max_work":%d}`, work))
		time.Sleep(2 * time.Second)
		test(c, r)
	})
}

func TestTimeoutOfALimitedTokenCountsAsRefusedWrite(t *testing.T) {
	s, clientTLS := secured(t)
	s.nodes = 2
	inCluster(t, s, func(c *testCluster) {
		token, r := c.newToken(`{"name":"batch","read_all":true,"write_all":true,"max_work":1000000}`), c.dialTLS(clientTLS)
		time.Sleep(2 * time.Second)
		r.run("AUTH " + token.Token + " → +OK")
		c.delay(47 * time.Millisecond)
		r.run("EVAL 0 | for i = 1, 500 do redis.call('GET', i) end redis.call('SET', 'a', 1) → -ABORTED the command could not be completed in time")
		c.wantMetrics("ringkv_refused_writes_total 1")
	})
}

func firstAborted(replies []reply) int {
	return slices.IndexFunc(replies, func(r reply) bool { return strings.HasPrefix(r.text, "ABORTED") })
}

// The limit makes each long pipeline wait beyond the deadline. All use one connection, so none may inherit from the one before it.
func TestAdmissionSparesExportsAndImports(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	const n = 6000
	withLimit(t, 2000, func(c *testCluster, r *client) {
		send := func(commands ...[]string) (refusedAt int) {
			time.Sleep(3 * time.Second)
			return firstAborted(r.doAll(slices.Concat(commands...)))
		}
		sets := numbered(n, n, "SET k# 1")
		for _, commands := range []string{"GET k#", "SET k# 1;GET k#", "HSET h# f 1", "MULTI;SET k# 1;EXEC"} {
			r.run("SET missing 1 XX → nil")
			began := time.Now()
			if at := send(numbered(n, n, commands)); at >= 0 || time.Since(began) < 6*time.Second {
				c.t.Errorf("%s: the first ABORTED is at %d, after %v", commands, at, time.Since(began))
			}
		}
		if at := send([]string{"INCR n", "PING"}, sets); at < 2 {
			c.t.Errorf("an import after INCR has its first ABORTED at %d", at)
		}
		if at := send(sets, []string{"INCR n"}); at != n {
			c.t.Errorf("an import before INCR has its first ABORTED at %d", at)
		}
		if at := send(sets, []string{"EVAL 0 | return 1"}); at != n {
			c.t.Errorf("an import before a script has its first ABORTED at %d", at)
		}
		if at := send(sets, []string{"MULTI", "SET a 1", "INCR n", "EXEC"}); at != n+3 {
			c.t.Errorf("an import before a transaction with INCR has its first ABORTED at %d", at)
		}
		r.run(`MGET n a → *["1" nil]`)
	})
}

// A client that gets its refusals at once would spend the node's CPU time on more of them.
func TestLongPipelineWaitsForItsRefusals(t *testing.T) {
	withLimit(t, 1, func(c *testCluster, r *client) {
		r.run("SET large " + strings.Repeat("x", 100_000) + " → +OK")
		refuse := func(n int) time.Duration {
			began := time.Now()
			behind := slices.Repeat([]string{"SET a 1 → -ABORTED an earlier command failed"}, n-1)
			r.pipeline(append([]string{`SET a 1 → -ABORTED the token "batch" has reached its limit…`}, behind...)...)
			return time.Since(began)
		}
		one := refuse(1)
		for _, n := range []int{200, 2000} {
			if took := refuse(n); took < one+900*time.Millisecond || took > 2500*time.Millisecond {
				c.t.Errorf("refusing one command took %v, and %d took %v", one, n, took)
			}
		}
		if took := refuse(2); took > one+50*time.Millisecond {
			c.t.Errorf("refusing one command took %v, and two took %v", one, took)
		}
		c.wantMetrics(`ringkv_redis_commands_total{command="set",result="aborted"} 2203`, `ringkv_redis_command_seconds_count{command="set"} 2204`)
	})
}

// withCores is inCluster on nodes whose admission counts with so many cores.
func withCores(t *testing.T, cores int, s settings, test func(c *testCluster)) {
	t.Helper()
	before := runtime.GOMAXPROCS(cores)
	defer runtime.GOMAXPROCS(before)
	inCluster(t, s, func(c *testCluster) {
		runtime.GOMAXPROCS(before)
		test(c)
	})
}

// Each worker sends one pipeline of 64 INCR on keys of its own, with the defaults of go-redis.
func TestPipelinesWithoutRivalsAreAppliedOnceInACrowd(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	const workers, commands = 400, 64
	withCores(t, 8, settings{nodes: 3, partitions: 64}, func(c *testCluster) {
		c.delay(50 * time.Millisecond)
		time.Sleep(8 * time.Second)
		pipeline := func(worker int) (p drawnPipeline) {
			for i := range commands {
				p.commands = append(p.commands, fmt.Sprintf("INCR c%dof%d", i, worker))
				p.counters = append(p.counters, fmt.Sprintf("GET c%dof%d", i, worker))
			}
			return p
		}
		alone := &outcome{acknowledged: make(map[string]int)}
		c.work(0, []drawnPipeline{pipeline(-1)}, alone)

		o := &outcome{acknowledged: make(map[string]int)}
		var all sync.WaitGroup
		for i := range workers {
			all.Go(func() { c.work(0, []drawnPipeline{pipeline(i)}, o) })
		}
		all.Wait()
		time.Sleep(10 * time.Second)
		doubled, most := 0, 0
		for _, p := range o.resent {
			n, _ := strconv.Atoi(c.dial(1).doAll(p.counters[:1])[0].text)
			most = max(most, n)
			if n > 1 {
				doubled++
			}
		}
		t.Logf("alone %v; in the crowd up to %v, with %d ABORTED, %d timeouts and %d reported hang-ups",
			alone.slowest, o.slowest, o.aborted, o.timeouts, c.hangUps())
		if doubled > 0 {
			t.Errorf("%d of %d pipelines were applied more than once, up to %d times", doubled, workers, most)
		}
	})
}

// runsOf describes the runs of errors and of other replies.
func runsOf(replies []reply) string {
	var runs []string
	for i := 0; i < len(replies); {
		j := i
		for j < len(replies) && (replies[j].kind == '-') == (replies[i].kind == '-') {
			j++
		}
		what := " served"
		if replies[i].kind == '-' {
			what = " " + replies[i].text
		}
		runs = append(runs, strconv.Itoa(j-i)+what)
		i = j
	}
	return strings.Join(runs[:min(len(runs), 5)], "; ")
}

// Several imports, as by redis-cli --pipe, write keys of their own on an idle cluster.
func TestParallelImportsAreServed(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	withCores(t, 2, settings{nodes: 3, partitions: 16}, func(c *testCluster) {
		c.delay(5 * time.Millisecond)
		time.Sleep(5 * time.Second)
		var all sync.WaitGroup
		defer all.Wait()
		for i := range 16 {
			r := c.dial(0)
			all.Go(func() {
				replies := r.doAll(numbered(30_000, 30_000, fmt.Sprintf("SET import%d:# 1", i)))
				if runs := runsOf(replies); strings.Contains(runs, "ABORTED") {
					t.Errorf("import %d: %s", i, runs)
				}
			})
		}
	})
}

// An export only reads, so sending it again would harm nobody. An application changes some of its keys.
func TestLongReadIsServedBesideWriters(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	inCluster(t, settings{nodes: 3, partitions: 16}, func(c *testCluster) {
		c.delay(5 * time.Millisecond)
		time.Sleep(5 * time.Second)
		const keys = 5000
		c.wantNoErrors("fill", c.dial(0).doAll(numbered(keys, keys, "SET k# 1")))
		rng := seed.Rand(t)
		var mu sync.Mutex
		for node := range 3 {
			r := c.dial(node)
			defer every(0, func() {
				mu.Lock()
				from := rng.IntN(keys)
				to := rng.IntN(keys)
				mu.Unlock()
				r.doAll([]string{"MULTI", fmt.Sprint("DECR k", from), fmt.Sprint("INCR k", to), "EXEC"})
			})()
		}
		began := time.Now()
		runs := runsOf(c.dial(0).doAll(numbered(20_000, keys, "GET k#")))
		t.Logf("%v: %s", time.Since(began), runs)
		if strings.Contains(runs, "ABORTED") {
			t.Error("the export was refused")
		}
	})
}
