//go:build unix

package redis_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// The connection is open before its token gets a limit. A pipeline then ends within its budget, and what was refused has not happened.
func TestLimitEndsAPipelineWithinItsBudget(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		token, r := c.newToken(`{"name":"reports","read":[""],"write":[""]}`), c.dialTLS(clientTLS)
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
	})
}
