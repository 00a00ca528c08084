//go:build unix

package redis_test

import (
	"encoding/json"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/testlog"
)

var hangUpMetric = regexp.MustCompile(`\nringkv_redis_hangups_total (\d+)\n`)

// hangUps returns the sum of the nodes' metrics.
func (c *testCluster) hangUps() (sum int) {
	for node := range c.nodes {
		n, _ := strconv.Atoi(hangUpMetric.FindStringSubmatch(c.send(node, operator, "GET", "/metrics", "").Body.String())[1])
		sum += n
	}
	return sum
}

// hangUpProblem returns the summary of the problem that the first node reports, or "".
func (c *testCluster) hangUpProblem() string {
	var health api.Health
	c.must(json.Unmarshal(c.send(0, operator, "GET", "/v1/cluster/health", "").Body.Bytes(), &health))
	for _, p := range health.Problems {
		if p.Code == "redis_hangups" {
			return p.Summary
		}
	}
	return ""
}

func TestWhatCountsAsAHangUp(t *testing.T) {
	sendAndWait := func(wait time.Duration, commands ...string) func(*client) {
		return func(r *client) {
			r.send(commands...)
			time.Sleep(wait)
		}
	}
	const before, after = time.Millisecond, time.Second // the reply
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(10 * time.Millisecond)
		for _, tc := range []struct {
			name string
			use  func(r *client) // before it closes
			want int
		}{
			{"a write that runs", sendAndWait(before, "INCR n"), 1},
			{"a reply that has arrived", sendAndWait(after, "INCR n"), 1},
			{"a job", sendAndWait(before, "HSET h a 1"), 1},
			{"a transaction", sendAndWait(before, "MULTI", "INCR n", "GET n", "EXEC"), 1},
			{"a script", sendAndWait(before, "EVAL 1 n | return redis.call('INCR', KEYS[1])"), 1},
			{"a deletion of many keys", sendAndWait(before, "DEL "+manyKeys(600)), 1},
			{"a write before QUIT", sendAndWait(before, "INCR n", "QUIT"), 1},
			{"the reads behind a write", func(r *client) {
				r.send(append([]string{"INCR n"}, numbered(600, 1, "PING;GET n")...)...)
				r.read()
			}, 1},
			{"all replies were read", func(r *client) { r.pipeline("INCR n → :…", "HSET h b 1 → :1") }, 0},
			{"a read", sendAndWait(before, "GET n"), 0},
			{"a read after an answered write", func(r *client) { r.run("INCR n → :…"); r.send("GET n") }, 0},
			{"QUIT after an answered write", func(r *client) { r.run("INCR n → :…"); r.send("QUIT") }, 0},
			{"a transaction that reads", sendAndWait(before, "MULTI", "GET n", "EXEC"), 0},
			{"a script that reads", sendAndWait(before, "EVAL 1 n | return redis.call('GET', KEYS[1])"), 0},
			{"a transaction without EXEC", sendAndWait(before, "MULTI", "INCR n"), 0},
			{"a write without effect", sendAndWait(before, "SET n 1 NX"), 0},
			{"only the sending direction", func(r *client) {
				r.send("INCR n", "PING", "INCR n")
				c.must(r.Conn.(interface{ CloseWrite() error }).CloseWrite())
				for _, want := range []string{":…", "+PONG", ":…", "!closed"} {
					r.expect("after the end of the input", want)
				}
			}, 0},
		} {
			r, reported := c.dial(1), c.hangUps()
			tc.use(r)
			c.must(r.Close())
			time.Sleep(2 * time.Second)
			if got := c.hangUps() - reported; got != tc.want {
				c.t.Errorf("%s: %d hang-ups, want %d", tc.name, got, tc.want)
			}
		}
	})
}

func TestPipelineEndsWithItsClient(t *testing.T) {
	inCluster(t, settings{nodes: 3}, func(c *testCluster) {
		c.delay(10 * time.Millisecond)
		r := c.dial(0)
		r.send(numbered(200, 1, "INCR n;PING")...)
		r.expect("the first", ":1")
		c.must(r.Close())
		time.Sleep(20 * time.Second)
		c.dial(0).run(`GET n → "2"`) // that one was running
	})
}

func TestHangUpsAreLoggedAndNamedByHealth(t *testing.T) {
	log, s := new(testlog.Log), withTokens()
	s.cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	inCluster(t, s, func(c *testCluster) {
		token := c.newToken(`{"name":"shop","read_all":true,"write_all":true}`).Token
		hangUp := func(times int) {
			for range times {
				r := c.dial(1)
				r.run("AUTH "+token+" → +OK", "CLIENT SETNAME billing → +OK")
				r.send("INCR private", "INCR private")
				c.must(r.Close())
			}
			time.Sleep(2 * time.Second)
		}
		hangUp(30)
		lines := slices.DeleteFunc(strings.Split(log.Take(), "\n"), func(line string) bool { return !strings.Contains(line, "hung up") })
		if len(lines) != 20 || !strings.HasSuffix(lines[0], " client=shop addr=10.0.1.1 writes=2 client_name=billing") || c.hangUps() != 30 {
			c.t.Errorf("the metric is %d after 30 hang-ups, and the log has %q", c.hangUps(), lines)
		}
		if got := c.hangUpProblem(); got != "The Redis client shop (billing) hung up on executed writes." {
			c.t.Errorf("health says %q", got)
		}
		time.Sleep(time.Minute)
		hangUp(1)
		if got := log.Take(); !strings.Contains(got, " left_out=10\n") {
			c.t.Errorf("the next line is %q", got)
		}
	})
}
