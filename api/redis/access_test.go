//go:build unix

package redis_test

import (
	"crypto/tls"
	"encoding/json"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/testlog"
)

// secured returns the settings of a node with TLS and credentials, and the TLS of its clients.
func secured(t *testing.T) (settings, *tls.Config) {
	t.Helper()
	s, err := secret.Create(filepath.Join(t.TempDir(), "secret"))
	if err != nil {
		t.Fatal(err)
	}
	secrets := []secret.Secret{s}
	return settings{nodes: 1, flush: true, cfg: server.Config{
		TLS: secret.NewKeys(secrets, nil, time.Now).HTTPS(), Authenticate: func(credential string) bool { return credential == operator },
	}}, secret.ClientTLS(secrets)
}

func (c *testCluster) dialTLS(cfg *tls.Config) *client {
	return newClient(c.t, tls.Client(c.dial(0).Conn, cfg))
}

func (c *testCluster) newToken(rights string) (token struct{ ID, Token string }) {
	c.t.Helper()
	c.must(json.Unmarshal(c.http("POST", "/v1/auth/tokens", rights).Body.Bytes(), &token))
	return token
}

func TestRights(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		admin, r := c.dialTLS(clientTLS), c.dialTLS(clientTLS)
		admin.run("AUTH "+operator+" → +OK", "MSET r/k 1 w/k 1 rw/k 1 none/k 1 → +OK")
		r.run("HELLO 2 AUTH anybody " + c.newToken(`{"name":"app","read":["r/","rw/"],"write":["w/","rw/"]}`).Token + ` → *["server"…`)
		for needs, commands := range map[string][]string{
			"r": {"GET K", "MGET rw/k K", "STRLEN K", "EXISTS K", "TYPE K", "TTL K", "PTTL K", "HGET K f", "HMGET K f", "HGETALL K", "HEXISTS K f", "HLEN K",
				"SMEMBERS K", "SISMEMBER K m", "SCARD K", "GETEX K", "GETRANGE K 0 1", "HKEYS K", "HVALS K", "HSCAN K 0", "SSCAN K 0", "SMISMEMBER K m",
				"ZSCORE K m", "ZCARD K", "ZCOUNT K 0 1", "ZRANK K m", "ZRANGE K 0 1", "ZREVRANGE K 0 1", "ZRANGEBYSCORE K 0 1", "ZUNIONSTORE w/z 1 K",
				"ZINTERSTORE w/z 2 r/z K"},
			"w": {"SET K 1", "SET K 1 XX KEEPTTL", "SETNX K 1", "SETEX K 99 1", "PSETEX K 99999 1", "MSET rw/k 1 K 1", "DEL rw/k K", "UNLINK K", "EXPIRE K 99",
				"PEXPIRE K 99999", "EXPIREAT K 1", "PEXPIREAT K 1", "PERSIST K", "MSETNX rw/k 1 K 1", "RENAME rw/k K", "RENAMENX rw/k K",
				"ZUNIONSTORE K 1 r/z", "ZINTERSTORE K 1 r/z"},
			"rw": {"SET K 1 GET", "GETDEL K", "INCR K", "INCRBY K 1", "DECR K", "DECRBY K 1", "EXPIRE K 99 GT", "HSET K f v", "HMSET K f v", "HDEL K f",
				"HINCRBY K f 1", "SADD K m", "SREM K m", "GETSET K 1", "GETEX K PERSIST", "APPEND K 1", "INCRBYFLOAT K 1", "RENAME K w/k",
				"RENAMENX K w/k", "HSETNX K f v", "HINCRBYFLOAT K f 1", "ZADD K 1 m", "ZINCRBY K 1 m", "ZREM K m", "ZREMRANGEBYSCORE K 0 1", "ZREMRANGEBYRANK K 0 1"},
		} {
			for _, command := range commands {
				for _, has := range []string{"r", "w", "rw", "none"} {
					checkRight(r, strings.Replace(command, " K", " "+has+"/k", 1), has == needs || has == "rw")
				}
			}
		}
		admin.run("DEL w/z → …", "MSET w/k 1 rw/k 1 → +OK", `MGET r/k none/k → *["1" "1"]`)
		r.run(
			"WATCH w/k → -NOPERM…", "MULTI → +OK", "EXEC → -EXECABORT…",
			"EVAL 0 | redis.call('SET', 'rw/mark', 1) redis.pcall('GET', 'none/k') → -NOPERM…",
			`KEYS * → *["r/k" "rw/k"]`, "KEYS n* → *[]", `SCAN 0 MATCH rw* → *["0" *["rw/k"]]`, "FLUSHDB → +OK",
		)
		admin.run(`KEYS * → *["none/k" "r/k" "w/k"]`)
	})
}

// checkRight sends a command alone, in a pipeline, in a script and in a transaction.
func checkRight(r *client, command string, permitted bool) {
	r.t.Helper()
	r.send(command, command, "EVAL 0 "+command+" | return redis.pcall(unpack(ARGV))", "MULTI", command, "EXEC")
	for i, refusal := range []string{"-NOPERM", "-NOPERM", "-NOPERM", "+OK", "-NOPERM", "-EXECABORT"} {
		if got := r.read().String(); refusal != "+OK" && strings.HasPrefix(got, refusal) == permitted {
			r.t.Errorf("%s: reply %d is %s", command, i, got)
		}
	}
}

// TestHealthCountsDeniedRequests sends what the token does not permit to both ports.
func TestHealthCountsDeniedRequests(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		r, token := c.dialTLS(clientTLS), c.newToken(`{"name":"app","read":["a"],"write":["a"]}`).Token
		r.run("GET a → -NOAUTH…", "AUTH "+token+" → +OK", "SET a 1 → +OK")
		r.pipeline("SET b 1 → -NOPERM…", "SET b 2 → -NOPERM…")
		c.http("POST", "/v1/batch", `{"ops":[{"op":"get","key":"a"},{"op":"get","key":"b"}]}`, "Authorization", "Bearer "+token)
		for _, credential := range []string{token, "wrong"} {
			put := httptest.NewRequestWithContext(t.Context(), "PUT", "/v1/kv/b", nil)
			put.Header.Set("Authorization", "Bearer "+credential)
			c.nodes[0].server.ServeHTTP(httptest.NewRecorder(), put)
		}
		time.Sleep(30 * time.Second) // on synctest's clock
		health := c.http("GET", "/v1/cluster/health", "").Body.String()
		if !strings.Contains(health, `{"code":"denied_requests","state":"ok","summary":"6 in the last minute, 6 in the last hour"}`) {
			t.Errorf("health is %s", health)
		}
		c.wantMetrics("ringkv_refused_writes_total 0")
	})
}

func TestPasswordMayEndWithALineFeed(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		r, token := c.dialTLS(clientTLS), c.newToken(`{"name":"app","read":["a"]}`)
		r.write(encode("AUTH", token.Token+"\n"))
		r.expect("AUTH", "+OK")
		r.run("GET a → nil")
	})
}

func TestCredentials(t *testing.T) {
	var audit testlog.Log
	s, clientTLS := secured(t)
	s.cfg.AuditLog = &audit
	inCluster(t, s, func(c *testCluster) {
		r, token, large := c.dialTLS(clientTLS), c.newToken(`{"name":"app","read":["a"],"write":["a"]}`), strings.Repeat("x", 17<<10)
		r.run("PING → -NOAUTH…", "GET a → -NOAUTH…", "INFO → -NOAUTH…", "HELLO 3 → -NOAUTH…", "SCRIPT LOAD return → -NOAUTH…", "MULTI → -NOAUTH…",
			"AUTH wrong → -WRONGPASS…", "HELLO 3 AUTH default wrong → -WRONGPASS…", "AUTH "+large+" → -ERR an argument is larger than 16384 bytes")
		r.pipeline("AUTH default "+token.Token+" → +OK", "SET a "+large+" → +OK", "GET b → -NOPERM…", "FLUSHDB → +OK")
		r.run("MULTI → +OK", "SET a 1 → +QUEUED")
		c.http("DELETE", "/v1/auth/tokens/"+token.ID, "")
		time.Sleep(5 * time.Second)
		r.pipeline("EXEC → -EXECABORT Transaction discarded because of: NOAUTH…", "GET a → -NOAUTH…", "AUTH "+token.Token+" → -WRONGPASS…")
		c.dialTLS(clientTLS).pipeline(strings.Split(strings.Repeat("AUTH guess → -WRONGPASS…\n", 11)+"AUTH "+operator+" → +OK", "\n")...)

		plain := c.dial(0)
		plain.run("PING → !closed")
		silent := c.dial(0)
		time.Sleep(6 * time.Second)
		silent.expect("nothing", "!closed")
		for _, want := range []string{
			`"action":"REDIS PING","client":"10.0.1.1","status":401`, `"action":"REDIS AUTH","client":"10.0.1.1","status":429`,
			`"action":"REDIS GET","token_id":"` + token.ID + `","token_name":"app","client":"10.0.1.1","status":403,"result":"forbidden"`,
			`"action":"REDIS FLUSHDB","token_id":"` + token.ID + `","token_name":"app","client":"10.0.1.1","status":200,"result":"ok"`,
		} {
			if !strings.Contains(audit.String(), want) {
				c.t.Errorf("the audit log lacks %s:\n%s", want, audit.String())
			}
		}
	})
}

func TestTransition(t *testing.T) {
	s, clientTLS := secured(t)
	s.cfg.AcceptPlain = true
	inCluster(t, s, func(c *testCluster) {
		c.dial(0).run("SET a "+strings.Repeat("x", 17<<10)+" → +OK", "AUTH anything → +OK")
		c.dialTLS(clientTLS).run("STRLEN a → -NOAUTH…", "AUTH anything → -WRONGPASS…", "AUTH "+operator+" → +OK", "STRLEN a → :17408")
	})
}
